// The executor as a program sees it. Handlers run on the main thread, beside the rest of the service.
import { randomUUID } from "node:crypto";
import { hostname } from "node:os";
import { join } from "node:path";
import { Worker } from "node:worker_threads";
import type { DeclareOptions } from "./client.js";
import { contract, encode, millis, type Span } from "./codec.js";
import { VERSION } from "./contract.js";
import { Declaration, declarations, namespaceAmong } from "./declaration.js";
import * as errors from "./errors.js";
import { atExit, atSignal } from "./exit.js";
import { CONSOLE, type Logger } from "./logger.js";
import { ownNamespace } from "./namespaces.js";
import { clusterOf, CONNECTION, type Connection } from "./nodes.js";
import { type Declared, noteOwner } from "./owners.js";
import { withNodeOptions, withoutPreloads } from "./preloads.js";
import { invalid, refuseUnknown } from "./refusal.js";
import { type Around, Attempt, type Code, type Facts, factsOf, type Run, type Schema } from "./run.js";
import { bytesOf, type Handler, type NamedSchedule } from "./settings.js";
import { Cell, type Ending, hasTimedOut, type LinkData, now, type Report, type ToLink, type ToMain } from "./threads.js";

export interface ExecutorOptions extends Connection {
  /** The most runs at once. Default: 1. */
  slots?: number | undefined;
  pool?: string | undefined;
  /** Takes the runs of these namespaces. Default: the one in BELFRY_NAMESPACE, or else `default`. */
  namespaces?: readonly string[] | undefined;
  /** Default: host and process. With a name it joins the rosters of `each.executors`, so keep the name across restarts. */
  name?: string | undefined;
  /** Labels for schedules that choose their executors. */
  labels?: Record<string, string> | undefined;
  /** The time that runs have when the executor stops. Default: 30 seconds. */
  grace?: Span | undefined;
  /** Wraps each attempt, for a span or a database session: `(run, work) => storage.run(session, work)`. */
  around?: Around | undefined;
  /** Default: warnings and errors go to the console. */
  logger?: Logger | undefined;
}

export interface HandlerOptions {
  /** The most runs of this handler at once. */
  slots?: number | undefined;
}

export interface Trial extends Ending {
  output: string;
  progress?: string;
}

const BUNDLED = "the executor cannot load its file link.js, probably because belfry-sdk is bundled. Install the package beside "
  + "the bundle, and mark it as external: `--external:belfry-sdk` in esbuild, `externals` in webpack, or "
  + "`serverExternalPackages` in Next.js";

/** Takes runs for its handlers. */
export class Executor {
  readonly #handlers = new Map<string, Code>();
  readonly #attempts = new Map<string, Attempt>();
  /** The names of the runs whose end the cluster has not acknowledged, by id. */
  readonly #unreported = new Map<string, string>();
  readonly #options: ExecutorOptions;
  readonly #logger: Logger;
  readonly #stopped = new AbortController();
  #declared: Declared | undefined;
  #serving: Promise<void> | undefined;
  #isConnected = false;

  constructor(options: ExecutorOptions = {}) {
    refuseUnknown(options, [...CONNECTION, "slots", "pool", "namespaces", "name", "labels", "grace", "around", "logger"]);
    this.#options = options;
    this.#logger = options.logger ?? CONSOLE;
  }

