// The recent runs of a schedule. A schedule with items has a row for each instant instead.

import { withQuery } from "./api.js";
import { h } from "./dom.js";
import { itemsInWords, workBadge } from "./overview.js";
import { stateBadge } from "./parts.js";
import { length } from "./strip.js";
import { count, link, millis, short, span, why } from "./words.js";
import { dateInWords, timeOfDay } from "./zone.js";

/** @import { Child, Overview_Work as Work, Run, Schedule } from "./types" */
/** @typedef {{ href: string, time: string, state: Child, note: string, took: number }} Row */

export const FAILURES = ["FAILED", "TIMED_OUT", "UNKNOWN"];
/** Runs that the table has. */
const LISTED = 5;
/** The width of the longest duration's bar, in points. */
const BAR = 64;

/** @param {Run[]} runs @returns {Row[]} */
export const rowsOfRuns = (runs) => runs.slice(0, LISTED).map((run) => ({
  href: link(run.name),
  time: run.nominal_time,
  state: stateBadge(run.state),
  note: [run.item, why(run) || (run.executor_name && `on ${run.executor_name}`)].filter(Boolean).join(": "),
  // The end of an UNKNOWN run is the end of its lease, and not of its work.
  took: run.state === "UNKNOWN" || run.resolution ? 0 : length(run),
}));

/** @param {Work[]} instants @returns {Row[]} */
export const rowsOfInstants = (instants) => instants.map((work) => ({
  href: withQuery(link(work.schedule ?? ""), { at: work.time }),
  time: work.time ?? "",
  state: workBadge(work),
  note: itemsInWords(work),
  took: millis(work.duration),
}));

/** @param {string} name @param {Schedule | undefined} schedule @param {Row[]} rows @param {Child} [bars] */
export function recentPanel(name, schedule, rows, bars) {
  const { succeeded_count: well = 0, unsuccessful_count: others = 0, items } = schedule?.status ?? {};
  const runsIn = (state = "") => withQuery("#/runs", { schedule: short(name), state });
  return h("section.card.panel.history", { "data-key": "history" },
    h("header", {}, h("h2", {}, "Recent runs"),
      well + others > 0 && h("small.wide", {}, `${count(well, "run")} succeeded, ${others.toLocaleString("en")} did not`),
      h("div.row.end", {},
        others > 0 && h("a.link", { href: runsIn(FAILURES.join().toLowerCase()) }, "All failures"),
        h("a.link", { href: runsIn() }, "All runs"))),
    bars,
    rows.length ? table(rows, Boolean(items)) : h("p.pad.soft", {}, well + others ? "No runs are kept." : "It has not run yet."));
}

/** @param {Row[]} rows @param {boolean} hasItems */
function table(rows, hasItems) {
  const longest = Math.max(...rows.map(({ took }) => took));
  const bar = (/** @type {number} */ took) => h("svg.took.wide", { width: BAR, height: 4, "aria-hidden": "true" },
    h("rect", { width: Math.max(4, (BAR * took) / longest), height: 4, rx: 2 }));
  return h("table", {},
    h("thead", {}, h("tr", {}, h("th", {}, "Due"), h("th", {}, "State"),
      h("th.wide", {}, hasItems ? "Items" : "Details"), h("th", {}, hasItems ? "Slowest" : "Took"))),
    h("tbody", {}, rows.map(({ href, time, state, note, took }) => h("tr", { "data-key": href },
      h("td", {}, h("a", { href }, dateInWords(time), h("span.soft", {}, `, ${timeOfDay(time)}`))),
      h("td", {}, state),
      h("td.soft.wide.details", { title: note }, h("bdi", {}, note)),
      h("td", {}, took > 0 && [bar(took), h("span.length", {}, span(took))])))));
}
