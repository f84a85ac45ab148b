// The node's judgement as cards: each cause with its schedules, and its steps as buttons. The node has the words.

import { isAdmin, may } from "./api.js";
import { backfill } from "./backfills.js";
import { testChannel } from "./channels.js";
import { about } from "./dialogs.js";
import { h } from "./dom.js";
import { resume } from "./pauses.js";
import { aboutPool, limitPool, resumePool } from "./pools.js";
import { repairOne } from "./repair.js";
import { cancel, dismiss, makeUp, repeat, resolve, trigger } from "./run-dialogs.js";
import { strip } from "./strip.js";
import { count, lasting, link, scheduleOf, short } from "./words.js";
import { brief, retimed } from "./zone.js";

/** @import { Child, Concern, Schedule, Step } from "./types" */

/**
 * The card of a cause.
 *
 * @param {Concern} concern
 * @param {Map<string, Schedule>} [known] - Schedules with their newest runs.
 * @param {string} [here] - The schedule or run whose page this is. It gets no link, and a run no buttons.
 */
export function card(concern, known, here = "") {
  const { cause, subject = "", since, can_wait: canWait, schedules = [], schedule_count: many = 0 } = concern;
  const text = retimed(concern.text ?? "");
  // A leader of an older release sends no steps.
  const steps = (concern.steps ?? [{ text: concern.remedy }]).filter((step) => !isAtHand(step, here));
  const own = (/** @type {string} */ name) => steps.filter((step) => isButton(step) && scheduleOf(step.subject ?? "") === name);
  const others = steps.filter((step) => !schedules.some((name) => own(name).includes(step)));
  const isOther = (/** @type {string} */ name) => name !== scheduleOf(here);
  // A sentence about one schedule begins with its name.
  const [first] = schedules;
  const isNamed = schedules.length === 1 && text.startsWith(`${short(first)} `);
  return h(`article.concern.${canWait ? "idle" : cause === "UNKNOWN_OUTCOME" ? "unknown" : "bad"}`, { "data-key": `${cause} ${subject} ${first}`, "data-cause": cause },
    h("h2", {},
      h("span", {}, isNamed && isOther(first) ? [h("a", { href: link(first) }, short(first)), text.slice(short(first).length)] : text),
      since && h("time.soft", { datetime: since, "data-lasting": true }, lasting(since))),
    schedules.map((name) => h("div.affected", { "data-key": name },
      !isNamed && isOther(name) && h("a.name", { href: link(name) }, short(name)),
      known && strip(known.get(name)?.status?.recent),
      buttons(own(name)))),
    many > schedules.length && h("p.soft", {}, `and ${count(many - schedules.length, "more schedule")}`),
    advice(others));
}

/** Steps as buttons where the page can do them, and else as sentences with their commands. @param {Step[]} steps @returns {Child[]} */
export const advice = (steps) => [
  steps.filter((step) => step.text && !isButton(step)).map((step) => {
    const [label, onclick] = forCommand(step) ?? [];
    return h("p.remedy", {}, step.text, step.command && [": ", label ? h("button", { onclick }, label) : h("code", {}, step.command)]);
  }),
  buttons(steps.filter(isButton), true),
];

/** True for a step that the page of `here` has already. @param {Step} step @param {string} here */
export const isAtHand = ({ action, subject }, here) => subject === here && (action === "INSPECT" || here !== scheduleOf(here));

/** The label and the dialog of each action. @type {Record<string, (step: Required<Step>) => [string, () => void]>} */
const ACTIONS = {
  REPAIR: (step) => ["Repair…", () => repairOne(step)],
  REPAIR_STALE: (step) => ["Repair stale work…", () => repairOne(step)],
  REPEAT_RUN: ({ subject, time }) => [`Run ${brief(time)} again…`, () => about(subject, repeat)],
  MAKE_UP: ({ subject, time }) => [`Run ${brief(time)} again…`, () => about(subject, (schedule) => makeUp(schedule, time))],
  DISMISS: ({ subject, first_time: first, time }) => ["Dismiss…", () => dismiss(subject, first, time)],
  SETTLE: ({ subject, time }) => [`Settle ${brief(time)}…`, () => about(subject, resolve)],
  CANCEL_RUN: ({ subject, time }) => [`End ${brief(time)}…`, () => about(subject, cancel)],
  RESUME: ({ subject }) => ["Resume…", () => about(subject, (schedule) => resume([schedule]))],
  TRIGGER: ({ subject }) => ["Run now…", () => about(subject, trigger)],
  RESUME_POOL: ({ subject }) => [`Resume pool ${subject}…`, () => aboutPool(subject, resumePool)],
};

/** The label and the dialog for advice that has a command and no action, if the reader may do it. @param {Step} step @returns {[string, () => void] | undefined} */
function forCommand({ action, command = "" }) {
  const [, namespace, id, from, to, scope] = /^belfry backfill create ([\w.-]+)\/([\w.@-]+) --from (\S+) --to (\S+)(?: --(failed|reprocess))? --reason/.exec(command) ?? [];
  const name = `namespaces/${namespace}/schedules/${id}`;
  if (!action && id && may("RUN", name)) return [`Backfill ${id} from ${brief(from)}…`, () => about(name, (schedule) => backfill(schedule, from, to, scope))];
  const channel = /^belfry channel test [\w.-]+\/[\w.-]+$/.test(command) && `namespaces/${command.split(" ")[3].replace("/", "/channels/")}`;
  if (channel && may("EDIT", channel)) return ["Test the channel…", () => testChannel(channel)];
  const [, pool] = /^belfry pool set ([\w.-]+) --slots/.exec(command) ?? [];
  return pool && isAdmin() ? [`Set the slots of ${pool}…`, () => aboutPool(pool, limitPool)] : undefined;
}

/** A reader who may not do a step reads it as a sentence. @param {Step} step */
const isButton = ({ action, subject }) =>
  action === "INSPECT" || (action !== undefined && action in ACTIONS && (action === "RESUME_POOL" ? isAdmin() : may("RUN", subject)));

/** @param {Step[]} steps @param {boolean} [isApart] - They stand beside no name, and may be about an upstream schedule. */
export const buttons = (steps, isApart) => steps.some(isButton) && h("div.do", {}, steps.filter(isButton).map((step) => {
  const { action = "", subject = "", text } = step;
  if (action === "INSPECT") return h("a.button", { href: link(subject) }, text);
  const [label, onclick] = ACTIONS[action](/** @type {Required<Step>} */ (step));
  const needsName = isApart && (action === "REPAIR" || action === "DISMISS");
  return h("button", { onclick, title: text }, needsName ? label.replace("…", ` ${short(subject)}…`) : label);
}));

/** Says what an answer could not judge. @param {{ unjudged?: string[], is_stale?: boolean }} answer */
export const doubts = ({ unjudged = [], is_stale: isStale }) => (isStale || unjudged.length > 0) &&
  h("p.notice.wait", {}, isStale && h("b", {}, "The leader did not answer, so this is one node's view. "), unjudged.join(" "));
