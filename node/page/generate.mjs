// Prints a type for each message of the contract, as REST writes it: names in snake_case, enums by name, times and
// durations as text, default fields left out. check.sh saves them as contract.d.ts.
//
//   node generate.mjs FOLDER_OF_THE_PROTO_FILES
import { readdirSync } from "node:fs";
import { createRequire } from "node:module";
import { argv } from "node:process";
import protobuf from "protobufjs";

/** The fields that the page relies on in every answer, although the contract does not mark them `always_set`. */
const ALWAYS_SET = {
  Backfill: ["name"],
  ClusterStatus: ["cluster_id", "node_id", "now"],
  Concern: ["cause"],
  ExecutorStatus: ["executor_id", "pool"],
  Fact: ["kind"],
  FireForecast: ["from_time"],
  FireForecast_Pool: ["pool"],
  NodeStatus: ["node_id"],
  Period: ["end_time", "state"],
  Run: ["nominal_time", "scheduled_time"],
  RunExplanation: ["finding"],
  ScheduleStatus_Freeze: ["calendar"],
  ScheduleWords_Setting: ["label", "text"],
  Timeline: ["from_time", "to_time", "step", "summary"],
  Timeline_Cell: ["outcome", "text"],
  Timeline_Mark: ["kind", "time", "text"],
};
const SCALARS = { string: "string", bytes: "string", bool: "boolean" };
const WELL_KNOWN = { Timestamp: "string", Duration: "string", FieldMask: "string" };
const PACKAGE = ".belfry.v1.";

function nameOf(type) {
  if (!type.fullName.startsWith(PACKAGE)) return WELL_KNOWN[type.name] ?? "unknown";
  return type.fullName.slice(PACKAGE.length).replaceAll(".", "_");
}

function typeOf(field) {
  const one = field.resolvedType ? nameOf(field.resolvedType) : (SCALARS[field.type] ?? "number");
  if (field.map) return `Record<string, ${one}>`;
  return field.repeated ? `${one}[]` : one;
}

function propertyOf(field) {
  if (field.type === "bytes") return `  ${field.name}?: string;\n  ${field.name}_base64?: string;\n`;
  const isMarked = field.getOption("(field).required") || field.getOption("(field).always_set");
  const isSet = isMarked || ALWAYS_SET[nameOf(field.parent)]?.includes(field.name);
  return `  ${field.name}${isSet ? "" : "?"}: ${typeOf(field)};\n`;
}

function print(item) {
  if (item instanceof protobuf.Enum) {
    // The value 0 is a default, so no answer has it.
    const names = Object.keys(item.values).filter((name) => item.values[name] !== 0);
    console.log(`export type ${nameOf(item)} = "${names.join('" | "')}";`);
  } else if (item instanceof protobuf.Type) {
    console.log(`export interface ${nameOf(item)} {\n${item.fieldsArray.map(propertyOf).join("")}}`);
    item.nestedArray.forEach(print);
  }
}

const folder = argv[2];
const root = new protobuf.Root();
root.resolvePath = (_, file) =>
  file.startsWith("google/protobuf/") ? createRequire(import.meta.url).resolve(`protobufjs/${file}`) : `${folder}/${file}`;
const files = readdirSync(`${folder}/belfry/v1`).map((file) => `belfry/v1/${file}`);
root.loadSync(files, { keepCase: true }).resolveAll();
root.lookup("belfry.v1").nestedArray.forEach(print);
