// Draws the plan of a repair. The node gives each entry its stage and its words.

import { counted, sightOf, total } from "./consequences.js";
import { h } from "./dom.js";
import { icon, scheduleName } from "./parts.js";
import { capital, count, link, short } from "./words.js";
import { dateInWords, inZone, timeOfDay, when } from "./zone.js";

/** @import { Sight } from "./consequences.js" */
/** @import { Child, Consequence, Consequences, RepairResponse, RepairResponse_Entry as Entry, Step } from "./types" */

/** Most rows of one stage. */
const ROWS_MAX = 50;
/** Most items that one row names. */
const ITEMS_MAX = 5;

/** The button of a row, if it has one. @typedef {(alike: Entry[]) => Child} RowButton */

/**
 * @param {RepairResponse[]} plans
 * @param {string} mode
 * @param {(alike: Entry[], names: string[]) => void} leaveOut
 * @returns {Sight}
 */
export function sightOfPlans(plans, mode, leaveOut) {
  const entries = plans.flatMap((plan) => plan.entries ?? []);
  const hasChoice = folded(entries.filter(hasOwnWork)).length > 1;
  /** @type {RowButton} */
  const button = (alike) => hasChoice && hasOwnWork(alike[0]) &&
    rowButton("Leave out", alike, () => leaveOut(alike, namesOf(alike, entries)));
  const told = plans.flatMap((plan) => plan.consequences ?? []);
  const staged = new Set(entries.filter((entry) => entry.stage).map((entry) => entry.schedule));
  const needsLine = (/** @type {Consequence} */ { kind, work = [] }) =>
    (kind !== "STARTS" && kind !== "RELEASES") || work.some((one) => !staged.has(one.schedule));
  const sight = sightOf(told, needsLine);
  const hasWork = plans.some((plan) => plan.has_work);
  const why = [...new Set(plans.map((plan) => plan.summary))].join(" ");
  return {
    ...sight,
    text: [
      !hasWork && h("p.note", {}, h("b", {}, plans.some((plan) => plan.unknown_runs) ? "The repair needs your answer. " : "Nothing to repair. "), why),
      sight.text,
      stages(entries, mode, button),
      leftOut("Left out or held", folded(entries.filter((entry) => !entry.stage)), button),
    ],
    summary: hasWork && (mode === "DONE" ? "Belfry will not run the recorded work." : summary(told)),
    // The forecast believes that the work was done, but a person can be wrong.
    isGrave: sight.isGrave || mode === "DONE",
    isBarred: !hasWork,
    kept: plans,
  };
}

/** False for a schedule whose waiting run is only released: it follows its input, whatever the plan says. @param {Entry} entry */
const hasOwnWork = (entry) => Boolean(entry.run_count || entry.period_count);

/** The names that leave a row out. A row with all planned items of a schedule needs one. @param {Entry[]} alike @param {Entry[]} entries */
export function namesOf(alike, entries) {
  const names = alike.map(({ schedule = "" }) => schedule);
  const [whole] = names[0].split("@");
  const isWhole = names.length > 1 && names.length === entries.filter(({ schedule }) => schedule?.startsWith(`${whole}@`)).length;
  return isWhole ? [whole] : names;
}

/** The rows that the reader has left out. @param {Entry[][]} rows @param {(alike: Entry[]) => void} takeBack */
export const excludedRows = (rows, takeBack) =>
  leftOut("Left out by you", rows, (alike) => rowButton("Take back", alike, () => takeBack(alike)), Infinity);

/** The second click of a double click may hit another row. @param {string} verb @param {Entry[]} alike @param {() => void} act */
function rowButton(verb, alike, act) {
  const onclick = (/** @type {MouseEvent} */ event) => event.detail <= 1 && act();
  const name = short(alike[0].schedule ?? "");
  return h("button.quiet", { type: "button", "aria-label": `${verb} ${name}${alike.length > 1 ? ` and ${alike.length - 1} more` : ""}`, onclick }, verb);
}

