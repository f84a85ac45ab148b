// The settings of `declare` and `ensure`, and the requests that they stand for.
//
// The mask of `ensure` has the target, all rules of the timing, and of the other fields those that the program names. So a
// rule that is deleted from the program ends, and a setting that people added by hand stays.
import { Type } from "protobufjs";
import { type Aliases, withoutAliases } from "./aliases.js";
import { contract, type Given, type Span } from "./codec.js";
import type * as api from "./contract.js";
import { invalid } from "./refusal.js";
import { inputOf, type Schema } from "./run.js";

/** A handler by its name, with the type of its payload. `Executor.handler` gives one back. */
export interface Handler<Payload = unknown> {
  readonly name: string;
  /** It exists only as a type. */
  readonly payload?: Payload;
  /** The client checks payloads with it. */
  readonly input?: Schema;
}

type Some<T> = T | readonly T[] | undefined;
/** Fields that no update changes. */
type Fixed = "name" | "uid" | "etag" | "generation" | "state" | "pause" | "createTime" | "updateTime" | "status";

/** Every field of a schedule, as schedules.proto has it, and short forms for the common ones. */
export interface ReminderSettings extends Given<Omit<api.Schedule, Fixed>>, Aliases {
  /** An IANA name such as `Europe/Berlin`. */
  tz?: string | undefined;
  /** Further attempts after a failed one. */
  retries?: number | undefined;
  /** Accepts one `at` that has passed. It runs at once. */
  allowPast?: boolean | undefined;
  /** Runs a corrected reminder once more if its run failed, timed out or was missed. */
  again?: boolean | undefined;
  /** Fields that take their defaults again, such as `policies.startDeadline`. */
  reset?: Some<string>;
}

/** All instants of all rules count. A schedule without a rule follows the first of `after`, or runs only when triggered. */
export interface Settings<Payload = unknown> extends ReminderSettings {
  cron?: Some<string>;
  every?: Some<Span>;
  at?: Some<Date>;
  /** It has no rule on purpose, and runs only when triggered. */
  byHand?: boolean | undefined;
  handler?: string | Handler<Payload> | undefined;
  /** The input of the handler: bytes as they are, anything else as JSON. */
  payload?: NoInfer<Payload> | undefined;
}

/** The settings that describe the schedule, without the options of the call. */
type Definition<Payload = unknown> = Omit<Settings<Payload>, "allowPast" | "again" | "reset">;

export interface DeclaredSettings<Payload = unknown> extends Definition<Payload> {
  /** Its previous name. `declare` renames that schedule, which keeps its runs and its coverage. */
  formerly?: string | undefined;
}

/** A schedule that is not stored yet. */
export interface NamedSchedule {
  readonly name: string;
  readonly settings: Settings & DeclaredSettings;
}

/** Describes a schedule for `declare` or `ensureAll`. With `declare` it needs a rule, `after` or `byHand`. */
export function schedule<Payload>(name: string, settings: DeclaredSettings<Payload>): NamedSchedule {
  return { name, settings };
}

/** Describes a reminder for `ensureAll`. The arguments are those of `remind`. */
export function reminder<Payload>(
  key: string, at: Date, handler: string | Handler<Payload>, payload?: NoInfer<Payload>, settings: ReminderSettings = {},
): NamedSchedule {
  return { name: key, settings: { completionAction: "DELETE", allowPast: true, ...settings, at, handler, payload } };
}

/** The rule of the other SDKs for a schedule that runs only by hand. */
const NEVER = { cron: { expression: "0 0 31 2 *", allowNever: true } };
const ALWAYS_NAMED = ["target", ...["include", "exclude", "timeZone", "startTime", "endTime"].map((name) => `timing.${name}`)];

const all = <T>(some: Some<T>) => (some === undefined ? [] : ([some].flat() as T[]));
const namesRule = (settings: Definition) => ["cron", "every", "at"].some((rule) => rule in settings);

export function bytesOf(payload: unknown): Uint8Array {
  if (payload instanceof Uint8Array) return payload;
  return Buffer.from(payload === undefined ? "" : JSON.stringify(payload, onlyJson));
}

