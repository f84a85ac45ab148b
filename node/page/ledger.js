// Rows of the ledger as a table, and the schedules that wait for their work.

import { h } from "./dom.js";
import { stateInList, timeInList } from "./listing.js";
import { TONES, icon, panel, scheduleLink } from "./parts.js";
import { length } from "./strip.js";
import { STATES, capital, link, plain, scheduleOf, short, span, why } from "./words.js";
import { brief } from "./zone.js";

/** @import { Child, Concern, Period, Run } from "./types" */

/** @type {Record<string, string>} */
const TRIGGERS = { MANUAL: "by hand", BACKFILL: "backfill or repair", RESUME: "resume", REPEAT: "repeat" };

/** The answer for each state of a period, if the run has not succeeded. @type {Record<Period["state"], [string, string]>} */
const ANSWERS = {
  SERVED: ["b.ok", "Done"],
  OWED: ["b.bad", "Still owed"],
  OPEN: ["b.wait", "Under way"],
  UNKNOWN: ["b.unknown", "Not known"],
  EXCUSED: ["b", "Excused"],
  BLURRED: ["b", "Possibly done"],
};

/** @param {(Run | Period)[]} rows */
export const ledgerTable = (rows) => h("table.listing.ledger", {},
  h("thead", {}, h("tr", {},
    ["Due", "Schedule", "State", "Details", "Is its work done?"].map((head) => h("th", {}, head)),
    h("th.length", {}, "Took"))),
  h("tbody", {}, rows.map((one) => ("name" in one ? runRow(one) : owedRow(one)))));

/**
 * @param {{ schedule: string, run?: string, time: string }} subject
 * @param {{ state: Child, details: Child, work: Child, took?: Child }} cells
 */
const row = ({ schedule, run, time }, { state, details, work, took }) =>
  h("tr", { "data-key": run ?? `${schedule} ${time}` },
    h("td.due", {}, run ? h("a", { href: link(run) }, timeInList(time)) : timeInList(time)),
    h("td.name", {}, scheduleLink(schedule)),
    h("td.status", {}, run ? h("a", { href: link(run), tabindex: -1 }, state) : state),
    h("td.result", {}, details),
    h("td.work", {}, work),
    h("td.length", {}, took));

/** @param {Run} run */
function runRow(run) {
  const tone = TONES[run.state];
  return row({ schedule: scheduleOf(run.name), run: run.name, time: run.nominal_time }, {
    state: stateInList(tone, capital(plain(run.state)), tone === "idle" ? "out" : tone),
    details: details(run),
    work: work(run),
    took: run.begin_time && !["DUE", "UNKNOWN"].includes(run.state) && span(length(run)),
  });
}

/** @param {Period} period */
const owedRow = ({ schedule = "", run, end_time: time, state, cause, text = "" }) => row({ schedule, run, time }, {
  state: stateInList("bad", capital(plain(cause ?? "OWED"))),
  details: text.replace(/^owed: /, ""),
  work: h(ANSWERS[state][0], {}, ANSWERS[state][1]),
});

/** @param {Run} run @returns {Child[]} */
function details(run) {
  const trigger = TRIGGERS[run.trigger ?? ""];
  const reason = why(run);
  const isQuote = run.begin_time && reason === run.message;
  return [reason && h(isQuote ? "samp" : "span", { dir: "auto" }, reason), reason && trigger && " · ", trigger];
}

/** The answer to "Is its work done?". @param {Run} run @returns {Child} */
function work({ name, state, period }) {
  if (state === "SUCCEEDED") return h("span.evident", {}, "Yes");
  if (state === "DUE" || state === "RUNNING" || period?.run === name) return h("span.evident", {}, "Not yet");
  if (!period) return [h("b", {}, "No"), ", but not owed"];
  const isRoutine = period.state === "SERVED" && !STATES[state].tone;
  const [tag, answer] = ANSWERS[period.state];
  return [isRoutine ? answer : h(tag, {}, answer), " ", doneBy(period)];
}

/** @param {Period} period @returns {Child} */
function doneBy({ run, run_time: time, actor, recorded, state, text }) {
  const by = recorded ? `by hand, says ${actor}` : actor ? `by a rerun for ${actor}` : "by another run";
  if (run) return h("a", { href: link(run), title: text }, by, time && ` at ${brief(time)}`);
  return state === "EXCUSED" && text?.replace(/^excused:? /, "");
}

/** @param {string} name - A schedule, an item, or a run of either. */
const withoutItem = (name) => scheduleOf(name).split("@")[0];

/** The downstream schedules that wait for the schedules of the rows. @param {(Run | Period)[]} rows @param {Concern[]} concerns */
export function heldUpPanel(rows, concerns) {
  const listed = new Set(rows.map((one) => withoutItem("name" in one ? one.name : one.schedule ?? "")));
  const isListed = (/** @type {string} */ name) => listed.has(withoutItem(name));
  const causes = concerns.filter(({ card, schedules }) => card?.held_up && schedules?.some(isListed));
  if (causes.length === 0) return undefined;
  return panel("Held up downstream", { kind: "held-up-list", aside: h("small", {}, "as of now") },
    h("ul.list", {}, causes.map(heldUpLine)));
}

/** @param {Concern} concern */
function heldUpLine({ card = {} }) {
  const { schedule, title, held_up: names = [], held_up_count: all = 0, held_up_partial: isPartial } = card;
  const more = all - names.length;
  return h("li", {},
    h("span", {}, h("span.soft", {}, "Waiting for "), schedule ? scheduleLink(schedule) : h("a.name", { href: "#/" }, title)),
    names.map((name) => h("a.chip", { href: link(name) }, icon("wait", "wait"), short(name))),
    more > 0 && h("span.soft", {}, `and ${isPartial ? "at least " : ""}${more} more`));
}