/** The label of the button that starts a plan. @param {Sight} sight @param {string} mode */
export function repairInWords(sight, mode) {
  if (mode === "DONE") return counted("Record as done", sight);
  return sight.tally ? `Repair with ${sight.tally}` : "Repair";
}

/** @param {Consequences[]} told */
function summary(told) {
  if (told.some((one) => one.incomplete)) return "The forecast is incomplete.";
  const released = total(told, "RELEASES");
  const redone = total(told, "REDOES");
  if (!released && !redone && !total(told, "STARTS")) return "Starts no further run.";
  const starts = `Starts ${count(total(told, "STARTS") + redone, "run")}${released ? ` and releases ${released}` : ""}.`;
  return redone ? `${starts} ${count(redone, "redoes", "redo")} work.` : starts;
}

/** @param {Entry[]} entries @param {string} mode @param {RowButton} button */
function stages(entries, mode, button) {
  const numbers = [...new Set(entries.flatMap((entry) => entry.stage ?? []))].sort((one, other) => one - other);
  const heading = (/** @type {number} */ index) => {
    if (mode === "DONE") return "Recorded as done";
    if (index === 0) return "Runs first";
    if (index === 1) return ["Runs next ", h("small", {}, "as each input succeeds")];
    return index === numbers.length - 1 ? "Runs last" : "Runs after that";
  };
  return numbers.length > 0 && h("ol.stages", {}, numbers.map((number, index) =>
    h("li", {}, h("h3", {}, heading(index)), table(folded(entries.filter((entry) => entry.stage === number)), button))));
}

/** @param {string} title @param {Entry[][]} rows @param {RowButton} button @param {number} [most] */
const leftOut = (title, rows, button, most) => rows.length > 0 &&
  h("section.left-out", {}, icon("out", "idle"), h("h3", {}, title), table(rows, button, most));

/** @param {Entry[][]} rows @param {RowButton} button */
const table = (rows, button, most = ROWS_MAX) =>
  h("ul.plan", {}, rows.slice(0, most).map((alike) => row(alike, button(alike))),
    rows.length > most && h("li.soft", {}, `and ${rows.length - most} more`));

/** Puts the items of a schedule into one row if their plans are equal. @param {Entry[]} entries @returns {Entry[][]} */
export function folded(entries) {
  /** @type {Map<string, Entry[]>} */
  const rows = new Map();
  for (const entry of entries) {
    const key = JSON.stringify({ ...entry, schedule: entry.schedule?.replace(/@.*/, "@") });
    const alike = rows.get(key) ?? [];
    alike.push(entry);
    rows.set(key, alike);
  }
  return [...rows.values()];
}

/** @param {Entry[]} alike @param {Child} button */
function row(alike, button) {
  const [{ schedule = "", first_time: first, last_time: last = "", text = "", steps = [] }] = alike;
  const isMany = alike.length > 1;
  return h("li", { "data-key": schedule },
    h("b", {}, scheduleName(isMany ? schedule.split("@")[0] : schedule)),
    h("span.soft", {}, first && times(first, last)),
    h("span", {}, isMany ? `${count(alike.length, "item")}, each: ${inZone(text)}` : capital(inZone(text))),
    isMany && h("small", {}, itemNames(alike)),
    // The dialog asks for verdicts itself.
    steps.filter(({ action }) => action !== "SETTLE").map(advice),
    button);
}

/** @param {string} first @param {string} last */
export function times(first, last) {
  if (first === last) return when(first);
  return `${when(first)} to ${dateInWords(first) === dateInWords(last) ? timeOfDay(last) : when(last)}`;
}

/** @param {Entry[]} items */
function itemNames(items) {
  const named = items.slice(0, ITEMS_MAX).map(({ schedule = "" }) => schedule.split("@")[1]).join(", ");
  return items.length > ITEMS_MAX ? `${named} and ${items.length - ITEMS_MAX} more` : named;
}

/** @param {Step} step */
function advice({ subject, text, command }) {
  if (subject) return h("small", {}, h("a.link", { href: link(subject) }, text));
  return h("small", {}, text, command && [": ", h("code", {}, command)]);
}
