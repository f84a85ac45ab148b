// A stream of changed runs that goes on at another node when its own goes away.
//
// Upholds SDK-5: each new stream begins behind the last response that was delivered.
import type * as grpc from "@grpc/grpc-js";
import { setTimeout as sleep } from "node:timers/promises";
import { contract, decode, encode, type Given } from "./codec.js";
import type * as api from "./contract.js";
import { LEVEL } from "./contract.js";
import * as errors from "./errors.js";
import { Detour, Lookout, RECENT_MS } from "./lookout.js";
import { type Address, backoff, type Cluster, proofOf } from "./nodes.js";
import { refusalOf } from "./refusal.js";

/** Nodes send a response every few seconds, also without changes. */
const SILENCE_MAX_MS = 15_000;
/** A node restarts within about a second. */
const BACKOFF_MAX_MS = 1000;
/** Errors after which another node may serve the watch. */
const PASSING = [errors.Unreachable, errors.OtherCluster, errors.NoLeader, errors.OutcomeUnknown, errors.ResourceExhausted];

export type Responses = AsyncGenerator<api.WatchRunsResponse, void>;

/** Ends only by an error: a refusal, the signal, or `timeoutMs` without a node that serves it. */
export async function* watchRuns(
  cluster: Cluster, timeoutMs: number, request: Given<api.WatchRunsRequest>, signal?: AbortSignal,
): Responses {
  const { nodes } = cluster;
  let startRevision = request.startRevision ?? 0;
  let failures = 0;
  let deadline = Infinity;
  let detour: Detour | undefined;
  for (let turn = 0; ; turn++) {
    if (detour) turn = nodes.indexOf(detour.node);
    try {
      const node = nodes[turn % nodes.length] as Address;
      for await (const response of atNode(cluster, node, detour, { ...request, startRevision }, signal)) {
        startRevision = Math.max(startRevision, response.revision);
        failures = 0;
        yield response;
      }
    } catch (error) {
      detour = error instanceof Detour ? error : undefined;
      if (detour) continue;
      signal?.throwIfAborted();
      if (++failures === 1) deadline = performance.now() + timeoutMs;
      // The token may have been replaced since the stream began.
      if (error instanceof errors.Unauthenticated && failures === 1) continue;
      if (!PASSING.some((kind) => error instanceof kind)) throw error;
      if (failures >= nodes.length && performance.now() >= deadline) {
        throw error instanceof errors.OutcomeUnknown ? new errors.Unreachable(`the watch broke off: ${error.message}`) : error;
      }
      await sleep(backoff(failures, nodes.length, BACKOFF_MAX_MS), undefined, { signal });
    }
  }
}

async function* atNode(
  cluster: Cluster, node: Address, detour: Detour | undefined, request: object, signal?: AbortSignal,
): Responses {
  const bytes = encode(contract.lookupType("belfry.v1.WatchRunsRequest"), request);
  const { metadata, keys } = proofOf(cluster);
  metadata.set("belfry-level", String(LEVEL));
  const lookout = new Lookout(cluster);
  // One election moves a watch once.
  let since = performance.now() - (detour ? 0 : RECENT_MS);
  const client = await (detour?.connection ?? lookout.connect({ node, since }, keys).finally(() => { lookout.close(); }));
  const same = (bytes: Buffer) => bytes;
  const stream = client.makeServerStreamRequest("/belfry.v1.RunService/WatchRuns", same, same, bytes, metadata);
  // The cancel below causes an error after the last read.
  stream.on("error", () => undefined);
  const cancel = () => { stream.cancel(); };
  signal?.addEventListener("abort", cancel);
  try {
    const messages = (stream as AsyncIterable<Buffer>)[Symbol.asyncIterator]();
    for (;;) {
      signal?.throwIfAborted();
      const silence = setTimeout(cancel, SILENCE_MAX_MS);
      const message = messages.next().catch((status: unknown) => { throw refusalOf(status as grpc.StatusObject).error; });
      const next = await lookout.guard({ node, client, since }, message).finally(() => { clearTimeout(silence); });
      since = performance.now();
      if (next.done) throw new errors.Unreachable(`${node.text} has ended the watch`);
      yield decode(contract.lookupType("belfry.v1.WatchRunsResponse"), next.value) as api.WatchRunsResponse;
    }
  } finally {
    signal?.removeEventListener("abort", cancel);
    cancel();
    client.close();
    lookout.close();
  }
}
