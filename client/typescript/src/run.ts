// The run that a handler gets, and the carrying out of one attempt on the main thread.
import { AsyncLocalStorage } from "node:async_hooks";
import { ChildProcess } from "node:child_process";
import { inspect } from "node:util";
import type * as api from "./contract.js";
import { Cancelled, NoRetry, NotStarted, ResultUnknown, Unanswered } from "./errors.js";
import { Mask } from "./mask.js";
import { type Ending, type Report, TOLD } from "./threads.js";

/** Facts about one attempt of a run. */
export interface Facts {
  /** The resource name, which includes the namespace and the schedule. */
  name: string;
  namespace: string;
  /** For an item: `SCHEDULE@ITEM`. */
  schedule: string;
  /** The instant that the run is for, however late it is. Use this, not the clock. */
  nominalTime: Date;
  /** The instant at which it was meant to begin. */
  scheduledTime: Date;
  /** The run stands for all instants after this one, up to its nominal time. */
  windowStart: Date;
  /** The number of older instants that were merged into this run. */
  mergedCount: number;
  /** The number of this attempt, from 1. */
  attempt: number;
  maxAttempts: number;
  /**
   * Names the work: equal for all attempts, repairs and backfills of one period. Guard effects with it.
   * A run for several periods has the key of the newest.
   */
  periodKey: string;
  /** Equal to `periodKey`. */
  idempotencyKey: string;
  /** Larger for every later attempt of the schedule. */
  fencingToken: bigint;
  /** True if the run was triggered. */
  manual: boolean;
  /** True if the run makes up for an instant of the past. */
  backfill: boolean;
  /** The header `traceparent` for spans of this run. Empty if the cluster sends no traces. */
  traceParent: string;
  /** The payload of the schedule as it was stored. */
  payload: Uint8Array;
  /** The values of the schedule's parameters: those that a trigger gave, and the defaults of the others. */
  params: Record<string, string>;
  /** The item to work on, if the schedule has `each`. */
  item: string | undefined;
}

/** `check`, `progress` and `extend` throw Cancelled once the run must stop, also while the event loop is blocked. */
export interface Run extends Readonly<Facts> {
  /** Aborts at a cancel, at the attempt timeout, and at the end of the executor's grace period. */
  readonly signal: AbortSignal;
  readonly check: () => void;
  /** Notes how far the run is, for people: one line of at most 256 bytes. */
  readonly progress: (note: string) => void;
  /** Starts the attempt timeout again, because the run makes progress. */
  readonly extend: () => void;
  /** Adds to the output of the run, and prints nothing. */
  readonly write: (output: string | Uint8Array) => void;
  /** Shows `[secret NAME]` instead of a value of 8 bytes or more in the output, notes and message of the run. */
  readonly hide: (name: string, value: string) => void;
}

/**
 * A hook around each attempt. It must call `work`, which runs the handler once however often it is called.
 * An error in the hook fails the attempt even after a success, so catch errors of the cleanup.
 */
export type Around = (run: Run, work: () => Promise<void>) => unknown;

/** The part of https://standardschema.dev that is used here. Schemas of zod, valibot and ArkType have it. */
export interface Schema<Payload = unknown, Input = Payload> {
  readonly "~standard": {
    readonly validate: (value: unknown) => Checked<Input> | Promise<Checked<Input>>;
    readonly types?: { readonly input: Payload; readonly output: Input } | undefined;
  };
}
type Checked<Input> = { readonly value: Input; readonly issues?: undefined } | { readonly issues: readonly Issue[] };
interface Issue {
  readonly message: string;
  readonly path?: readonly (PropertyKey | { readonly key: PropertyKey })[] | undefined;
}

export interface Code {
  input?: Schema | undefined;
  slots?: number | undefined;
  work: (run: Run, input: never) => unknown;
}

/** Most errors whose texts go into a message. */
const SHOWN_MAX = 10;
/** Most values that are searched for marks. It is far above any batch of promises, but getters can make causes without end. */
const SEARCHED_MAX = 250_000;

const current = new AsyncLocalStorage<Run>();
let isCapturing = false;

export function factsOf(grant: api.Grant, token: string): Facts {
  const { run: name, mergedCount, attempt, maxAttempts, idempotencyKey, manual, backfill, traceParent, payload } = grant;
  const [, namespace = "", , schedule = ""] = name.split("/");
  return {
    name, namespace, schedule, mergedCount, attempt, maxAttempts, idempotencyKey, manual, backfill, traceParent, payload,
    periodKey: grant.periodKey || idempotencyKey,
    nominalTime: new Date(grant.nominalUnixMs),
    scheduledTime: new Date(grant.scheduledUnixMs),
    windowStart: new Date(grant.windowStartUnixMs),
    fencingToken: BigInt(token),
    params: grant.params,
    item: grant.item || undefined,
  };
}

