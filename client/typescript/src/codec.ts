// Messages of the contract as plain objects, with the types that generate.mjs declares: instants are Dates, durations
// are Spans, and enums are names. Values are checked for their type only. The node checks all else.
import { Enum, type Field, type INamespace, Root, Type } from "protobufjs";
import { DESCRIPTORS } from "./contract.js";
import { invalid } from "./refusal.js";

/** A duration, as on the command line: `90s`, `5m`, `1h30m`, `7d`. */
export type Span = `${number}${string}`;

/** A message as a caller gives it: each field may be left out, and text stands for its bytes. */
export type Given<T> = T extends Uint8Array ? Uint8Array | string
  : T extends Date | string | number | boolean ? T
  : T extends (infer Item)[] ? readonly Given<Item>[]
  : { [Key in keyof T]?: Given<T[Key]> | undefined };

export const contract = Root.fromJSON(JSON.parse(DESCRIPTORS) as INamespace);
contract.resolveAll();

const UNITS: Record<string, number> = { ms: 1, s: 1000, m: 60_000, h: 3_600_000, d: 86_400_000 };
const PART = /(\d+(?:\.\d+)?)(ms|[smhd])/g;

type Fields = Record<string, unknown>;

export function millis(span: unknown, path: string): number {
  if (typeof span !== "string" || span === "" || span.replace(PART, "") !== "") {
    throw invalid(path, 'must be a duration such as "90s", "5m" or "1h30m"');
  }
  return Math.round([...span.matchAll(PART)].reduce((sum, [, n, unit]) => sum + Number(n) * (UNITS[unit ?? ""] ?? 0), 0));
}

export function encode(type: Type, message: object): Buffer {
  const bytes = type.encode(wireMessage(type, message, "")).finish();
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
}

export function decode(type: Type, bytes: Uint8Array): unknown {
  return plainMessage(type, type.decode(bytes));
}

function fieldsOf(value: unknown, path: string): [string, unknown][] {
  const isPlain = Object.prototype.toString.call(value) === "[object Object]";
  if (!isPlain) throw invalid(path, "must be a plain object");
  return Object.entries(value as Fields).filter(([, inner]) => inner !== undefined);
}

function wireMessage(type: Type, message: unknown, prefix: string): Fields {
  const wire: Fields = {};
  for (const [name, value] of fieldsOf(message, prefix.slice(0, -1))) {
    const [field, path] = [type.fieldsArray.find((field) => field.name === name), prefix + name];
    if (!field) throw invalid(path, "unknown field");
    const rival = field.partOf?.oneof.find((other) => other in wire);
    if (rival) throw invalid(path, `cannot be combined with \`${rival}\``);
    if (field.map) {
      // Equal maps give equal bytes, in whatever order the program has filled them.
      const entries = fieldsOf(value, path).sort(([one], [other]) => (one < other ? -1 : 1));
      wire[name] = Object.fromEntries(entries.map(([key, one]) => [key, wireValue(field, one, `${path}.${key}`)]));
    } else if (field.repeated) {
      if (!Array.isArray(value)) throw invalid(path, "must be an array");
      wire[name] = value.map((one, index) => wireValue(field, one, `${path}[${index}]`));
    } else {
      wire[name] = wireValue(field, value, path);
    }
  }
  return wire;
}

function wireValue(field: Field, value: unknown, path: string): unknown {
  const must = (holds: boolean, kind: string) => {
    if (!holds) throw invalid(path, `must be ${kind}`);
    return value;
  };
  const split = (ms: number) => ({ seconds: Math.floor(ms / 1000), nanos: (ms - Math.floor(ms / 1000) * 1000) * 1e6 });
  const type = field.resolvedType;
  if (type instanceof Enum) {
    const number = type.values[String(value)];
    if (typeof number !== "number") throw invalid(path, `must be one of ${Object.keys(type.values).slice(1).join(", ")}`);
    return number;
  }
  if (type?.fullName === ".google.protobuf.Duration") return split(millis(value, path));
  if (type?.fullName === ".google.protobuf.Timestamp") {
    return split(Number(must(value instanceof Date && !Number.isNaN(value.getTime()), "a valid Date")));
  }
  if (type) return wireMessage(type, value, `${path}.`);
  if (field.bytes) return typeof value === "string" ? Buffer.from(value) : must(value instanceof Uint8Array, "text or bytes");
  if (field.type === "bool") return must(typeof value === "boolean", "true or false");
  if (field.type === "string" || field.getOption("text")) return must(typeof value === "string", "a string");
  // The encoder would wrap other numbers around without an error.
  const isSigned = !field.type.startsWith("u");
  const limit = field.long ? 2 ** 53 : 2 ** (isSigned ? 31 : 32);
  const least = isSigned ? -limit : 0;
  const fits = typeof value === "number" && Number.isInteger(value) && value >= least && value < limit;
  return must(fits, `an integer from ${least} to ${limit - 1}`);
}

function plainMessage(type: Type, wire: object): Fields {
  const message: Fields = {};
  for (const field of type.fieldsArray) {
    const value = (wire as Fields)[field.name];
    const one = (inner: unknown) => plainValue(field, inner);
    if (field.map) {
      message[field.name] = Object.fromEntries(Object.entries(value as Fields).map(([key, inner]) => [key, one(inner)]));
    } else if (field.repeated) {
      message[field.name] = (value as unknown[]).map(one);
    } else if (Object.hasOwn(wire, field.name) || !(field.partOf ?? field.resolvedType instanceof Type)) {
      message[field.name] = one(value);
    }
  }
  return message;
}

function plainValue(field: Field, value: unknown): unknown {
  const type = field.resolvedType;
  if (type instanceof Enum) return type.valuesById[value as number] ?? type.valuesById[0];
  if (type) {
    const message = plainMessage(type, value as object);
    const ms = Number(message.seconds) * 1000 + Math.floor(Number(message.nanos) / 1e6);
    if (type.fullName === ".google.protobuf.Timestamp") return new Date(ms);
    return type.fullName === ".google.protobuf.Duration" ? `${ms / 1000}s` : message;
  }
  // A copy: the bytes are a view of the whole message, and a view is sent to another thread with all that it is part of.
  if (field.bytes) return new Uint8Array(value as Uint8Array);
  if (field.long) return field.getOption("text") ? String(value) : Number(value);
  return value;
}
