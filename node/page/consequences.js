// The node's forecast of a change: asking for it, drawing it, and counting it on the button.
//
// - ACT-4: only a red button does work twice, drops work, or passes a pause or a freeze. The node tells the consequences.
//   If they are not known the button is red, but it works: a pause must not depend on a forecast.

import { DRY_RUN, change, errorInWords } from "./api.js";
import { h } from "./dom.js";
import { icon } from "./parts.js";
import { count } from "./words.js";
import { inZone } from "./zone.js";

/** @import { Child, Consequence, Consequences } from "./types" */

/**
 * The node's answer to the question what a change will do.
 *
 * @typedef {object} Sight
 * @property {Child[]} text
 * @property {string} [tally] - The counts for the button.
 * @property {Child} [summary] - A line beside the button.
 * @property {boolean} [isGrave]
 * @property {boolean} [isBarred]
 * @property {any} [kept] - Passed on to `send`.
 */

/** Most calls whose consequences one dialog asks for. */
export const FORESEEN_MAX = 20;
/** Most sentences in a list of consequences. */
const LINES_MAX = 12;

/** The icon and the tone of each kind. @type {Record<string, [string, string]>} */
const LOOKS = {
  STARTS: ["run", "run"],
  RELEASES: ["run", "run"],
  REDOES: ["bad", "bad"],
  SKIPS: ["bad", "bad"],
  EXCUSES: ["bad", "bad"],
  OWES: ["wait", "wait"],
  MAKES_STALE: ["wait", "wait"],
  WAITS: ["wait", "wait"],
};

/** @param {string} why @returns {Consequences} */
export const unforeseen = (why) => ({ notes: [why], needs_confirmation: true, incomplete: true });

/** The consequences in the answer to a dry run. @param {any} answer @returns {Consequences} */
export const toldIn = (answer) => answer.consequences ?? answer.status.consequences;

/** Asks for the consequences of calls. @param {...[path: string, body: object]} calls @returns {Promise<Sight>} */
export async function foresee(...calls) {
  try {
    const asked = calls.slice(0, FORESEEN_MAX).map(([path, body]) => change("POST", `v1/${path}`, { ...body, ...DRY_RUN }));
    const all = (await Promise.all(asked)).map(toldIn);
    if (calls.length > FORESEEN_MAX) all.unshift(unforeseen(`This forecast covers only the first ${FORESEEN_MAX} schedules.`));
    const sight = sightOf(all);
    return sight.text.length ? sight : { ...sight, text: [h("p.soft", {}, "No run starts or ends because of this.")] };
  } catch (error) {
    return { text: [h("p.wrong", {}, errorInWords(error))], isGrave: true };
  }
}

/**
 * Draws the consequences of some calls.
 *
 * @param {(Consequences | undefined)[]} all
 * @param {(effect: Consequence) => boolean} [needsLine] - False for an effect that the caller shows itself.
 * @returns {Sight}
 */
export function sightOf(all, needsLine = () => true) {
  const known = all.flatMap((one) => one ?? []);
  const grave = known.filter((one) => one.needs_confirmation);
  // A list that is cut must keep the reasons for a red button.
  const sorted = [...grave, ...known.filter((one) => !one.needs_confirmation)];
  const lines = sorted.flatMap(({ effects = [], notes = [] }) => [...effects.filter(needsLine), ...notes]);
  return { text: list([...new Set(lines)]), tally: tally(known), isGrave: grave.length > 0 };
}

/** @param {(Consequence | string)[]} lines - Effects and notes. @returns {Child[]} */
function list(lines) {
  if (!lines.length) return [];
  return [h("ul.effects", { "aria-label": "Consequences" },
    lines.slice(0, LINES_MAX).map((line) => (typeof line === "string" ? noteLine(line) : effectLine(line))),
    lines.length > LINES_MAX && noteLine(`and ${lines.length - LINES_MAX} more`))];
}

/** @param {Consequence} effect */
function effectLine({ kind, text = "" }) {
  const [shape, tone] = LOOKS[kind ?? ""] ?? ["out", "idle"];
  const [what, names] = inZone(text).split(/: (.*)/);
  return h(`li.${tone}`, {}, icon(shape, tone), h("p", {}, h("b", {}, what), h("span.soft", {}, names)));
}

/** A note has its commands between backticks. They keep their times in UTC. @param {string} note */
const noteLine = (note) =>
  h("li", {}, h("p", {}, note.split("`").map((part, index) => (index % 2 ? h("code", {}, part) : inZone(part)))));

/** The number of runs or periods of some kinds. @param {Consequences[]} all @param {...string} kinds */
export function total(all, ...kinds) {
  const effects = all.flatMap((one) => one.effects ?? []).filter(({ kind }) => kind && kinds.includes(kind));
  return effects.reduce((sum, effect) => sum + (effect.count ?? 0), 0);
}

/** @param {Consequences[]} all @returns {string} As in `500 runs, 497 redone`. Empty if no work differs. */
export function tally(all) {
  const runs = total(all, "STARTS", "REDOES", "RELEASES");
  const redone = total(all, "REDOES");
  const dropped = total(all, "EXCUSES");
  const cancelled = total(all, "SKIPS");
  const waiting = total(all, "WAITS");
  const parts = [];
  // "Dismiss: 2 runs" would read as if those were dropped.
  if (runs > 0 && runs === total(all, "RELEASES")) parts.push(`${count(runs, "run")} released`);
  else if (runs > redone) parts.push(`${count(runs, "run")}${dropped || cancelled ? " started" : ""}`);
  if (redone) parts.push(`${runs > redone ? redone.toLocaleString("en") : count(redone, "run")} redone`);
  // A skipped run and its dropped period are one piece of work.
  if (dropped) parts.push(`${count(dropped, "period")} dropped`);
  if (cancelled > dropped) parts.push(`${count(cancelled, "run")} cancelled`);
  if (waiting && !parts.length) parts.push(`${count(waiting, "run")} waiting`);
  if (parts.length && all.some((one) => one.incomplete)) return `at least ${parts.join(", ")}`;
  return parts.join(", ");
}

/** The label of a button. @param {string} verb @param {Sight} sight */
export const counted = (verb, sight) => (sight.tally ? `${verb}: ${sight.tally}` : verb);
