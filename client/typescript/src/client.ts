// The client: schedules, triggers and the ledger.
import { setTimeout as sleep } from "node:timers/promises";
import { type BatchCall, batchesOf, type Entry } from "./batches.js";
import { type BatchResult, Caller, type Transport } from "./calls.js";
import { contract, encode, type Given, millis, type Span } from "./codec.js";
import type * as api from "./contract.js";
import { BelfryError, InvalidArgument, NoLeader, NotEnded, NotFound, Unreachable } from "./errors.js";
import { CONSOLE, type Logger } from "./logger.js";
import { ownNamespace } from "./namespaces.js";
import { clusterOf, CONNECTION, type Connection } from "./nodes.js";
import { ownerIn } from "./owners.js";
import { invalid, refuseUnknown } from "./refusal.js";
import { declaredOf, emptyTiming, hasLiveTiming, payloadWarning, reminder, requestOf } from "./settings.js";
import type { Handler, NamedSchedule, ReminderSettings, Settings } from "./settings.js";

export interface ClientOptions extends Connection {
  /** Default: BELFRY_NAMESPACE, or else `default`. */
  namespace?: string | undefined;
  /** The time limit of a call, with all its tries. Default: 10 seconds. */
  timeout?: Span | undefined;
  /** Default: warnings go to the console. */
  logger?: Pick<Logger, "warn"> | undefined;
}

export interface DeclareOptions {
  /** An integer from 1 that rises with each release of the service, such as its build number. */
  version: number;
  /** Names that the set lacks on purpose. Needed if it is empty, or if a new schedule has the target of one that goes. */
  remove?: readonly string[] | undefined;
  /** Only returns the changes. */
  dryRun?: boolean | undefined;
}

/** A row of the ledger. */
export interface RunInfo extends Omit<api.Run, "outputTail"> {
  /** The last 64 KiB of the output. Lists leave it out. */
  output: string;
}

export interface WaitOptions {
  /** After it the wait ends with NotEnded. Default: no limit. */
  timeout?: Span | undefined;
  signal?: AbortSignal | undefined;
}

/**
 * Await it for the run that the trigger has made, or call `wait` for the end of that run. For a schedule with items `wait`
 * waits for all of them, and gives the first run that did not succeed, or else the last one.
 */
export type Triggered = Promise<RunInfo> & { wait(options?: WaitOptions): Promise<RunInfo> };

export interface WatchOptions extends Given<Pick<api.WatchRunsRequest, "selector" | "states">> {
  signal?: AbortSignal | undefined;
}

/** The true result of an UNKNOWN run. */
export type Outcome = Exclude<api.ResolveRunRequest_Outcome, "UNSPECIFIED">;

const REPAIR_FIELDS = [
  "schedules", "selector", "fromTime", "toTime", "mode", "possiblyDone", "restored", "reason", "actor",
] as const;

export interface RepairOptions extends Given<Pick<api.RepairRequest, (typeof REPAIR_FIELDS)[number]>> {
  /** The outcomes of UNKNOWN runs, by their names. A run without one is left out. */
  verdicts?: Record<string, Outcome> | undefined;
  /** Only returns the plan. */
  dryRun?: boolean | undefined;
}

/** The plan of a repair. Unless it is a dry run, the cluster carries it out. */
export interface Repair extends Pick<api.RepairResponse, "entries" | "unknownRuns" | "hasWork" | "summary"> {
  /** Waits until nothing more can run without a person. The repair has succeeded if `leftCount` is 0. */
  wait(options?: WaitOptions): Promise<api.RepairProgress>;
}

/** A wait reads its run often at first, and at last once a second. */
const LOOK_FIRST_MS = 20;
const LOOK_MAX_MS = 1000;

/** A client of a cluster. It keeps no process alive between its calls. */
export class Client {
  readonly namespace: string;
  readonly #caller: Transport;
  readonly #logger: Pick<Logger, "warn">;

