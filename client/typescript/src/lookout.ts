// Learns from another node that the cluster has gone on without a silent one: "A silent leader" in proto/executors.md.
//
// Upholds LOOKOUT-1: a late node is left only after another node has found a leader, and only if it does not serve itself.
import type * as grpc from "@grpc/grpc-js";
import { once } from "node:events";
import { createConnection } from "node:net";
import { setTimeout as sleep } from "node:timers/promises";
import { type Address, type Cluster, connect, proofOf } from "./nodes.js";

/** An election counts for work that begins this long after it: a retry may have turned to the former leader. */
export const RECENT_MS = 1000;
/** The time after which an answer is late: far above a commit, and well below an election. */
const LATE_MS = 200;
/** The time for a late node to report its health after an election: a round trip across an ocean. */
const LAST_CHANCE_MS = 150;
/** A leader that is cut off from the other nodes notices that within this time. */
const STEP_DOWN_MS = 1000;
/** The time for another node's first answer. It grows with each dial, for nodes that are busy or far away. */
const ANSWER_MS = 1000;
/** A single address may be a load balancer that has chosen the silent node again, so it gets less time. */
const SINGLE_ANSWER_MS = 250;
/** A load balancer chooses the same one of three nodes for all these dials once in 243 times. */
const DIALS_MAX = 5;
/** The rest after a round of dials that found no node. */
const REST_MS = 10_000;
/** A grpc.health.v1.HealthCheckResponse of a node that knows a leader. */
const SERVING = Buffer.from([8, 1]);

/** A node with a connection to it. As an error, it tells the catcher to go on there and to close the connection later. */
export class Detour extends Error {
  constructor(readonly node: Address, readonly connection: Promise<grpc.Client>) {
    super("the node is silent, and another one knows a new leader");
  }
}

/** A wait for a node. Elections after `since`, a time of `performance.now()`, can end it. */
export interface Wait {
  node: Address;
  client?: grpc.Client;
  since: number;
}

export function closeLater(connection: Promise<grpc.Client>): void {
  connection.then((client) => { client.close(); }, () => undefined);
}

export class Lookout {
  /** All waits share this connection. It is kept, so that a slow leader causes no further dials. */
  #other: Detour | undefined;
  #restsUntil = 0;

  constructor(private readonly cluster: Cluster) {}

  /** Connects to a node, or throws a Detour. */
  async connect(wait: Wait, keys: string[]): Promise<grpc.Client> {
    const connection = connect(wait.node, keys);
    return this.guard(wait, connection).catch((error: unknown) => {
      closeLater(connection);
      throw error;
    });
  }

  /** Waits for work at a node, or throws a Detour. */
  guard<T>(wait: Wait, work: Promise<T>): Promise<T> {
    return new Promise((resolve, reject) => {
      const stop = this.begin(wait, reject);
      work.finally(stop).then(resolve, reject);
    });
  }

  /** Looks for a detour until the returned function is called. */
  begin(wait: Wait, found: (detour: Detour) => void): () => void {
    let search: AbortController | undefined;
    const late = setTimeout(() => {
      search = new AbortController();
      void this.#search(wait, found, search.signal);
    }, LATE_MS);
    return () => {
      clearTimeout(late);
      search?.abort();
    };
  }

