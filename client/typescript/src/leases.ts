// The table of what an executor holds, by the rules of proto/executors.md. It runs in the link thread.
//
//   Grant ──► asked ──token──► running ──code has ended──► ended ──acknowledged──► (removed)
//
// An entry keeps its slot until it is removed. So the slots also limit the completions that wait for a leader.
import type { Given } from "./codec.js";
import type * as api from "./contract.js";
import { Cell, type Ending, hasTimedOut, type LinkData, now, TOLD, type ToLink, type ToMain } from "./threads.js";

/** Limits of the contract. */
const MESSAGE_BYTES_MAX = 1024;
const NOTE_BYTES_MAX = 256;
const OUTPUT_BYTES_MAX = 64 * 1024;
const STARTED_MAX = 10_000;
/** Items in one message. So many completions stay below 4 MiB, the least that a node takes. */
const BATCH_MAX = 32;
/** Node's timers hold some 25 days, and an attempt may take longer. */
const TIMER_MAX_MS = 2 ** 31 - 1;
/** Notes, extensions and output are gathered for this long. */
const NEWS_MS = 200;
/** Readers of the output of one run. The leader does not say when one has left. */
const READERS_MAX = 256;

type Completion = Given<api.Completion>;

interface Asked {
  state: "asked";
  grant: api.Grant;
  sentAt: number;
  cancel?: api.Cancel;
}

interface Running {
  state: "running";
  grant: api.Grant;
  token: string;
  cell: Int32Array;
  startBy: BigInt64Array;
  beganAt: number;
  /** Infinity until the code has started. */
  deadline: number;
  timer?: NodeJS.Timeout;
  /** The reason for which it was told to end, in words. */
  told?: string;
  extension?: "new" | "sent";
  note?: string;
  isNoteNew?: boolean;
  output: Uint8Array[];
  outputBytes: number;
  readers: Map<string, api.OutputRequest>;
}

interface Ended {
  state: "ended";
  grant: api.Grant;
  token: string;
  completion: Completion;
  endedAt: number;
  sentAt: number;
}

const COMPLETIONS: Record<Ending["result"], Completion> = {
  succeeded: { result: "SUCCEEDED" },
  failed: { result: "FAILED" },
  "failed for good": { result: "FAILED", nonRetryable: true },
  "not started": { result: "NOT_STARTED", detail: "BLOCKED" },
  unknown: { result: "FAILED", detail: "UNKNOWN" },
  unanswered: { result: "FAILED", detail: "UNANSWERED" },
  cancelled: { result: "FAILED" },
};

/** The name of a run may come again after retention, and its id after a restore. */
const attemptOf = (grant: api.Grant) => `${grant.runId} ${grant.run} ${grant.attempt}`;
const emptyBatch = () => ({ begins: [] as Asked[], ends: [] as Ended[], declines: [] as string[] });

export class Leases {
  readonly table = new Map<string, Asked | Running | Ended>();
  isDraining = false;
  readonly #started = new Set<string>();
  /** The way to the leader, between its Welcome and the end of the stream. */
  #send: ((message: Given<api.ExecutorMessage>) => void) | undefined;
  #welcome: api.Welcome | undefined;
  #credit = 0;
  #due = emptyBatch();
  #isFlushDue = false;
  #isNewsDue = false;

  constructor(private readonly hello: LinkData["hello"], private readonly tellMain: (message: ToMain) => void) {}

  /** The leases to name in Hello (DIAL-3). */
  held(): api.Held[] {
    return [...this.table].flatMap(([runId, entry]) => {
      const extendedForMs = entry.state === "running" && entry.extension ? timeLeft(entry) : 0;
      return entry.state === "asked" ? [] : [{ runId, fencingToken: entry.token, extendedForMs }];
    });
  }