/** Refuses the values that JSON.stringify drops, or turns into `{}` or `null`. It gets `value` after its `toJSON`. */
function onlyJson(this: Record<string, unknown>, key: string, value: unknown): unknown {
  const kind = Object.prototype.toString.call(value).slice("[object ".length, -1);
  const refuse = (what: string) => invalid("payload", `${what}${key && ` at \`${key}\``} cannot be stored as JSON: convert it`);
  if (typeof value === "number" && !Number.isFinite(value)) throw refuse(String(value));
  if (value === null && this[key] instanceof Date) throw refuse("an invalid Date");
  if (!["Object", "Array", "String", "Number", "Boolean", "Null", "Undefined"].includes(kind)) throw refuse(`the ${kind}`);
  return value;
}

/**
 * A warning if the handler cannot read the payload as it is stored: a Date, for example, arrives as a string. It is no
 * error, because the schema may depend on the time, and a later version of the handler may get the run.
 */
export async function payloadWarning({ handler, payload }: Settings): Promise<string | undefined> {
  if (typeof handler !== "object" || !handler.input) return undefined;
  try {
    await inputOf(handler.input, bytesOf(payload));
    return undefined;
  } catch (error) {
    const why = error instanceof Error ? error.message : String(error);
    return `the handler "${handler.name}" cannot read this payload from JSON, so its run will fail: ${why}`;
  }
}

/** The setting that leaves a schedule without a timing because it is empty. `after: []` ends a chain on purpose. */
export function emptyTiming(settings: Settings): string | undefined {
  const { byHand, after, timing = {} } = settings;
  if (byHand || namesRule(settings) || after?.length || timing.include?.length) return undefined;
  if ("include" in timing) return "timing.include";
  return "after" in settings && after === undefined ? "after" : undefined;
}

export function hasLiveTiming({ state, timing }: api.Schedule): boolean {
  const isByHand = timing?.include.length === 1 && timing.include[0]?.cron?.expression === NEVER.cron.expression;
  return state !== "COMPLETED" && !isByHand;
}

export function requestOf(name: string, settings: Settings): Given<api.UpdateScheduleRequest> {
  const { allowPast, again, reset, ...definition } = settings;
  const schedule = messageOf(definition);
  // A rule whose value is undefined is a mistake, such as an unset variable. The node refuses the empty timing.
  const hasNoTiming = !schedule.timing?.include?.length && !schedule.after?.length && !namesRule(settings);
  if (settings.byHand || hasNoTiming) schedule.timing = { ...schedule.timing, include: [NEVER] };
  const named = [...ALWAYS_NAMED, ...pathsOf(contract.lookupType("belfry.v1.Schedule"), schedule), ...all(reset)];
  // With both named, the node sees a change from one to the other, and says how to make it.
  if (schedule.each?.items?.length || schedule.each?.executors) named.push("each.items", "each.executors");
  const paths = [...new Set(named.map((path) => path.replace(/[A-Z]/g, (letter) => `_${letter.toLowerCase()}`)))];
  return { schedule: { ...schedule, name }, updateMask: { paths }, allowMissing: true, allowPast, again };
}

export function declaredOf({ name, settings }: NamedSchedule): Given<api.DeclaredSchedule> {
  const { formerly, allowPast, again, ...definition } = settings;
  if (allowPast || again) throw invalid(name, "a reminder has no owner: set it with `remind`");
  const schedule = messageOf(definition);
  // The node cannot tell these two from a downstream schedule without rules, and from a list that is empty on purpose.
  if (namesRule(settings) && !schedule.timing?.include?.length && !settings.byHand) {
    throw invalid(name, "its `cron`, `every` or `at` is empty: give a value, or `byHand: true`");
  }
  if (schedule.each && !schedule.each.items && !schedule.each.executors) {
    throw invalid(name, "`each.items` is undefined: give a list, which may be empty");
  }
  return { scheduleId: name, schedule, formerly, byHand: settings.byHand };
}

/** Writes out the short forms. */
function messageOf(settings: Definition): Given<api.Schedule> {
  const { cron, every, at, byHand, tz, handler, payload, retries, ...schedule } = withoutAliases(settings);
  const include = [
    ...(schedule.timing?.include ?? []),
    ...all(cron).map((expression) => ({ cron: { expression } })),
    ...all(every).map((span) => ({ interval: { every: span } })),
    ...all(at).map((atTime) => ({ atTime })),
  ];
  if (byHand && include.length > 0) throw invalid("byHand", "cannot be combined with a rule");
  schedule.timing = { ...schedule.timing, include, timeZone: tz ?? schedule.timing?.timeZone };
  if (handler !== undefined) {
    const target = { handler: typeof handler === "string" ? handler : handler.name, payload: bytesOf(payload) };
    schedule.target = { ...schedule.target, handler: target };
  } else if (payload !== undefined) {
    throw invalid("payload", "needs a `handler`");
  }
  if (retries !== undefined) {
    if (!Number.isInteger(retries) || retries < 0) throw invalid("retries", "must be an integer, 0 or more");
    schedule.policies = { ...schedule.policies, retry: { ...schedule.policies?.retry, maxAttempts: retries + 1 } };
  }
  return schedule;
}

/** The fields that are set, as exactly as a mask can name them. A duration is one value, and so is a choice. */
function pathsOf(type: Type, message: object): string[] {
  return Object.entries(message).flatMap(([name, value]: [string, unknown]) => {
    const field = type.fields[name];
    const inner = field && !field.repeated && !field.map ? field.resolvedType : null;
    const hasParts = inner instanceof Type && inner.fullName.startsWith(".belfry.") && inner.oneofsArray.length === 0;
    if (hasParts && typeof value === "object" && value) return pathsOf(inner, value).map((path) => `${name}.${path}`);
    return value === undefined ? [] : [name];
  });
}
