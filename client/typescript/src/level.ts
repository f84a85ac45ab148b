// The fields that nodes below feature level 7 drop from a request. Such a node carries out the rest, so a rule without its
// `workdays` fires every day.
import { Type } from "protobufjs";

const NEW_FIELDS: Record<string, readonly string[] | undefined> = {
  Schedule: ["after", "params", "each"],
  Liveness: ["doneWithin", "owes"],
  Timing: ["workweek", "onHoliday"],
  Rule: ["quartz"],
  CalendarRule: ["workdays", "weeks"],
  ContainerTarget: ["volumes", "network", "memory", "cpus", "pull"],
  Calendar: ["completeUntil"],
  Backfill: ["includeFailed", "includePartial"],
  CreateScheduleRequest: ["afterTime"],
  RepeatRunRequest: ["unlessServed"],
  ResumeScheduleRequest: ["reason"],
  TriggerScheduleRequest: ["params", "downstream"],
  CreateBackfillRequest: ["downstream"],
};

/** The name of a field that needs feature level 7, if a decoded message has one. */
export function newFieldOf(type: Type, message: object): string | undefined {
  for (const [name, value] of Object.entries(message) as [string, unknown][]) {
    const field = type.fields[name];
    if (!field || !value) continue;
    const values = field.repeated || field.map ? (Object.values(value) as unknown[]) : [value];
    if (values.length > 0 && NEW_FIELDS[type.name]?.includes(name)) return name;
    const inner = field.resolvedType;
    const found = inner instanceof Type && values.map((one) => newFieldOf(inner, one as object)).find(Boolean);
    if (found) return found;
  }
  return undefined;
}
