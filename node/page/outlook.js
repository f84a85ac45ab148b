// The panels beside the cards of Now: the next deadline, the last hours, and the next fires.

import { withQuery } from "./api.js";
import { place } from "./chart.js";
import { h } from "./dom.js";
import { panel, scheduleLink } from "./parts.js";
import { OUTCOMES, cell } from "./timeline.js";
import { capital, coming, count, link, millis, now, short, span } from "./words.js";
import { MINUTE, casual, dateInWords, nextMinute, roundedEnd, timeOfDay, timingWithZone } from "./zone.js";

/** @import { Lane, NextDeadline, NextDeadline_Stage as Stage, Schedule, ScheduleTime, Timeline } from "./types" */

/** The least width of all stages together, as a part of the line, so that short ones show. */
const STAGES_MIN = 0.12;

/** @param {NextDeadline} deadline */
export function deadlinePanel(deadline) {
  const { schedule = "", due_time: due = "", stages = [] } = deadline;
  const aside = h("a.link.end", { href: link(schedule) }, short(schedule));
  return panel("Next deadline", { kind: "next-deadline", aside }, h("div.pad", {},
    h("p", {}, h("span.figure", {}, timeOfDay(due)), " ",
      h("span.soft", {}, !isToday(due) && `${dateInWords(due)}, `,
        h("time", { datetime: due, "data-coming": true }, coming(due)))),
    stages.length > 0 && way(stages, Date.parse(due)),
    expectation(deadline)));
}

/** The expected work on a line that ends at the deadline, or beyond it. @param {Stage[]} stages @param {number} due */
function way(stages, due) {
  const times = stages.map(({ start_time: start = "", end_time: end = "" }) => [Date.parse(start), Date.parse(end)]);
  const from = Math.min(times[0][0], due - 1);
  const scale = { from, to: Math.max(due, times[times.length - 1][1]), step: 0 };
  const least = (STAGES_MIN * (scale.to - from)) / times.length;
  const bars = times.map(([start, end], index) => {
    const left = Math.min(Math.max(start, from + index * least), scale.to - least);
    const width = place(scale, from + Math.max(least, end - left) - least / 5);
    return h("rect", { x: place(scale, left), width, y: 4, height: 10, rx: 3 });
  });
  const names = [...new Set(stages.map(ownName))];
  const shown = names.length > 4 ? [names[0], `${names.length - 2} more`, names.at(-1)] : names;
  return h("div", {},
    h("small", {}, shown.join(" → ")),
    h("svg", { "aria-hidden": "true" },
      h("line", { x2: "100%", y1: 9, y2: 9 }), bars,
      h("line.limit", { x1: place(scale, due), x2: place(scale, due), y2: 18 })),
    ends(from - now() < MINUTE ? "now" : timeOfDay(from), timeOfDay(scale.to > due ? nextMinute(scale.to) : due)));
}

/** @param {NextDeadline} deadline */
function expectation({ due_time: due = "", expected_end_time: end, blockers = [] }) {
  const others = blockers.length > 1 ? ` and ${blockers.length - 1} more` : "";
  const blocked = blockers.length > 0 && `${ownName(blockers[0])}${others}`;
  if (!end && blocked) return note("wait", "No expected end", `It is held up by ${blocked}.`);
  if (!end) return note("idle", "No expected end yet", "Too few runs have succeeded to tell.");

  const spare = Date.parse(due) - Date.parse(end);
  const rounded = roundedEnd(end, due);
  const title = `Expected end ${casual(rounded)}`;
  const condition = blocked && `if ${blocked} can run now`;
  if (spare < 0) return note("bad", title, `${span(spare)} late${condition ? `, even ${condition}` : ""}`);
  return condition ? note("wait", title, condition) : note("ok", title, `${span(spare)} to spare`);
}

/** One lane for each namespace. The page Runs has the whole timeline. @param {Timeline} timeline */
export function lastHours({ from_time: start, to_time: end, step, lanes = [], further_count: further, summary }) {
  const scale = { from: Date.parse(start), to: Date.parse(end), step: millis(step) };
  const x = (/** @type {number} */ index) => place(scale, scale.from + index * scale.step);
  const lane = (/** @type {Lane} */ { name = "", cells = [], text }) =>
    h("a", { href: withQuery("#/runs", { schedule: `${short(name)}/-`, from: start, to: end }), title: text },
      h("span", {}, short(name)),
      h("svg", { "aria-hidden": "true" }, cells.map(({ index = 0, outcome }) => cell(outcome, x(index), x(0.72), 0))));
  const namespaces = lanes.filter(({ name, cells }) => name && cells && !name.includes("/schedules/"));
  const outcomes = new Set(namespaces.flatMap(({ cells = [] }) => cells.map(({ outcome }) => String(outcome))));
  return [
    namespaces.length > 0 && [
      h("div.namespaces", {},
        namespaces.map(lane), ends(timeOfDay(start), timeOfDay((scale.from + scale.to) / 2), "now")),
      h("p.legend", {}, Object.keys(OUTCOMES).filter((outcome) => outcomes.has(outcome)).map(legendEntry)),
    ],
    h("small", {}, summary, further && ` Not drawn: ${count(further, "namespace")}.`),
  ];
}

/** @param {ScheduleTime[]} upcoming @param {Schedule[]} [known] - Those whose timings have loaded. */
export function upNextPanel(upcoming, known = []) {
  const row = (/** @type {ScheduleTime} */ { schedule = "", time = "" }) => {
    const found = known.find(({ name }) => name === schedule);
    const timing = found && timingWithZone(found);
    return h("li", { "data-key": schedule },
      h("span.soft", {}, timeOfDay(time)), scheduleLink(schedule),
      h("small", {}, !isToday(time) && dateInWords(time)), h("small", { title: timing }, timing));
  };
  const aside = h("a.link.end", { href: "#/schedules" }, "Schedules");
  return panel("Up next", { kind: "up-next", aside }, h("ul.list", {}, upcoming.map(row)));
}

/** @param {string} outcome */
const legendEntry = (outcome) => h("span", {},
  h("svg", { viewBox: "0 0 8 20", width: 6, height: 14, "aria-hidden": "true" }, cell(outcome, 0.5, 7, 0)),
  capital(OUTCOMES[outcome][0]));

/** @param {string} tone @param {string} title @param {string} text */
const note = (tone, title, text) => h(`p.note.${tone}`, {}, h("b", {}, title), h("br"), text);

/** Labels spread evenly below a chart. @param {...string} labels */
const ends = (...labels) => h("p.ends", {}, labels.map((label) => h("small", {}, label)));

/** @param {{ schedule?: string }} part */
const ownName = ({ schedule = "" }) => schedule.split("/")[3];

/** @param {string} at */
const isToday = (at) => dateInWords(at) === dateInWords(now());