  constructor(options: ClientOptions = {}) {
    refuseUnknown(options, [...CONNECTION, "namespace", "timeout", "logger"]);
    this.#logger = options.logger ?? CONSOLE;
    this.namespace = options.namespace ?? ownNamespace();
    this.#caller = new.target.transport(options);
  }

  protected static transport(options: ClientOptions): Transport {
    return new Caller(clusterOf(options), millis(options.timeout ?? "10s", "timeout"));
  }

  /**
   * Stores all schedules of a service, or none of them. Settings that are left out return to their defaults, and the
   * owner's other schedules are retired. An old or repeated version changes nothing.
   * A service that has an executor needs no version with `Executor.declare`.
   */
  async declare(owner: string, schedules: Iterable<NamedSchedule>, options: DeclareOptions): Promise<api.Declaration> {
    const { version, remove, dryRun } = { ...options };
    if (!Number.isSafeInteger(version) || version < 1) {
      throw invalid("version", `is ${version}: give an integer from 1 that rises with each release`);
    }
    refuseUnknown(options, ["version", "remove", "dryRun"]);
    if (!owner) throw invalid("owner", "is empty: give the name of the service");
    const all = [...schedules];
    const declaration = await this.call("DeclareSchedules", {
      name: `namespaces/${this.namespace}/owners/${owner}`, schedules: all.map(declaredOf), version, remove, validateOnly: dryRun,
    });
    for (const warning of declaration.warnings) this.#logger.warn(warning);
    for (const { name, settings } of all) {
      const warning = await payloadWarning(settings);
      if (warning) this.#logger.warn(`${name}: ${warning}`);
    }
    return declaration;
  }

  /**
   * Creates a schedule, or changes it to these settings. It always replaces the target, the rules, the time zone, and
   * `exclude`, `startTime` and `endTime` of the timing. A pause stays, and so does each other setting that is not named.
   */
  async ensure<Payload>(name: string, settings: Settings<Payload>): Promise<api.Schedule> {
    const request = this.#update(name, settings);
    const empty = emptyTiming(settings);
    if (empty) await this.#refuseIfLive(name, empty);
    const stored = await this.call("UpdateSchedule", request);
    await this.#warnAbout(name, settings, stored);
    return stored;
  }

  /**
   * Runs a handler once, at once if `at` has passed. A second call with its key moves the reminder, and cancels the waiting
   * run or retry of the former instant. After a failure, a call with the same instant runs it only with `again`.
   */
  remind<Payload>(
    key: string, at: Date, handler: string | Handler<Payload>, payload?: NoInfer<Payload>, settings: ReminderSettings = {},
  ): Promise<api.Schedule> {
    return this.ensure(key, reminder(key, at, handler, payload, settings).settings);
  }

  /** Deletes a reminder or another schedule, if there is one. */
  async forget(name: string): Promise<void> {
    await this.call("DeleteSchedule", { name: this.#schedule(name), allowMissing: true });
  }

  /**
   * Ensures many schedules or reminders, in batches. Gives a schedule or an error for each, in their order. If it throws,
   * some may be stored: call it again.
   */
  async ensureAll(schedules: Iterable<NamedSchedule>): Promise<(api.Schedule | BelfryError)[]> {
    const all = [...schedules];
    const results = (await this.#inBatches("BatchUpdateSchedules", all, async ({ name, settings }) => {
      const request = this.#update(name, settings);
      const bytes = encode(contract.lookupType("belfry.v1.UpdateScheduleRequest"), request).length;
      const empty = emptyTiming(settings);
      if (empty) await this.#refuseIfLive(name, empty);
      const upstream = settings.after?.map(({ schedule = "" }) => this.#schedule(schedule)) ?? [];
      return { name: this.#schedule(name), upstream, request, bytes };
    })) as (api.Schedule | BelfryError)[];
    for (const [place, { name, settings }] of all.entries()) {
      const stored = results[place];
      if (stored && !(stored instanceof BelfryError)) await this.#warnAbout(name, settings, stored);
    }
    return results;
  }

  /** Deletes many schedules, in batches. Gives an error or undefined for each. If it throws, some may be deleted. */
  async forgetAll(names: Iterable<string>): Promise<(BelfryError | undefined)[]> {
    if (typeof names === "string") throw invalid("names", "must be a list: use `forget` for one name");
    return (await this.#inBatches("BatchDeleteSchedules", [...names], (text) => {
      const name = this.#schedule(text);
      return { name, upstream: [], request: { name, allowMissing: true }, bytes: name.length };
    })) as (BelfryError | undefined)[];
  }

