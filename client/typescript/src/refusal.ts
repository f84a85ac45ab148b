// The reading of a failed call: its gRPC status, and the google.rpc details in it.
import { status, type StatusObject } from "@grpc/grpc-js";
import { parse } from "protobufjs";
import * as errors from "./errors.js";

// The contract does not import these messages. They have only the fields that are read here.
const DETAILS = parse(`
  syntax = "proto3";
  message Status { repeated Any details = 3; }
  message Any { string type_url = 1; bytes value = 2; }
  message ErrorInfo { string reason = 1; }
  message RetryInfo { message Delay { uint32 seconds = 1; int32 nanos = 2; } Delay retry_delay = 1; }
  message BadRequest { message Field { string field = 1; string description = 2; } repeated Field fields = 1; }
`).root;

interface Details {
  details?: { typeUrl: string; value: Uint8Array }[];
  reason?: string;
  retryDelay?: { seconds?: number; nanos?: number };
  fields?: errors.BelfryError["fields"];
}

const KINDS: Partial<Record<status, typeof errors.BelfryError>> = {
  [status.NOT_FOUND]: errors.NotFound,
  [status.ALREADY_EXISTS]: errors.AlreadyExists,
  [status.ABORTED]: errors.Conflict,
  [status.INVALID_ARGUMENT]: errors.InvalidArgument,
  [status.OUT_OF_RANGE]: errors.InvalidArgument,
  [status.FAILED_PRECONDITION]: errors.FailedPrecondition,
  [status.UNAUTHENTICATED]: errors.Unauthenticated,
  [status.PERMISSION_DENIED]: errors.PermissionDenied,
  [status.RESOURCE_EXHAUSTED]: errors.ResourceExhausted,
  [status.UNIMPLEMENTED]: errors.BelfryError,
};

export interface Refusal {
  error: errors.BelfryError;
  /** The wait that the node asks for before the next try, in milliseconds. */
  retryAfter: number;
}

/** Every status that does not prove that nothing was done reads as OutcomeUnknown. */
export function refusalOf({ code, details, metadata }: StatusObject): Refusal {
  const [bytes] = metadata.get("grpc-status-details-bin");
  const all = bytes instanceof Buffer ? (read("Status", bytes).details ?? []) : [];
  const detail = (name: string) => read(name, all.find((any) => any.typeUrl.endsWith(`.${name}`))?.value);
  const [{ reason }, { fields = [] }, { retryDelay }] = [detail("ErrorInfo"), detail("BadRequest"), detail("RetryInfo")];
  const isLeaderless = reason === "NO_LEADER" || reason === "NOT_LEADER";
  const kind = isLeaderless ? errors.NoLeader : (KINDS[code] ?? errors.OutcomeUnknown);
  const unsaid = fields.filter(({ description }) => !details.includes(description));
  const message = [details, ...unsaid.map(({ field, description }) => `${field}: ${description}`)].join("; ");
  const retryAfter = (retryDelay?.seconds ?? 0) * 1000 + (retryDelay?.nanos ?? 0) / 1e6;
  return { error: Object.assign(new kind(message), { reason, fields }), retryAfter };
}

function read(name: string, bytes: Uint8Array = new Uint8Array()): Details {
  const type = DETAILS.lookupType(name);
  return type.toObject(type.decode(bytes));
}

/** The error for a mistake that is found before the call. */
export function invalid(field: string, description: string): errors.InvalidArgument {
  return Object.assign(new errors.InvalidArgument(`${field}: ${description}`), { fields: [{ field, description }] });
}

/** Only the type checker would notice a misspelt option, and JavaScript has none. */
export function refuseUnknown<Options extends object>(options: Options, known: readonly (keyof Options & string)[]): void {
  const unknown = Object.keys(options).find((name) => !known.some((one) => one === name));
  if (unknown !== undefined) throw invalid(unknown, `unknown option: the options are ${known.join(", ")}`);
}
