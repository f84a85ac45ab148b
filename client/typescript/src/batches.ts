// Divides many requests into the batches that a node takes.
import type { Given } from "./codec.js";
import type * as api from "./contract.js";

/** The most requests in a batch, by the contract. */
const REQUESTS_MAX = 1000;
/** `limits.message_bytes_max` is at least 4 MiB. Half of it leaves room. */
const BYTES_MAX = 2 * 1024 * 1024;

export type BatchCall = "BatchUpdateSchedules" | "BatchDeleteSchedules";

export interface Entry {
  /** Its index among the caller's requests. */
  place: number;
  /** The resource name of its schedule. */
  name: string;
  /** The resource names of the schedules that must be stored before it. */
  upstream: string[];
  request: Given<api.UpdateScheduleRequest | api.DeleteScheduleRequest>;
  bytes: number;
}

/** Upstream schedules come in earlier batches. Requests for one schedule keep their order, so the last one counts. */
export function* batchesOf(entries: Entry[]): Generator<Entry[]> {
  let left = entries;
  while (left.length > 0) {
    const unsent = new Set(left.map(({ name }) => name));
    const waiting = new Set(left.filter(({ upstream }) => upstream.some((name) => unsent.has(name))).map(({ name }) => name));
    // The rest is a circle, which the node refuses.
    if (waiting.size === unsent.size) waiting.clear();
    yield* split(left.filter(({ name }) => !waiting.has(name)));
    left = left.filter(({ name }) => waiting.has(name));
  }
}

function* split(entries: Entry[]): Generator<Entry[]> {
  const batch = new Map<string, Entry>();
  let bytes = 0;
  for (const entry of entries) {
    const fits = batch.size < REQUESTS_MAX && bytes + entry.bytes <= BYTES_MAX && !batch.has(entry.name);
    if (!fits && batch.size > 0) {
      yield [...batch.values()];
      batch.clear();
      bytes = 0;
    }
    batch.set(entry.name, entry);
    bytes += entry.bytes;
  }
  yield [...batch.values()];
}