  /**
   * Runs a schedule once, now, with `params` for its parameters. Triggers with the same `requestId` make one run.
   * A period that waits or is owed goes first, and one that is running or possibly done refuses the call, unless it is `extra`.
   */
  trigger(name: string, options: Given<Omit<api.TriggerScheduleRequest, "name">> = {}): Triggered {
    const made = (async () => infoOf(await this.call("TriggerSchedule", { ...options, name: this.#schedule(name) })))();
    return waitable(made, async (run, limits) => {
      const deadline = deadlineOf(limits);
      const first = await this.wait(run.name, { ...limits, allItems: false });
      if (!run.item || name.includes("@")) return first;
      return this.#allEnded(first, await this.#triggeredWith(run, deadline, limits.signal), deadline, limits.signal);
    });
  }

  /**
   * Waits until a run has ended, also through an outage of the cluster. The run that `trigger` returned stands for all
   * items, as in `Triggered`, unless `allItems` is false.
   */
  async wait(run: string, options: WaitOptions & { allItems?: boolean | undefined } = {}): Promise<RunInfo> {
    const { allItems = true, ...limits } = options;
    const deadline = deadlineOf(limits);
    const ended = await this.#ended(run, deadline, limits.signal);
    if (!allItems || !ended.item || (ended.itemRuns.length === 0 && !ended.name.endsWith("-manual"))) return ended;
    const names = await this.#triggeredWith(ended, deadline, limits.signal);
    const isFirst = ended.itemRuns.length > 0 || names.every((name) => scheduleOf(name) >= scheduleOf(ended.name));
    return isFirst ? this.#allEnded(ended, names, deadline, limits.signal) : ended;
  }

  async findSchedule(name: string): Promise<api.Schedule | undefined> {
    return this.call("GetSchedule", { name: this.#schedule(name) }).catch(ifMissing);
  }

  /** Reads a run with its output, by its resource name or as SCHEDULE/RUN. */
  async findRun(run: string): Promise<RunInfo | undefined> {
    return this.call("GetRun", { name: this.#run(run) }).then(infoOf, ifMissing);
  }

  /** The schedules of the namespace, or those that fit: `backup`, `team=shop`, `state:failing`. */
  async *schedules(filter = ""): AsyncGenerator<api.Schedule> {
    let pageToken = "";
    do {
      const page = await this.call("ListSchedules", { parent: `namespaces/${this.namespace}`, filter, pageToken });
      yield* page.schedules;
      pageToken = page.nextPageToken;
    } while (pageToken);
  }

  /** The runs of a schedule, or of all, newest first. */
  async *runs(schedule = "-", filter: Given<Omit<api.ListRunsRequest, "parent" | "pageToken">> = {}): AsyncGenerator<RunInfo> {
    let pageToken = "";
    do {
      const page = await this.call("ListRuns", { ...filter, parent: this.#schedule(schedule), pageToken });
      yield* page.runs.map(infoOf);
      pageToken = page.nextPageToken;
    } while (pageToken);
  }

  /**
   * The runs of a schedule, or of all, that change once this promise is fulfilled. A change may come twice, and the end of a
   * run is never left out. A reader that falls too far behind gets an error with the reason REVISION_COMPACTED.
   */
  async watch(schedule = "-", options: WatchOptions = {}): Promise<AsyncGenerator<RunInfo, void>> {
    refuseUnknown(options, ["selector", "states", "signal"]);
    const { signal, ...filter } = options;
    const request = { ...filter, parent: this.#schedule(schedule) };
    // A generator starts at its first read. This fixes the start now, and leaves no stream open if that read never comes.
    const probe = this.#caller.watch(request, signal);
    const first = await probe.next();
    await probe.return();
    return runsIn(this.#caller.watch({ ...request, startRevision: first.value?.revision }, signal));
  }

  async pause(name: string, reason: string): Promise<api.Schedule> {
    return this.call("PauseSchedule", { name: this.#schedule(name), reason });
  }

  /** Lifts the pause with this reason. Without a reason it lifts all pauses, also an operator's. */
  async resume(name: string, reason?: string): Promise<api.Schedule> {
    if (reason === "") throw invalid("reason", "is empty: give the reason of the pause, or leave it out to lift all pauses");
    return this.call("ResumeSchedule", { name: this.#schedule(name), reason });
  }

  async cancel(run: string, reason: string): Promise<RunInfo> {
    return infoOf(await this.call("CancelRun", { name: this.#run(run), reason }));
  }

  /** Records the outcome of an UNKNOWN run, with the evidence for it. Nothing runs: `repeat` does that. */
  async resolve(run: string, outcome: Outcome, reason: string): Promise<RunInfo> {
    return infoOf(await this.call("ResolveRun", { name: this.#run(run), outcome, reason }));
  }

  /** Makes a run again. It refuses work that is done or may be (NOT_OWED, RUN_UNKNOWN). `force` redoes a success. */
  repeat(run: string, reason: string, options: { force?: boolean | undefined } = {}): Triggered {
    const make = async () => {
      refuseUnknown(options, ["force"]);
      const guards = options.force === true ? {} : { unlessServed: true, unlessUnknown: true };
      return infoOf(await this.call("RepeatRun", { name: this.#run(run), reason, ...guards }));
    };
    return waitable(make(), ({ name }, limits) => this.wait(name, limits));
  }

  /** Excuses the owed periods of a schedule, and gives their number. Default: all up to now. */
  async dismiss(name: string, reason: string, range: Pick<RepairOptions, "fromTime" | "toTime"> = {}): Promise<number> {
    refuseUnknown(range, ["fromTime", "toTime"]);
    return (await this.call("DismissDebt", { ...range, name: this.#schedule(name), reason })).dismissedCount;
  }

  /** Runs the owed work of some schedules or of the namespace once, in the order of their chains. */
  async repair(options: RepairOptions): Promise<Repair> {
    refuseUnknown(options, [...REPAIR_FIELDS, "verdicts", "dryRun"]);
    const { schedules, verdicts = {}, dryRun = false, ...fields } = options;
    if (schedules?.length === 0) throw invalid("schedules", "is empty: name one, or leave it out to repair the whole namespace");
    const parent = `namespaces/${this.namespace}`;
    const request = {
      ...fields, parent, validateOnly: true,
      schedules: schedules?.map((name) => this.#schedule(name).slice(`${parent}/schedules/`.length)),
      verdicts: Object.entries(verdicts).map(([run, outcome]) => ({ run: this.#run(run), outcome })),
    };
    const pages: api.RepairResponse[] = [];
    do {
      pages.push(await this.call("Repair", { ...request, pageToken: pages.at(-1)?.nextPageToken }));
    } while (pages.at(-1)?.nextPageToken);
    const begun: api.RepairResponse[] = [];
    if (!dryRun) {
      const { reason, actor } = fields;
      for (const { plan } of pages) begun.push(await this.call("Repair", { parent, plan, reason, actor }));
    }
    return {
      entries: pages.flatMap((page) => page.entries),
      unknownRuns: pages.flatMap((page) => page.unknownRuns),
      hasWork: pages.some((page) => page.hasWork),
      summary: pages.map((page) => page.summary).join("\n"),
      wait: async (limits = {}) => {
        if (dryRun) throw invalid("dryRun", "starts nothing to wait for");
        return this.#repaired(begun, deadlineOf(limits), limits.signal);
      },
    };
  }

  /** Makes any call of the API that has one answer. Its names are resource names, of any namespace. */
  call<Name extends keyof api.Calls>(method: Name, request: Given<api.Calls[Name][0]>): Promise<api.Calls[Name][1]> {
    return this.#caller.call(method, request as object) as Promise<api.Calls[Name][1]>;
  }

  /** Closes the connections. A later call connects again. */
  close(): void {
    this.#caller.close();
  }

  async #inBatches<T>(
    method: BatchCall, all: T[], entryOf: (one: T) => Omit<Entry, "place"> | Promise<Omit<Entry, "place">>,
  ): Promise<BatchResult[]> {
    const results = new Array<BatchResult>(all.length);
    const entries: Entry[] = [];
    for (const [place, one] of all.entries()) {
      try {
        entries.push({ ...(await entryOf(one)), place });
      } catch (error) {
        if (!(error instanceof InvalidArgument)) throw error;
        results[place] = error;
      }
    }
    for (const batch of batchesOf(entries)) {
      const answers = await this.#caller.batch(method, batch.map(({ request }) => request));
      for (const [index, { place }] of batch.entries()) results[place] = answers[index];
    }
    return results;
  }

  #update(name: string, settings: Settings): Given<api.UpdateScheduleRequest> {
    return { ...requestOf(this.#schedule(name), settings), callerOwner: ownerIn(this.namespace) };
  }

  async #refuseIfLive(name: string, emptySetting: string): Promise<void> {
    const stored = await this.findSchedule(name);
    if (stored && hasLiveTiming(stored)) {
      throw invalid(emptySetting, `is empty, which would end the timing of ${name}: give a value, or \`byHand: true\``);
    }
  }

  async #warnAbout(name: string, settings: Settings, stored: api.Schedule): Promise<void> {
    const warnings = stored.status?.warnings.filter((warning) => warning.startsWith("this call runs nothing: ")) ?? [];
    if (settings.each?.items?.length === 0 && !stored.each) {
      warnings.push("`each` is empty, so the schedule runs without items; with `declare` it runs nothing");
    }
    const ofPayload = await payloadWarning(settings);
    if (ofPayload) warnings.push(ofPayload);
    for (const warning of warnings) this.#logger.warn(`${name}: ${warning}`);
  }

  async #ended(run: string, deadline: number, signal?: AbortSignal): Promise<RunInfo> {
    const hasEnded = ({ state }: api.Run) => !["DUE", "RUNNING", "UNSPECIFIED"].includes(state);
    const found = await poll(() => this.call("GetRun", { name: this.#run(run) }), hasEnded, deadline, signal);
    if (!found || !hasEnded(found)) throw new NotEnded(`${run} has not ended in time: it is ${found?.state ?? "out of reach"}`);
    return infoOf(found);
  }

  async #allEnded(first: RunInfo, names: string[], deadline: number, signal?: AbortSignal): Promise<RunInfo> {
    let shown: RunInfo | undefined;
    for (const name of names) {
      const ended = name === first.name ? first : await this.#ended(name, deadline, signal);
      if (!shown || shown.state === "SUCCEEDED") shown = ended;
    }
    return shown ?? first;
  }

  async #repaired(pages: api.RepairResponse[], deadline: number, signal?: AbortSignal): Promise<api.RepairProgress> {
    const ends: api.RepairProgress[] = [];
    for (const { plan, startTime } of pages) {
      const check = () => this.call("CheckRepair", { parent: `namespaces/${this.namespace}`, plan, startTime });
      const found = await poll(check, ({ isOver }) => isOver, deadline, signal);
      if (!found?.isOver) throw new NotEnded(`the repair has not ended in time: ${found?.summary ?? "it is out of reach"}`);
      ends.push(found);
    }
    return ends.reduce((sum, end) => ({
      isOver: true,
      succeededCount: sum.succeededCount + end.succeededCount,
      unsuccessfulCount: sum.unsuccessfulCount + end.unsuccessfulCount,
      openCount: sum.openCount + end.openCount,
      leftCount: sum.leftCount + end.leftCount,
      steps: [...sum.steps, ...end.steps],
      summary: `${sum.summary}\n${end.summary}`,
    }));
  }

  /** The names of the runs of all items that a trigger has made. */
  async #triggeredWith(run: RunInfo, deadline: number, signal?: AbortSignal): Promise<string[]> {
    if (run.itemRuns.length > 0) return [...run.itemRuns].sort();
    // Only the first run names the others, up to 2 MiB. All share the last part of their names.
    const id = run.name.slice(run.name.lastIndexOf("/"));
    const list = async () => {
      const names = new Set([run.name]);
      for await (const { name } of this.runs(run.name.replace(/@.*/, ""), { fromTime: run.nominalTime, pageSize: 1000 })) {
        if (name.endsWith(id)) names.add(name);
      }
      return [...names].sort();
    };
    const names = await poll(list, () => true, deadline, signal);
    if (!names) throw new NotEnded(`${run.name} has not ended in time: its other items are out of reach`);
    return names;
  }

  #schedule(text: string): string {
    return this.#named(text, /^([^/]+)$/, "$1", "NAME");
  }

  #run(text: string): string {
    return this.#named(text, /^([^/]+)\/(?:runs\/)?([^/]+)$/, "$1/runs/$2", "SCHEDULE/RUN");
  }

  /** Names can come from data, so none leads into another namespace. */
  #named(text: string, form: RegExp, resource: string, words: string): string {
    const prefix = `namespaces/${this.namespace}/schedules/`;
    const short = text.startsWith(prefix) ? text.slice(prefix.length) : text;
    if (!form.test(short)) throw invalid("name", `"${text}" is not a name in the namespace ${this.namespace}: write ${words}`);
    return prefix + short.replace(form, resource);
  }
}

function waitable(made: Promise<RunInfo>, ended: (run: RunInfo, limits: WaitOptions) => Promise<RunInfo>): Triggered {
  const wait = async (limits: WaitOptions = {}) => {
    const run = await made;
    return ended(run, limits).catch((cause: unknown) => {
      // Any other error would say that nothing was done, and the caller would trigger again.
      if (cause instanceof NotEnded) throw cause;
      throw new NotEnded(`${run.name} was triggered, and its result is not known: ${String(cause)}`, { cause });
    });
  };
  return Object.assign(made, { wait });
}

async function* runsIn(responses: AsyncIterable<api.WatchRunsResponse>): AsyncGenerator<RunInfo, void> {
  for await (const { runs } of responses) yield* runs.map(infoOf);
}

function scheduleOf(run: string): string {
  return run.slice(0, run.lastIndexOf("/runs/"));
}

/** Reads until an answer is final or the deadline has passed. Gives the last answer, or nothing during an outage. */
async function poll<T>(
  read: () => Promise<T>, isFinal: (answer: T) => boolean, deadline: number, signal?: AbortSignal,
): Promise<T | undefined> {
  for (let pause = LOOK_FIRST_MS; ; pause = Math.min(pause * 1.5, LOOK_MAX_MS)) {
    const found = await read().catch((error: unknown): undefined => {
      if (!(error instanceof Unreachable || error instanceof NoLeader)) throw error;
    });
    const left = deadline - performance.now();
    if ((found !== undefined && isFinal(found)) || left <= 0) return found;
    await sleep(Math.min(pause, left), undefined, { signal });
  }
}

function deadlineOf(limits: WaitOptions): number {
  refuseUnknown(limits, ["timeout", "signal"]);
  return performance.now() + (limits.timeout === undefined ? Infinity : millis(limits.timeout, "timeout"));
}

function infoOf({ outputTail, ...run }: api.Run): RunInfo {
  return { ...run, output: Buffer.from(outputTail).toString() };
}

function ifMissing(error: unknown): undefined {
  if (!(error instanceof NotFound)) throw error;
}