  close(): void {
    if (this.#other) closeLater(this.#other.connection);
    this.#other = undefined;
  }

  async #search(wait: Wait, found: (detour: Detour) => void, signal: AbortSignal): Promise<void> {
    for (;;) {
      const restMs = this.#restsUntil - performance.now();
      if (restMs > 0) await sleep(restMs, undefined, { signal, ref: false }).catch(() => undefined);
      if (signal.aborted || (await this.#round(wait, found, signal))) return;
      this.#restsUntil = performance.now() + REST_MS;
    }
  }

  /** Asks the other nodes in turn. Returns true if the search is over. */
  async #round(wait: Wait, found: (detour: Detour) => void, signal: AbortSignal): Promise<boolean> {
    const { nodes } = this.cluster;
    const position = nodes.indexOf(wait.node);
    const isSingle = nodes.length === 1;
    const others = isSingle ? Array<Address>(DIALS_MAX).fill(wait.node)
      : [...nodes.slice(position + 1), ...nodes.slice(0, position)];
    if (!isSingle && this.#other?.node === wait.node) this.close();
    for (const [index, node] of others.slice(0, DIALS_MAX).entries()) {
      const limitMs = (isSingle ? SINGLE_ANSWER_MS : ANSWER_MS) * (index + 1);
      const other = (this.#other ??= new Detour(node, this.#dial(node)));
      const isReplaced = await this.#isReplaced(wait, other, limitMs, signal).catch(() => false);
      if (signal.aborted) return true;
      if (isReplaced) {
        if (this.#other === other) this.#other = undefined;
        found(other);
        return true;
      }
      if (this.#other === other) this.close();
    }
    return false;
  }

  async #dial(node: Address): Promise<grpc.Client> {
    if (!node.isSecured && this.cluster.nodes.length > 1) await reach(node);
    return connect(node, proofOf(this.cluster).keys);
  }

  /** Follows the health of another node. Returns false if that node does not answer. */
  async #isReplaced({ client, since }: Wait, other: Detour, limitMs: number, signal: AbortSignal): Promise<boolean> {
    const watched = await within(limitMs, other.connection);
    if (!watched) return false;
    const health = new Health(this.cluster, watched, signal);
    try {
      for (let serves = await within(limitMs, health.next()); serves !== undefined; serves = await health.next()) {
        if (!serves || health.changedAt <= since) continue;
        if (!client || !(await this.#keepsServing(client, signal).catch(() => false))) return true;
      }
      return false;
    } finally {
      health.cancel();
    }
  }

  /** True if a node soon says that it serves, and does not take that back. */
  async #keepsServing(client: grpc.Client, signal: AbortSignal): Promise<boolean> {
    const health = new Health(this.cluster, client, signal);
    const serves = await within(LAST_CHANCE_MS, health.next().then((first) => (first === false ? health.next() : first)));
    const keeps = serves === true && (await within(STEP_DOWN_MS, health.next())) !== false;
    health.cancel();
    return keeps;
  }
}

/** The stream of a node's health. */
class Health {
  /** The time at which the last status began. */
  changedAt = -Infinity;
  readonly cancel: () => void;
  readonly #statuses: AsyncIterator<Buffer>;
  #isFirst = true;

  constructor(cluster: Cluster, client: grpc.Client, signal: AbortSignal) {
    signal.throwIfAborted();
    const same = (bytes: Buffer) => bytes;
    const { metadata } = proofOf(cluster);
    const stream = client.makeServerStreamRequest("/grpc.health.v1.Health/Watch", same, same, Buffer.alloc(0), metadata);
    stream.on("error", () => undefined).on("metadata", (headers: grpc.Metadata) => {
      this.changedAt = performance.now() - Number(headers.get("belfry-leader-age-ms")[0] ?? Infinity);
    });
    this.#statuses = (stream as AsyncIterable<Buffer>)[Symbol.asyncIterator]();
    this.cancel = () => {
      signal.removeEventListener("abort", this.cancel);
      stream.cancel();
    };
    signal.addEventListener("abort", this.cancel);
  }

  /** True if the next status is SERVING, and undefined at the end of the stream. */
  async next(): Promise<boolean | undefined> {
    const next = await this.#statuses.next().catch(() => undefined);
    if (!next || next.done) return undefined;
    if (!this.#isFirst) this.changedAt = performance.now();
    this.#isFirst = false;
    return SERVING.equals(next.value);
  }
}

/**
 * Throws unless a host takes connections. gRPC cannot give up a dial, so a host that is gone would keep the process
 * alive for minutes. A secured connection begins with such a socket anyway.
 */
async function reach({ host, port }: Address): Promise<void> {
  const socket = createConnection({ host, port });
  try {
    await once(socket, "connect", { signal: AbortSignal.timeout(ANSWER_MS) });
  } finally {
    socket.destroy();
  }
}

function within<T>(ms: number, work: Promise<T>): Promise<T | undefined> {
  return Promise.race([work, sleep(ms, undefined, { ref: false })]);
}
