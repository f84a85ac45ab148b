// Calls that go from node to node until one answers. A change keeps its request id, so it is carried out once.
import * as grpc from "@grpc/grpc-js";
import { randomUUID } from "node:crypto";
import { setTimeout as sleep } from "node:timers/promises";
import { Service } from "protobufjs";
import type { BatchCall } from "./batches.js";
import { contract, decode, encode, type Given } from "./codec.js";
import type * as api from "./contract.js";
import { LEVEL } from "./contract.js";
import * as errors from "./errors.js";
import { closeLater, Detour, Lookout, RECENT_MS } from "./lookout.js";
import { type Address, backoff, type Cluster, connect, proofOf } from "./nodes.js";
import { invalid, type Refusal, refusalOf } from "./refusal.js";
import { type Responses, watchRuns } from "./watch.js";

/** The time for one try if there are other nodes to ask. */
const TRY_MS = 3000;
/** The least time for another try. A shorter one would turn a clear "not done" into an unknown outcome. */
const TRY_MIN_MS = 100;
/** A leader is elected within about a second. */
const BACKOFF_MAX_MS = 1000;

/** Errors after which another try may succeed. */
const PASSING = [errors.Unreachable, errors.OtherCluster, errors.NoLeader, errors.OutcomeUnknown];
/** Refusals that come from carrying the request out. Nodes know it by its id, so they hold for a lost try, too. */
const FINAL = [errors.NotFound, errors.AlreadyExists, errors.Conflict, errors.FailedPrecondition, errors.InvalidArgument];

const services = (contract.lookup("belfry.v1") as Service).nestedArray.filter((item) => item instanceof Service);
const METHODS = new Map(services.flatMap((service) => service.methodsArray.map((method) => [method.name, method])));

/** A stored schedule, nothing for a deleted one, or the refusal of that request. */
export type BatchResult = api.Schedule | undefined | errors.BelfryError;

/** A google.rpc.Status. */
interface Status {
  code: grpc.status;
  message: string;
}

/** The way from a client to its cluster, or to the memory of a fake. */
export type Transport = Pick<Caller, "call" | "batch" | "watch" | "close">;

/** The terms of one try. */
interface Try {
  node: Address;
  limitMs: number;
  /** Elections after this time can end the try. */
  since: number;
  /** True if the call may be sent a second time. */
  mayMove: boolean;
}

/** The end of a try. `hasMoved` says that a detour has chosen the next node. */
type Failure = Refusal & { hasMoved?: boolean };

export class Caller {
  #turn = 0;
  readonly #connections = new Map<string, Promise<grpc.Client>>();
  readonly #lookout: Lookout;

  constructor(private readonly cluster: Cluster, private readonly timeoutMs: number) {
    this.#lookout = new Lookout(cluster);
  }

  /** Upholds SDK-6: each request has an id of its own, so the whole batch is sent again if a part of it was UNAVAILABLE. */
  async batch(name: BatchCall, requests: object[]): Promise<BatchResult[]> {
    const batch: object = { requests: requests.map((request) => ({ ...request, requestId: randomUUID() })) };
    const { results } = (await this.call(name, batch, { isBatch: true })) as api.BatchSchedulesResponse;
    return results.map(({ schedule, error }) => (error ? errorOf(error as Status) : schedule));
  }

