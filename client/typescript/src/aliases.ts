// Flat names for nested settings. They are spelt as in Python and on the command line, in camel case.
import type { Span } from "./codec.js";
import { invalid } from "./refusal.js";

interface Values {
  /** The treatment of an instant that comes while a run is running. */
  overlap: "hold-one" | "skip" | "buffer-all" | "allow" | "cancel-running";
  overlapLimit: number;
  /** The treatment of instants that the cluster missed. */
  misfire: "coalesce" | "skip" | "fire-all";
  misfireLimit: number;
  misfireWindow: Span;
  /** The treatment of an attempt whose result is unknown. */
  onUnknown: "hold" | "retry" | "pause" | "fail";
  window: "since-instant" | "since-success";
  attemptTimeout: Span;
  startDeadline: Span;
  lease: Span;
  cancelGrace: Span;
  pauseAfterFailures: number;
  retryBackoff: Span;
  retryMaxBackoff: Span;
  /** The owed periods that need attention: only the latest one, or each until it is done or dismissed. */
  owes: "latest" | "each";
  startGrace: Span;
  successWithin: Span;
  warnAfter: Span;
  doneWithin: Span;
  start: Date;
  end: Date;
  onHoliday: "skip" | "next" | "previous";
}

export type Aliases = { [Name in keyof Values]?: Values[Name] | undefined };

const PATHS: Record<keyof Values, string> = {
  overlap: "policies.overlapPolicy",
  overlapLimit: "policies.overlapLimit",
  misfire: "policies.misfirePolicy",
  misfireLimit: "policies.misfireLimit",
  misfireWindow: "policies.misfireWindow",
  onUnknown: "policies.unknownOutcomePolicy",
  window: "policies.windowPolicy",
  attemptTimeout: "policies.attemptTimeout",
  startDeadline: "policies.startDeadline",
  lease: "policies.leaseDuration",
  cancelGrace: "policies.cancelGrace",
  pauseAfterFailures: "policies.pauseAfterFailures",
  retryBackoff: "policies.retry.initialBackoff",
  retryMaxBackoff: "policies.retry.maxBackoff",
  owes: "liveness.owes",
  startGrace: "liveness.startGrace",
  successWithin: "liveness.successWithin",
  warnAfter: "liveness.warnAfter",
  doneWithin: "liveness.doneWithin",
  start: "timing.startTime",
  end: "timing.endTime",
  onHoliday: "timing.onHoliday",
};
const ENUMS = ["overlap", "misfire", "onUnknown", "window", "owes", "onHoliday"];

/** Moves the value of each alias to its field. */
export function withoutAliases<Settings extends Aliases>(settings: Settings): Omit<Settings, keyof Aliases> {
  let moved: object = Object.fromEntries(Object.entries(settings).filter(([name]) => !Object.hasOwn(PATHS, name)));
  for (const [alias, path] of Object.entries(PATHS)) {
    let value: unknown = settings[alias as keyof Aliases];
    if (value === undefined) continue;
    if (valueAt(moved, path) !== undefined) throw invalid(alias, `cannot be combined with \`${path}\``);
    if (ENUMS.includes(alias) && typeof value === "string") value = value.toUpperCase().replaceAll("-", "_");
    moved = withValue(moved, path, value);
  }
  return moved as Omit<Settings, keyof Aliases>;
}

export function valueAt(message: unknown, path: string): unknown {
  return path.split(".").reduce((inner, name) => (inner as Record<string, unknown> | undefined)?.[name], message);
}

/** A copy of a message with one field replaced. */
export function withValue<Message extends object>(message: Message, path: string, value: unknown): Message {
  const [name = "", ...rest] = path.split(".");
  if (rest.length === 0) return { ...message, [name]: value };
  return { ...message, [name]: withValue(valueAt(message, name) ?? {}, rest.join("."), value) };
}
