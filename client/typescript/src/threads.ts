// The messages between the two threads of an executor.
//
//   main thread: executor.ts, run.ts               link thread: link.ts, leases.ts
//   handlers, which may block it       ◄─────►     the stream, the leases and their deadlines
//
// Each attempt also has a cell of shared memory, which a blocked main thread can read.
import type * as api from "./contract.js";
import type { Cluster } from "./nodes.js";

/** A steady clock in milliseconds, which both threads share. It goes on while the process is frozen. */
export const now = () => Number(process.hrtime.bigint()) / 1e6;

/**
 * The values of an attempt's cell. Both threads leave WAITING by compare-and-exchange, so an attempt is either started
 * or withdrawn. The values after STARTED tell its code to end.
 */
export const Cell = { WAITING: 0, WITHDRAWN: 1, STARTED: 2, CANCELLED: 3, TIMED_OUT: 4, DRAINED: 5 } as const;

export const TOLD: Record<number, string> = {
  [Cell.CANCELLED]: "cancelled",
  [Cell.TIMED_OUT]: "the attempt timeout passed",
  [Cell.DRAINED]: "the executor shut down and the grace period passed",
};

/** The end of a handler. `cancelled` says that it threw the reason of its signal, or an error caused by that. */
export interface Ending {
  result: "succeeded" | "failed" | "failed for good" | "not started" | "unknown" | "unanswered" | "cancelled";
  message: string;
}

/** TIMEOUT-1. Work that may be done is not retried. `cause` is the value of the attempt's cell. */
export function hasTimedOut(cause: number, result: Ending["result"]): boolean {
  return cause === Cell.TIMED_OUT && result !== "unknown" && result !== "succeeded";
}

export interface LinkData {
  cluster: Cluster;
  hello: Partial<api.Hello> & Pick<api.Hello, "handlers" | "slots" | "handlerSlots" | "namespaces">;
  graceMs: number;
}

export type Report =
  | { kind: "started" }
  | { kind: "too late" }
  | { kind: "output"; data: Uint8Array }
  | { kind: "progress"; text: string }
  | { kind: "extend" }
  | { kind: "ended"; ending: Ending };

export type ToLink = { kind: "stop" } | (Report & { runId: string; token: string });

export type ToMain =
  /** `startBy` is shared memory too: the time by `now` up to which the lease is certain. Renewals move it. */
  | { kind: "start"; grant: api.Grant; token: string; cell: Int32Array; startBy: BigInt64Array }
  | { kind: "abort"; runId: string }
  | { kind: "acknowledged"; runId: string }
  | { kind: "connected"; is: boolean }
  | { kind: "log"; level: "info" | "warn" | "error"; text: string }
  | { kind: "done"; error?: Pick<Error, "name" | "message"> };