  async call(name: string, request: { requestId?: string | undefined }, { isBatch = false } = {}): Promise<unknown> {
    const method = METHODS.get(name);
    const [asked, answered] = [method?.resolvedRequestType, method?.resolvedResponseType];
    if (!method || !asked || !answered || method.responseStream) throw invalid("method", `unknown call \`${name}\``);
    if (request.requestId === "") throw invalid("requestId", "is empty: give an id, or leave it out");
    const isChange = method.getOption("(belfry.v1.method).change") === true;
    const hasId = isChange && "requestId" in asked.fields;
    const isRepeatable = hasId || isBatch;
    const bytes = encode(asked, hasId ? { ...request, requestId: request.requestId ?? randomUUID() } : request);
    const path = `/belfry.v1.${method.parent?.name ?? ""}/${name}`;
    const [{ nodes }, deadline] = [this.cluster, performance.now() + this.timeoutMs];
    let [mayBeDone, foreign, leaderless] = [false, 0, undefined as errors.BelfryError | undefined];
    const mayMove = isRepeatable || !isChange;
    let since = performance.now() - RECENT_MS;
    for (let tries = 1; ; tries++) {
      const turn = this.#turn;
      const left = deadline - performance.now();
      const limitMs = nodes.length > 1 && mayMove ? Math.min(left, TRY_MS) : left;
      let answer = await this.#try({ node: nodes[turn % nodes.length] as Address, limitMs, since, mayMove }, path, bytes);
      if (answer instanceof Buffer) {
        const message = decode(answered, answer);
        const unavailable = isBatch && unavailableIn(message as api.BatchSchedulesResponse);
        if (!unavailable) return message;
        answer = { error: new errors.OutcomeUnknown(unavailable.message), retryAfter: 0 };
      }
      const { error, retryAfter, hasMoved } = answer as Failure;
      // One election moves a call once.
      if (hasMoved) since = performance.now();
      const is = (kind: typeof errors.BelfryError) => error instanceof kind;
      if (FINAL.some(is)) throw error;
      mayBeDone ||= isChange && is(errors.OutcomeUnknown);
      foreign = is(errors.OtherCluster) ? foreign + 1 : 0;
      // The answer of a node says more than the absence of another one.
      if (is(errors.NoLeader)) leaderless = error;
      const wait = Math.max(retryAfter, backoff(tries, nodes.length, BACKOFF_MAX_MS));
      const mayPass = mayBeDone ? isRepeatable && (PASSING.some(is) || retryAfter > 0) : PASSING.some(is);
      // Calls that fail together move on by one node.
      if (PASSING.some(is) && !hasMoved && turn === this.#turn) this.#turn++;
      if (!mayPass || foreign >= nodes.length || performance.now() + wait + TRY_MIN_MS >= deadline) {
        if (mayBeDone) throw new errors.OutcomeUnknown(`the change may have been made: ${error.message}`);
        if (is(errors.OutcomeUnknown) || is(errors.Unreachable)) throw leaderless ?? new errors.Unreachable(error.message);
        throw error;
      }
      await sleep(wait);
    }
  }

  watch(request: Given<api.WatchRunsRequest>, signal?: AbortSignal): Responses {
    return watchRuns(this.cluster, this.timeoutMs, request, signal);
  }

  close(): void {
    this.#lookout.close();
    for (const [key, connection] of this.#connections) this.#drop(key, connection);
  }

  async #try({ node, limitMs, since, mayMove }: Try, path: string, request: Buffer): Promise<Buffer | Failure> {
    const { metadata, keys } = proofOf(this.cluster);
    metadata.set("belfry-level", String(LEVEL));
    const key = keyOf(node, keys);
    const connection = this.#connections.get(key) ?? connect(node, keys);
    this.#connections.set(key, connection);
    let client;
    try {
      client = await this.#lookout.guard({ node, since }, connection);
      // A call on a broken connection would count as lost, although it was never sent.
      if (client.getChannel().getConnectivityState(false) !== grpc.connectivityState.READY) {
        throw new errors.Unreachable(`the connection to ${node.text} has ended`);
      }
    } catch (error) {
      this.#drop(key, connection);
      if (error instanceof Detour) return this.#take(error, keys, new errors.Unreachable(error.message));
      if (error instanceof errors.BelfryError) return { error, retryAfter: 0 };
      throw error;
    }
    return new Promise((resolve) => {
      const same = (bytes: Buffer) => bytes;
      const deadline = Date.now() + limitMs;
      const call = client.makeUnaryRequest(path, same, same, request, metadata, { deadline }, (error, answer) => {
        stopLooking?.();
        const refusal = error && refusalOf(error);
        if (refusal?.error instanceof errors.OutcomeUnknown) this.#drop(key, connection);
        resolve(refusal ?? answer ?? Buffer.alloc(0));
      });
      const leave = (detour: Detour) => {
        this.#drop(key, connection);
        resolve(this.#take(detour, keys, new errors.OutcomeUnknown(detour.message)));
        call.cancel();
      };
      const stopLooking = mayMove ? this.#lookout.begin({ node, client, since }, leave) : undefined;
    });
  }

  /** Sends further calls by a detour. */
  #take({ node, connection }: Detour, keys: string[], error: errors.BelfryError): Failure {
    const key = keyOf(node, keys);
    const former = this.#connections.get(key);
    if (former && former !== connection) closeLater(former);
    this.#connections.set(key, connection);
    this.#turn = this.cluster.nodes.indexOf(node);
    return { error, retryAfter: 0, hasMoved: true };
  }

  /** Calls under way go on after the close. */
  #drop(key: string, connection: Promise<grpc.Client>): void {
    if (this.#connections.get(key) !== connection) return;
    this.#connections.delete(key);
    closeLater(connection);
  }
}

function keyOf(node: Address, keys: string[]): string {
  return [node.text, ...keys].join();
}

function unavailableIn({ results }: api.BatchSchedulesResponse): Status | undefined {
  return results.map(({ error }) => error as Status | undefined).find((error) => error?.code === grpc.status.UNAVAILABLE);
}

function errorOf(status: Status): errors.BelfryError {
  const metadata = new grpc.Metadata();
  metadata.set("grpc-status-details-bin", encode(contract.lookupType("google.rpc.Status"), status));
  return refusalOf({ code: status.code, details: status.message, metadata }).error;
}
