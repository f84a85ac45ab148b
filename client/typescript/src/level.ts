// Finds the fields of a request that older nodes would drop, by the marks of the contract. Such a node carries out the rest,
// so a rule without its `workdays` fires every day.
import { Enum, type Field, Type } from "protobufjs";

/** The level of the first released contract. */
export const OLDEST_LEVEL = 5;

/** A field that is set, and the feature level that a node needs to act on it. */
export interface Part {
  name: string;
  level: number;
}

/** The part of a decoded message that needs the highest level. */
export function newestPart(type: Type, message: object): Part {
  let newest = { name: "", level: OLDEST_LEVEL };
  for (const [name, value] of Object.entries(message) as [string, unknown][]) {
    const field = type.fields[name];
    if (!field || !value || field.getOption("(field).output_only") || field.getOption("(field).ignorable")) continue;
    for (const one of field.repeated || field.map ? (Object.values(value) as unknown[]) : [value]) {
      const parts = [{ name, level: levelOf(field, one) }];
      if (field.resolvedType instanceof Type) parts.push(newestPart(field.resolvedType, one as object));
      for (const part of parts) if (part.level > newest.level) newest = part;
    }
  }
  return newest;
}

function levelOf(field: Field, value: unknown): number {
  const type = field.resolvedType;
  const ofValue: unknown = type instanceof Enum ? type.getOption(`level of ${String(value)}`) : undefined;
  return Number(ofValue ?? field.getOption("(field).level") ?? 0);
}