  /** Adds a handler. With `input` it gets the payload as JSON, checked by that schema. Its result is not kept. */
  handler(name: string, work: (run: Run) => unknown): Handler;
  handler<Payload, Input>(
    name: string, options: HandlerOptions & { input: Schema<Payload, Input> }, work: (run: Run, input: Input) => unknown,
  ): Handler<Payload>;
  handler(name: string, options: HandlerOptions, work: (run: Run) => unknown): Handler;
  handler(name: string, second: Omit<Code, "work"> | Code["work"], third?: Code["work"]): Handler {
    const [options, work] = third ? [second as Omit<Code, "work">, third] : [{}, second];
    const refuse = (why: string) => invalid(`handler "${name}"`, why);
    // A generator would succeed without running a line.
    if (typeof work !== "function" || work.constructor.name.includes("Generator")) {
      throw refuse("must be a function, and not a generator");
    }
    if ("~standard" in options || (work.length > 1 && !options.input)) {
      throw refuse("its input needs a schema: give `{ input: schema }`");
    }
    refuseUnknown<Partial<Code>>(options, ["input", "slots"]);
    if (this.#handlers.has(name)) throw refuse("already exists: give each handler its own name");
    if (this.#serving) throw refuse("comes too late: add all handlers before `run`");
    this.#handlers.set(name, { ...options, work });
    return options.input ? { name, input: options.input } : { name };
  }

  /**
   * Makes these the schedules of an owner, usually the service, for as long as this code runs. It sends nothing: `run` does.
   * A new set comes into force when its first executor connects, and after a roll-back the former set returns by itself.
   * All processes of a role must give the same set, so take no value from the clock or the host.
   * A payload counts as its JSON text, so build it with the same order of keys in each process.
   *
   * A schedule stays while any process of the owner declares it.
   * The reminders that this process sets from now on belong to the owner.
   */
  declare(owner: string, schedules: Iterable<NamedSchedule>, options: Pick<DeclareOptions, "remove"> = {}): void {
    refuseUnknown(options, ["remove"]);
    if (declarations.has(this)) throw invalid("declare", "an executor declares one set: give all schedules in one call");
    if (this.#serving) throw invalid("declare", "comes too late: declare the schedules before `run`");
    // A mistake shows now. `run` reads BELFRY_NAMESPACE again, because a program may load its variables in between.
    const namespace = namespaceAmong(this.#namespaces());
    declarations.set(this, new Declaration(owner, [...schedules], options.remove));
    this.#declared = { owner, namespace: this.#options.namespaces ? namespace : undefined };
    noteOwner(this.#declared);
  }

  /**
   * Takes runs until SIGTERM, SIGINT, `stop` or a drain by the cluster, and then until its runs have ended. A second
   * signal ends the process. With `signals: false` it leaves the signals to the program.
   *
   * Throws if the cluster refuses it or its schedules at its start, and if it ends with runs that it could not report.
   * After 5 seconds without a cluster, an executor that declares only logs a refusal, and keeps trying.
   */
  async run(options: { signals?: boolean | undefined } = {}): Promise<void> {
    refuseUnknown(options, ["signals"]);
    if (this.#serving) throw new Error("an executor runs only once: make a new one");
    this.#serving = this.#serve(this.#linkData());
    if (this.#declared) this.#declared.namespace = namespaceAmong(this.#namespaces());
    void declarations.get(this)?.checkPayloads((warning) => { this.#logger.warn(warning); });
    const undos = [atExit(() => { this.#logAbandoned(); })];
    if (options.signals ?? true) undos.push(atSignal(() => { this.#stopped.abort(); }));
    try {
      await this.#serving;
    } finally {
      for (const undo of undos) undo();
      this.#logAbandoned();
      this.#stopped.abort();
    }
  }

  /** Takes no further runs, and waits for the end of `run`. Running code has the grace period. */
  async stop(): Promise<void> {
    this.#stopped.abort();
    // `run` throws the error.
    await this.#serving?.catch(() => undefined);
  }

  /** True while a leader can offer it runs: for a readiness probe. */
  isConnected(): boolean {
    return this.#isConnected && !this.#stopped.signal.aborted;
  }

  /** Carries a handler out without a cluster, for tests. `facts` sets the time, the attempt and so on. */
  async trial<Payload>(
    handler: string | Handler<Payload>, payload?: NoInfer<Payload>, facts: Partial<Facts> = {},
  ): Promise<Trial> {
    const schedule = typeof handler === "string" ? handler : handler.name;
    const code = this.#handlers.get(schedule);
    if (!code) throw invalid("handler", `unknown handler "${schedule}"`);
    const { nominalTime = new Date(), attempt = 1, idempotencyKey = `trial-${randomUUID()}` } = facts;
    const usual: Facts = {
      name: `namespaces/default/schedules/${schedule}/runs/trial`, namespace: "default", schedule,
      nominalTime, scheduledTime: nominalTime, windowStart: nominalTime, mergedCount: 0, attempt, maxAttempts: attempt,
      periodKey: idempotencyKey, idempotencyKey, fencingToken: 1n, manual: true, backfill: false, traceParent: "",
      payload: bytesOf(payload), params: {}, item: undefined,
    };
    const [output, notes] = [[] as Uint8Array[], {} as { progress?: string }];
    const { result, message } = await new Attempt({ ...usual, ...facts }, Int32Array.of(Cell.STARTED), (report) => {
      if (report.kind === "output") output.push(report.data);
      if (report.kind === "progress") notes.progress = report.text;
    }).carryOut(code, this.#options.around);
    return { result, message, output: Buffer.concat(output).toString(), ...notes };
  }

  #namespaces(): string[] {
    return [...(this.#options.namespaces ?? [ownNamespace()])];
  }

  #linkData(): LinkData {
    const { slots = 1, pool, labels, name = `${hostname()}-${process.pid}`, grace = "30s", namespaces } = this.#options;
    if (namespaces?.length === 0) {
      throw invalid("namespaces", "is empty: name at least one, or leave it out for the executor's own");
    }
    const limited = [...this.#handlers].flatMap(([name, { slots }]) => (slots === undefined ? [] : [[name, slots] as const]));
    const declaration = declarations.get(this);
    const named = this.#namespaces();
    const hello = {
      executorId: randomUUID(), displayName: name, version: VERSION, pool, labels, slots,
      sendsOutput: true, takesParams: true, knowsItems: true, hasFixedName: this.#options.name !== undefined,
      handlers: [...this.#handlers.keys()],
      handlerSlots: Object.fromEntries(limited),
      namespaces: named,
      ...(declaration && { declaration: declaration.encodedFor(namespaceAmong(named)) }),
    };
    // A mistake would otherwise show only in the link thread, as a broken stream.
    encode(contract.lookupType("belfry.v1.Hello"), hello);
    return { cluster: clusterOf(this.#options), hello, graceMs: millis(grace, "grace") };
  }

  async #serve(workerData: LinkData): Promise<void> {
    const all = process.env.NODE_OPTIONS ?? "";
    let cause: unknown;
    // A thread that cannot find its files has done nothing yet. A preload may be the one that finds them.
    for (const nodeOptions of new Set([withoutPreloads(all), all])) {
      try {
        await this.#serveThrough(workerData, nodeOptions);
        return;
      } catch (error) {
        if ((error as NodeJS.ErrnoException).code !== "MODULE_NOT_FOUND") throw error;
        cause = error;
      }
    }
    throw new Error(BUNDLED, { cause });
  }

  /** Starts the link thread, and handles its messages until it ends. */
  async #serveThrough(workerData: LinkData, nodeOptions: string): Promise<void> {
    const { signal } = this.#stopped;
    if (signal.aborted) return;
    if (typeof __dirname === "undefined") throw new Error(BUNDLED);
    // Flags of the program, such as a loader or `--input-type`, are not meant for this thread.
    const link = withNodeOptions(nodeOptions, () => new Worker(join(__dirname, "link.js"), { workerData, execArgv: [] }));
    const post = (message: ToLink) => { link.postMessage(message); };
    const stop = () => {
      post({ kind: "stop" });
      // SIGKILL leaves no time to log, so the runs at risk are named now.
      for (const name of this.#unreported.values()) this.#logger.warn(`stopping: waiting for run ${name}`);
    };
    signal.addEventListener("abort", stop);
    try {
      await new Promise<void>((resolve, reject) => {
        link.on("error", reject);
        link.on("message", (message: ToMain) => {
          if (message.kind === "start") void this.#carryOut(message, post);
          else if (message.kind === "abort") this.#attempts.get(message.runId)?.notice();
          else if (message.kind === "acknowledged") this.#unreported.delete(message.runId);
          else if (message.kind === "connected") this.#isConnected = message.is;
          else if (message.kind === "log") this.#logger[message.level](message.text);
          else if (!message.error) resolve();
          // An error loses its class on the way from another thread.
          else reject(new errors[message.error.name as keyof typeof errors](message.error.message));
        });
      });
    } finally {
      signal.removeEventListener("abort", stop);
      await link.terminate();
      this.#isConnected = false;
      for (const attempt of this.#attempts.values()) attempt.abandon();
    }
  }

  #logAbandoned(): void {
    for (const name of this.#unreported.values()) {
      const advice = "Wait for `executor.stop()` before the process exits, and give it a `grace` that fits the runs";
      this.#logger.error(`run ${name} is abandoned before its result was reported, and may become UNKNOWN. ${advice}`);
    }
    this.#unreported.clear();
  }

  async #carryOut({ grant, token, cell, startBy }: ToMain & { kind: "start" }, post: (message: ToLink) => void): Promise<void> {
    const { runId } = grant;
    this.#unreported.set(runId, grant.run);
    const report = (report: Report) => { post({ ...report, runId, token }); };
    // BEGIN-4. The link thread cannot decide this: after a freeze of the process, this thread may wake first.
    if (now() >= Atomics.load(startBy, 0)) {
      report({ kind: "too late" });
      return;
    }
    const code = this.#handlers.get(grant.handler);
    if (!code || Atomics.compareExchange(cell, 0, Cell.WAITING, Cell.STARTED) !== Cell.WAITING) return;
    const attempt = new Attempt(factsOf(grant, token), cell, report);
    this.#attempts.set(runId, attempt);
    report({ kind: "started" });
    const { error, ...ending } = await attempt.carryOut(code, this.#options.around);
    this.#attempts.delete(runId);
    report({ kind: "ended", ending });
    const cause = Atomics.load(cell, 0);
    const result = hasTimedOut(cause, ending.result) ? "timed out" : ending.result;
    const text = `run ${grant.run}, attempt ${grant.attempt}: ${result}`;
    if (result === "succeeded" || (result === "cancelled" && cause === Cell.CANCELLED)) this.#logger.info(text);
    else if (result === "not started") this.#logger.warn(`${text}: ${ending.message}`);
    else this.#logger.error(text, error);
  }
}