export class Attempt {
  readonly run: Run;
  readonly #control = new AbortController();
  readonly #mask = new Mask();

  constructor(facts: Facts, private readonly cell: Int32Array, private readonly report: (report: Report) => void) {
    const { signal } = this.#control;
    const check = () => {
      this.notice();
      signal.throwIfAborted();
    };
    this.run = {
      ...facts,
      signal,
      check,
      // JavaScript may pass any value. An error in the link thread would lose the leases of all runs.
      progress: (note: unknown) => { check(); report({ kind: "progress", text: this.#mask.text(String(note)) }); },
      extend: () => { check(); report({ kind: "extend" }); },
      write: (output: unknown) => {
        this.#show(this.#mask.take(output instanceof Uint8Array ? output : Buffer.from(String(output))));
      },
      hide: (name, value) => { this.#mask.add(name, value); },
    };
  }

  /** Aborts the signal if the link thread has told the code to end. */
  notice(): void {
    const reason = TOLD[Atomics.load(this.cell, 0)];
    if (reason) this.#control.abort(new Cancelled(reason));
  }

  /** Tells the code to end, because its executor has ended and nothing keeps its lease. */
  abandon(): void {
    this.#control.abort(new Cancelled("the executor has ended"));
  }

  /** Never throws. The stacks of an error and its causes are added to the output. `error` is for the log. */
  async carryOut(code: Code, around?: Around): Promise<Ending & { error?: unknown }> {
    capturePrints();
    const work = async () => {
      const input = code.input && (await inputOf(code.input, this.run.payload));
      await finish(await code.work(this.run, input as never));
    };
    try {
      await current.run(this.run, () => (around ? within(around, this.run, work) : work()));
      return { result: "succeeded", message: "" };
    } catch (error) {
      const { result, message } = endingOf(error, this.run.signal);
      const stacks = stacksOf(error);
      if (result !== "cancelled") this.run.write(`${stacks}\n`);
      // Loggers and error trackers read all properties of an error, so with secrets they get only its text.
      return { result, message: this.#mask.text(message), error: this.#mask.isEmpty ? error : this.#mask.text(stacks) };
    } finally {
      this.#show(this.#mask.rest());
    }
  }

  #show(output: Uint8Array): void {
    // Copy the bytes. A slice would take its whole buffer to the link thread.
    if (output.length > 0) this.report({ kind: "output", data: new Uint8Array(output) });
  }
}

/** Runs the work inside the hook, and ends when both have. The hook can neither repeat the work nor hide its error. */
async function within(around: Around, run: Run, work: () => Promise<void>): Promise<void> {
  const errors = new Set<unknown>();
  const note = (error: unknown) => { errors.add(error); };
  let working: Promise<void> | undefined;
  const once = () => {
    working ??= work();
    // Without this, a failure that the hook does not await would end the process.
    working.catch(note);
    return working;
  };
  try {
    await around(run, once);
  } catch (error) {
    note(error);
  }
  if (!working && errors.size === 0) note(new NoRetry("`around` ended without calling `work`: await it in the hook"));
  // A later call must not start the handler of a run that has ended.
  working ??= Promise.resolve();
  await working.catch(note);
  if (errors.size > 1) throw new AggregateError(errors, "the handler and `around` failed");
  if (errors.size === 1) throw [...errors][0];
}

export async function inputOf(schema: Schema, payload: Uint8Array): Promise<unknown> {
  let value: unknown;
  try {
    value = payload.length === 0 ? undefined : JSON.parse(Buffer.from(payload).toString());
  } catch (cause) {
    throw new NoRetry("the payload is not JSON", { cause });
  }
  const checked = await schema["~standard"].validate(value);
  if (!checked.issues) return checked.value;
  const words = checked.issues.map(({ path = [], message }) => {
    const keys = path.map((part) => String(typeof part === "object" ? part.key : part));
    return `${["payload", ...keys].join(".")}: ${message}`;
  });
  throw new NoRetry(words.join("; "));
}

/**
 * Any value can be thrown, and some libraries put objects into the message of an error. Inner objects are left out: they
 * may hold the headers of a request, and all readers of the run see these words.
 */
function wordsOf(value: unknown): string {
  const words = (value as Partial<Error> | null | undefined)?.message ?? value;
  return typeof words === "string" ? words : inspect(words, { depth: 0 });
}

/** Waits for all promises in a returned array, as `orders.map(async …)` gives it. Throws unless the work has succeeded. */
async function finish(value: unknown): Promise<void> {
  refuseUnfinished(value);
  if (!Array.isArray(value)) return;
  const isWork = (one: unknown) => one instanceof ChildProcess || typeof (one as { then?: unknown } | null)?.then === "function";
  const ends = await Promise.allSettled(value.filter(isWork).map(async (one) => { refuseUnfinished(await one); }));
  const errors = ends.flatMap((end) => (end.status === "rejected" ? [end.reason as unknown] : []));
  if (errors.length > 0) throw new AggregateError(errors, `${errors.length} of ${ends.length} parts of the returned work failed`);
}

/** Refuses a returned value that holds code which has not run, or has not ended. */
function refuseUnfinished(value: unknown): void {
  if (value instanceof ChildProcess && value.exitCode === null && value.signalCode === null) {
    throw new ResultUnknown("the handler returned a running child process: await its end");
  }
  const has = (method: PropertyKey) => typeof (value as Record<PropertyKey, unknown> | null | undefined)?.[method] === "function";
  if (has("next") && has("throw")) throw new NoRetry("the handler returned a generator, whose code has not run: loop over it");
  // RxJS marks its Observables with this symbol if a polyfill has defined it. A `subscribe` alone may be a Redis client's.
  const { observable } = Symbol as { observable?: symbol };
  if (has("@@observable") || (observable && has(observable))) {
    throw new NoRetry("the handler returned an Observable, whose code has not run: await lastValueFrom(it)");
  }
}

/** The errors among a thrown value, its causes and its members, each once, from the outside in. */
function errorsIn(thrown: unknown): Error[] {
  const found = new Set([thrown]);
  for (const one of found) {
    if (found.size > SEARCHED_MAX) break;
    for (const inner of partsOf(one)) found.add(inner);
  }
  return [...found].filter((one) => one instanceof Error);
}

function partsOf(value: unknown): unknown[] {
  if (Array.isArray(value)) return value;
  if (typeof value !== "object" || value === null) return [];
  // `error` and `suppressed` belong to a SuppressedError, and `reason` to a result of Promise.allSettled.
  return ["cause", "error", "suppressed", "reason", "errors"].map((key) => {
    try {
      return (value as Record<string, unknown>)[key];
    } catch {
      // A getter may throw, such as one that parses a response. That must not end the process.
      return undefined;
    }
  });
}

/** Leaves out the properties of the errors, which may hold credentials. */
function stacksOf(error: unknown): string {
  const members: unknown[] = error instanceof AggregateError ? error.errors : [];
  const all = [...new Set([error, ...members, ...errorsIn(error)])];
  return all.map((one) => wordsOf((one instanceof Error ? one.stack : undefined) ?? one)).join("\ncaused by ");
}

/** The most cautious result that an error, or one inside it, asks for. */
function markOf(error: unknown): Ending["result"] | undefined {
  const errors = errorsIn(error);
  const unsure = errors.filter((one) => one instanceof ResultUnknown);
  const isFinal = errors.some((one) => one instanceof NoRetry);
  // An unanswered request that must not be sent again stays unknown.
  if (unsure.length > 0) return !isFinal && unsure.every((one) => one instanceof Unanswered) ? "unanswered" : "unknown";
  if (isFinal) return "failed for good";
  // A caller may have had effects of its own, so NotStarted does not count inside another error.
  return error instanceof NotStarted ? "not started" : undefined;
}

function endingOf(error: unknown, signal: AbortSignal): Ending {
  const errors = errorsIn(error);
  const mark = markOf(error);
  const isAborted = signal.aborted && errors.some((one) => one === signal.reason || one.name === "AbortError");
  // Errors such as that of `fetch` say little without their causes. Others repeat them.
  const join = (text: string, { message }: Error) => (text.includes(wordsOf(message)) ? text : `${text}: ${wordsOf(message)}`);
  const message = errors.slice(0, SHOWN_MAX).reduce(join, error instanceof Error && !mark ? String(error) : wordsOf(error));
  return { result: mark ?? (isAborted ? "cancelled" : "failed"), message };
}

/** Copies all that the code of a run writes to stdout and stderr into the output of that run. */
function capturePrints(): void {
  if (isCapturing) return;
  isCapturing = true;
  for (const stream of [process.stdout, process.stderr]) {
    const write = stream.write.bind(stream);
    stream.write = (chunk: string | Uint8Array, ...rest: unknown[]) => {
      const accepted = write(chunk, ...(rest as []));
      current.getStore()?.write(chunk);
      return accepted;
    };
  }
}
