// The node's next steps: as buttons where the page can do them, and else as sentences with their commands.

import { isAdmin, may } from "./api.js";
import { about, deferred } from "./dialogs.js";
import { h } from "./dom.js";
import { link, scheduleOf, short } from "./words.js";
import { casual } from "./zone.js";

/** @import { Step } from "./types" */

const backfill = deferred(async () => (await import("./backfills.js")).backfill);
const stateOwes = deferred(async () => (await import("./changes.js")).stateOwes);
const testChannel = deferred(async () => (await import("./channels.js")).testChannel);
const resume = deferred(async () => (await import("./pauses.js")).resume);
const aboutPool = deferred(async () => (await import("./pools.js")).aboutPool);
const limitPool = deferred(async () => (await import("./pools.js")).limitPool);
const resumePool = deferred(async () => (await import("./pools.js")).resumePool);
const repairOne = deferred(async () => (await import("./repair.js")).repairOne);
const cancel = deferred(async () => (await import("./run-dialogs.js")).cancel);
const dismiss = deferred(async () => (await import("./run-dialogs.js")).dismiss);
const makeUp = deferred(async () => (await import("./run-dialogs.js")).makeUp);
const repeat = deferred(async () => (await import("./run-dialogs.js")).repeat);
const resolve = deferred(async () => (await import("./run-dialogs.js")).resolve);
const trigger = deferred(async () => (await import("./run-dialogs.js")).trigger);

/** The label and the dialog of each action. @type {Record<string, (step: Required<Step>, isAlone?: boolean) => [string, () => void]>} */
const ACTIONS = {
  REPAIR: (step) => ["Repair…", () => repairOne(step)],
  REPAIR_STALE: (step) => ["Repair stale work…", () => repairOne(step)],
  RECORD_DONE: (step) => ["Record as done…", () => repairOne(step)],
  REPEAT_RUN: ({ subject, time }) => [`Run ${casual(time)} again…`, () => about(subject, repeat)],
  MAKE_UP: ({ subject, time }) => [`Run ${casual(time)} again…`, () => about(subject, (schedule) => makeUp(schedule, time))],
  DISMISS: ({ subject, first_time: first, time }) => ["Dismiss…", () => dismiss(subject, first, time)],
  SETTLE: ({ subject, time }, isAlone) => [isAlone ? "Settle the run…" : `Settle the ${casual(time)} run…`, () => about(subject, resolve)],
  CANCEL_RUN: ({ subject, time }) => [`Cancel the ${casual(time)} run…`, () => about(subject, cancel)],
  RESUME: ({ subject }) => ["Resume…", () => about(subject, (schedule) => resume([schedule]))],
  TRIGGER: ({ subject }) => ["Run now…", () => about(subject, trigger)],
  OWE_EACH: ({ subject }) => ["Every run matters…", () => stateOwes(subject, "OWES_EACH")],
  OWE_LATEST: ({ subject }) => ["The newest is enough…", () => stateOwes(subject, "OWES_LATEST")],
  RESUME_POOL: ({ subject }) => [`Resume pool ${subject}…`, () => aboutPool(subject, resumePool)],
};

/** @param {Step[]} steps @param {boolean} [isApart] - They stand beside no name. */
export const buttons = (steps, isApart) =>
  steps.some(isButton) && h("div.row.remedies", {}, steps.filter(isButton).map((step) => button(step, { isApart })));

/** @param {Step} step @param {{ look?: "primary" | "quiet", isApart?: boolean, isAlone?: boolean }} options */
export function button(step, { look, isApart, isAlone }) {
  const { action = "", subject = "", text } = step;
  const classes = look ? `.${look}` : "";
  if (action === "INSPECT") {
    return h(`a.button${classes}`, { href: link(subject), title: text }, h("span", {}, look ? target(step) : text));
  }
  const [label, onclick] = ACTIONS[action](/** @type {Required<Step>} */ (step), isAlone);
  const name = `${action === "CANCEL_RUN" ? "of " : ""}${short(scheduleOf(subject))}`;
  const needsName = isApart && ["REPAIR", "DISMISS", "RESUME", "CANCEL_RUN"].includes(action);
  const words = needsName ? label.replace("…", ` ${name}…`) : label;
  return h(`button${classes}`, { onclick, title: text }, h("span", {}, words));
}

/** @param {Step} step */
export function sentence(step) {
  if (!step.text) return null;
  const [label, onclick] = forCommand(step) ?? [];
  const means = label ? h("button", { onclick }, h("span", {}, label)) : h("code", {}, step.command);
  return h("p.remedy", {}, step.text, step.command ? [": ", means] : ".");
}

/** True for a step that the page of `here` has already. @param {Step} step @param {string} here */
export const isAtHand = ({ action, subject }, here) =>
  subject === here && (action === "INSPECT" || here !== scheduleOf(here));

/** True for a step that no reader gets as a button. @param {Step} step */
export const isAdvice = ({ action }) => !action || (action !== "INSPECT" && !(action in ACTIONS));

/** True for a step that the page can do, and the reader may. @param {Step} step */
export function isButton(step) {
  if (isAdvice(step)) return false;
  if (step.action === "INSPECT") return true;
  return step.action === "RESUME_POOL" ? isAdmin() : may(step.action?.startsWith("OWE_") ? "EDIT" : "RUN", step.subject);
}

/** A short label for the page that a step opens. @param {Step} step */
function target({ subject = "", command = "" }) {
  if (subject === scheduleOf(subject)) return "See its runs";
  return command.startsWith("belfry why") ? "See why" : "See the run";
}

/** The label and the dialog for advice that has a command and no action, if the reader may do it. @param {Step} step @returns {[string, () => void] | undefined} */
function forCommand({ action, command = "" }) {
  const [, namespace, id, from, to, scope] = /^belfry backfill create ([\w.-]+)\/([\w.@-]+) --from (\d\S+) --to (\d\S+)(?: --(failed|reprocess)| --downstream)? --reason/.exec(command) ?? [];
  const name = `namespaces/${namespace}/schedules/${id}`;
  if (!action && id && may("RUN", name)) return [`Backfill ${id} from ${casual(from)}…`, () => about(name, (schedule) => backfill(schedule, from, to, scope))];
  const channel = /^belfry channel test [\w.-]+\/[\w.-]+$/.test(command) && `namespaces/${command.split(" ")[3].replace("/", "/channels/")}`;
  if (channel && may("EDIT", channel)) return ["Test the channel…", () => testChannel(channel)];
  const [, repair] = /^belfry repairs follow ([\w.-]+\/[\w.-]+)$/.exec(command) ?? [];
  if (repair) return ["See the repair", () => { location.hash = link(`namespaces/${repair.replace("/", "/repairs/")}`); }];
  const [, pool] = /^belfry pool set ([\w.-]+) --slots/.exec(command) ?? [];
  return pool && isAdmin() ? [`Set the slots of ${pool}…`, () => aboutPool(pool, limitPool)] : undefined;
}