  /** Begins a stream. Everything without an answer is said again. */
  connected(welcome: api.Welcome, send: (message: Given<api.ExecutorMessage>) => void): void {
    [this.#welcome, this.#send, this.#credit, this.#due] = [welcome, send, 0, emptyBatch()];
    if (this.isDraining) send({ drain: {} });
    for (const entry of this.table.values()) {
      if (entry.state === "asked") this.#due.begins.push(entry);
      else if (entry.state === "ended") this.#due.ends.push(entry);
      else entry.isNoteNew = entry.note !== undefined;
    }
    this.#flush();
    this.#sendNews();
  }

  disconnected(): void {
    this.#send = undefined;
    for (const entry of this.#running()) {
      entry.readers.clear();
      // The lease may be lost before a blocked main thread comes to start the code.
      this.#withdraw(entry, { result: "NOT_STARTED", message: "the connection ended before the code could start" });
    }
  }

  /** The longest time for which a Begin or a completion has waited for its answer. */
  longestWait(): number {
    const waits = [...this.table.values()].map((entry) => (entry.state === "running" ? 0 : now() - entry.sentAt));
    return Math.max(0, ...waits);
  }

  heard(reply: api.ExecutorReply): void {
    for (const grant of reply.grants?.grants ?? []) this.#offered(grant);
    for (const answer of reply.beginReplies?.replies ?? []) this.#answered(answer);
    for (const { runId, fencingToken } of reply.completionAcks?.acks ?? []) {
      const entry = this.table.get(runId);
      if (entry?.state !== "ended" || entry.token !== fencingToken) continue;
      this.table.delete(runId);
      this.tellMain({ kind: "acknowledged", runId });
    }
    for (const cancel of reply.cancels?.cancels ?? []) {
      const entry = this.table.get(cancel.runId);
      if (entry?.state === "asked") entry.cancel = cancel;
      if (entry?.state === "running" && entry.token === cancel.fencingToken) this.#tell(entry, Cell.CANCELLED, cancel.reason);
    }
    for (const request of reply.outputRequests?.requests ?? []) {
      const entry = this.table.get(request.runId);
      if (entry?.state !== "running" || entry.token !== request.fencingToken) continue;
      remember(entry.readers.set(request.id, request), READERS_MAX);
      this.#newsSoon();
    }
    if (reply.drainRequest) this.drain();
    this.#flushSoon();
  }

  /** The leader has answered the KeepAlive of that time. It renews no lease that may have been lost before. */
  renewed(sentAt: number): void {
    for (const { grant, startBy } of this.#running()) {
      const [end, later] = [Atomics.load(startBy, 0), leaseEnd(grant, sentAt)];
      if (now() < end && later > end) Atomics.store(startBy, 0, later);
    }
  }

  /** Takes a message of the code of an attempt. */
  reported(report: Exclude<ToLink, { kind: "stop" }>): void {
    const entry = this.table.get(report.runId);
    if (entry?.state !== "running" || entry.token !== report.token) return;
    if (report.kind === "started") {
      this.#startTimeout(entry);
    } else if (report.kind === "too late") {
      this.#withdraw(entry, { result: "NOT_STARTED", message: "the lease may have been lost before the code could start" });
    } else if (report.kind === "ended") {
      this.#ended(entry, report.ending);
    } else if (report.kind === "output") {
      entry.outputBytes += report.data.length;
      if (entry.output.push(report.data) > BATCH_MAX) tailOf(entry);
    } else if (report.kind === "progress") {
      [entry.note, entry.isNoteNew] = [cut(report.text.replace(/\p{Cc}+/gu, " "), NOTE_BYTES_MAX), true];
    } else {
      const wanted = Math.min(now() + entry.grant.attemptTimeoutMs, entry.beganAt + (this.#welcome?.attemptMaxMs ?? 0));
      if (!entry.told && wanted > entry.deadline) [entry.deadline, entry.extension] = [wanted, "new"];
    }
    this.#newsSoon();
  }

  drain(): void {
    if (!this.isDraining) this.#send?.({ drain: {} });
    this.isDraining = true;
    for (const entry of this.#running()) this.#withdraw(entry, { result: "NOT_STARTED", message: "the executor is draining" });
  }

  /** Tells all code to end, because the grace period is over. */
  endAll(): void {
    for (const entry of this.#running()) this.#tell(entry, Cell.DRAINED);
  }

  #running(): Running[] {
    return [...this.table.values()].filter((entry) => entry.state === "running");
  }

  #offered(grant: api.Grant): void {
    this.#credit = Math.max(0, this.#credit - 1);
    const known = this.table.get(grant.runId);
    if (known?.state === "asked" && known.grant.attempt === grant.attempt) return;
    if (known || !this.#takes(grant)) {
      this.#due.declines.push(grant.runId);
      return;
    }
    const entry: Asked = { state: "asked", grant, sentAt: now() };
    this.table.set(grant.runId, entry);
    this.#due.begins.push(entry);
  }

  #takes(grant: api.Grant): boolean {
    const { handlers, namespaces, slots, handlerSlots } = this.hello;
    const limit = handlerSlots[grant.handler];
    const isSame = (entry: { grant: api.Grant }) => entry.grant.handler === grant.handler;
    const isFull = this.table.size >= slots || (limit !== undefined && [...this.table.values()].filter(isSame).length >= limit);
    const isOwn = namespaces.length === 0 || namespaces.includes(grant.run.split("/")[1] ?? "");
    return isOwn && handlers.includes(grant.handler) && !isFull && !this.isDraining && !this.#started.has(attemptOf(grant));
  }

  #answered({ runId, fencingToken: token, lostFencingToken }: api.BeginReply): void {
    const asked = this.table.get(runId);
    if (asked?.state !== "asked") return;
    const { grant } = asked;
    if (lostFencingToken !== "0") {
      this.#end(grant, lostFencingToken, { result: "NOT_STARTED", message: "the lease was lost before its answer arrived" });
    } else if (token === "0") {
      this.table.delete(runId);
    } else if (asked.cancel?.fencingToken === token) {
      this.#end(grant, token, { result: "CANCELLED", message: `cancelled before it began: ${asked.cancel.reason}` });
    } else if (this.isDraining || now() - asked.sentAt >= grant.leaseDurationMs) {
      const message = this.isDraining ? "the executor is draining" : "the answer to the start request took longer than the lease";
      this.#end(grant, token, { result: "NOT_STARTED", message });
    } else {
      const cell = new Int32Array(new SharedArrayBuffer(4));
      const startBy = new BigInt64Array(new SharedArrayBuffer(8)).fill(leaseEnd(grant, asked.sentAt));
      const times = { startBy, beganAt: now(), deadline: Infinity };
      const entry: Running = { state: "running", grant, token, cell, ...times, output: [], outputBytes: 0, readers: new Map() };
      this.table.set(runId, entry);
      remember(this.#started.add(attemptOf(grant)), STARTED_MAX);
      const handBack = () => this.#withdraw(entry, { result: "NOT_STARTED", message: "the event loop was blocked for too long" });
      entry.timer = setTimeout(handBack, Math.min(grant.attemptTimeoutMs, TIMER_MAX_MS));
      this.tellMain({ kind: "start", grant, token, cell, startBy });
    }
  }

  /** TIMEOUT-1. The leader counts from the token and adds one lease, so a long wait for the main thread needs an extension. */
  #startTimeout(entry: Running): void {
    clearTimeout(entry.timer);
    const { attemptTimeoutMs, leaseDurationMs } = entry.grant;
    const unextended = entry.beganAt + attemptTimeoutMs + leaseDurationMs / 2;
    entry.deadline = Math.min(now() + attemptTimeoutMs, Math.max(unextended, entry.beganAt + (this.#welcome?.attemptMaxMs ?? 0)));
    if (entry.deadline > unextended) entry.extension = "new";
    this.#watch(entry);
  }

  #watch(entry: Running): void {
    const left = entry.deadline - now();
    if (left > 0) entry.timer = setTimeout(() => { this.#watch(entry); }, Math.min(left, TIMER_MAX_MS));
    else this.#tell(entry, Cell.TIMED_OUT);
  }

  /** Tells the code to end. The first reason counts, except that a cancel goes before the end of the executor. */
  #tell(entry: Running, cause: number, reason = ""): void {
    const told = [TOLD[cause], reason].filter(Boolean).join(": ");
    const result = cause === Cell.CANCELLED ? "CANCELLED" : "NOT_STARTED";
    if (this.#withdraw(entry, { result, message: `${told}, before the code could start` })) return;
    if (entry.told && !(cause === Cell.CANCELLED && entry.cell[0] === Cell.DRAINED)) return;
    entry.told = told;
    Atomics.store(entry.cell, 0, cause);
    this.tellMain({ kind: "abort", runId: entry.grant.runId });
  }

  /** Ends an attempt whose code the main thread has not started. Returns false if it has. */
  #withdraw(entry: Running, completion: Completion): boolean {
    if (Atomics.compareExchange(entry.cell, 0, Cell.WAITING, Cell.WITHDRAWN) !== Cell.WAITING) return false;
    clearTimeout(entry.timer);
    this.#end(entry.grant, entry.token, completion);
    return true;
  }

  #ended(entry: Running, { result, message }: Ending): void {
    clearTimeout(entry.timer);
    const cause = Atomics.load(entry.cell, 0);
    let completion = COMPLETIONS[result];
    // Code that came to a result of its own has that result, unless it has failed after its time was up.
    if (hasTimedOut(cause, result)) {
      completion = result === "not started" ? { result: "FAILED", detail: "BLOCKED" } : { result: "TIMED_OUT" };
    }
    if (cause === Cell.CANCELLED && (result === "cancelled" || result === "not started")) completion = { result: "CANCELLED" };
    if (cause === Cell.DRAINED && completion.result === "FAILED") completion = { detail: "KILLED", ...completion };
    const words = completion.result === "SUCCEEDED" ? [] : [entry.told, result === "cancelled" ? "" : message];
    const texts = { message: words.filter(Boolean).join(": "), outputTail: tailOf(entry), outputBytes: entry.outputBytes };
    this.#end(entry.grant, entry.token, { ...completion, ...texts });
  }

  #end(grant: api.Grant, token: string, given: Completion): void {
    if (given.result === "NOT_STARTED" || given.detail === "BLOCKED") this.#started.delete(attemptOf(grant));
    const message = cut(given.message ?? "", MESSAGE_BYTES_MAX);
    const completion = { ...given, runId: grant.runId, fencingToken: token, message };
    const entry: Ended = { state: "ended", grant, token, completion, endedAt: now(), sentAt: now() };
    this.table.set(grant.runId, entry);
    this.#due.ends.push(entry);
    this.#flushSoon();
  }

  #flushSoon(): void {
    if (!this.#isFlushDue) setImmediate(() => { this.#flush(); });
    this.#isFlushDue = true;
  }

  #flush(): void {
    const [send, { begins, ends, declines }] = [this.#send, this.#due];
    [this.#due, this.#isFlushDue] = [emptyBatch(), false];
    if (!send) return;
    for (const entry of [...begins, ...ends]) entry.sentAt = now();
    const completions = ends.map((entry) => ({ ...entry.completion, endedAgoMs: Math.floor(now() - entry.endedAt) }));
    for (const some of batches(completions)) send({ completions: { completions: some } });
    const questions = begins.map(({ grant: { runId, attempt } }) => ({ runId, attempt }));
    for (const some of batches(questions)) send({ begins: { begins: some } });
    for (const runIds of batches(declines)) send({ declines: { runIds } });
    const count = this.hello.slots - this.table.size - this.#credit;
    if (count <= 0 || this.isDraining) return;
    this.#credit += count;
    send({ credits: { count } });
  }

  #newsSoon(): void {
    if (!this.#isNewsDue) setTimeout(() => { this.#sendNews(); }, NEWS_MS);
    this.#isNewsDue = true;
  }

  #sendNews(): void {
    this.#isNewsDue = false;
    const send = this.#send;
    if (!send) return;
    for (const entry of this.#running()) {
      const lease = { runId: entry.grant.runId, fencingToken: entry.token };
      if (entry.isNoteNew) send({ progress: { notes: [{ ...lease, text: entry.note }] } });
      entry.isNoteNew = false;
      if (entry.extension === "new" && this.#welcome?.attemptMaxMs) {
        send({ extensions: { extensions: [{ ...lease, forMs: timeLeft(entry) }] } });
        entry.extension = "sent";
      }
      for (const [requestId, request] of entry.readers) {
        if (request.position === entry.outputBytes && !request.atOnce) continue;
        const tail = tailOf(entry);
        const first = entry.outputBytes - tail.length;
        const position = request.position > entry.outputBytes ? first : Math.max(first, request.position);
        send({ outputs: { outputs: [{ requestId, position, data: tail.subarray(position - first) }] } });
        entry.readers.delete(requestId);
      }
    }
  }
}

function leaseEnd(grant: api.Grant, askedAt: number): bigint {
  return BigInt(Math.floor(askedAt + grant.leaseDurationMs));
}

function timeLeft(entry: Running): number {
  return Math.max(1, Math.floor(entry.deadline - now()));
}

/** Drops all but the end of the output, and returns that. */
function tailOf(entry: Running): Uint8Array {
  const tail = Buffer.concat(entry.output).subarray(-OUTPUT_BYTES_MAX);
  entry.output = [tail];
  return tail;
}

/** Cuts a text between two characters. */
function cut(text: string, bytes: number): string {
  const room = Buffer.alloc(bytes);
  return room.toString("utf8", 0, room.write(text));
}

/** Drops the oldest item if there are too many. */
function remember(items: Set<string> | Map<string, unknown>, most: number): void {
  if (items.size > most) items.delete(items.keys().next().value ?? "");
}

function* batches<T>(items: T[]): Generator<T[]> {
  for (let start = 0; start < items.length; start += BATCH_MAX) yield items.slice(start, start + BATCH_MAX);
}
