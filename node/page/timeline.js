// A range of time in lanes: the cluster, each namespace, and its schedules that had trouble. The node judges each cell.
//
// Form comes before colour, as in strip.js: tall cells need a person, and each outcome and each mark has its own shape.

import { withQuery } from "./api.js";
import { axis, place, slider, ticks } from "./chart.js";
import { h } from "./dom.js";
import { FAILED, count, link, millis, now, short } from "./words.js";
import { brief } from "./zone.js";

/** @import { Scale } from "./chart.js" */
/** @import { Lane, Mark, Timeline } from "./types" */

/** The height of the row of marks, and that of the cells below it. */
const [ABOVE, HEIGHT] = [13, 20];

/**
 * The outcomes, the worst first: their words, the state of the page Runs that lists them, and their solid pieces from
 * the top.
 *
 * @type {Record<string, [string, string, [number, number][]]>}
 */
export const OUTCOMES = {
  OWED: ["still owed", "owed", [[0, 20]]],
  UNKNOWN: ["unknown", "unknown", [[0, 3.5], [5.5, 9], [11, 14.5], [16.5, 20]]],
  FAILED_BY_HAND: ["started by hand and failed", FAILED, [[0, 6], [8, 20]]],
  OPEN: ["not done yet", "", [[0.75, 19.25]]],
  MADE_UP: ["made up for", FAILED, [[5, 9], [12, 20]]],
  DISMISSED: ["dismissed", FAILED, [[5, 9], [18, 20]]],
  SUCCEEDED: ["succeeded", "", [[14, 20]]],
  EXCUSED: ["excused", "", [[18, 20]]],
};
/** The words and the shape of each mark. @type {Record<string, [string, string]>} */
const MARKS = {
  EDIT: ["edit", "M0 1l5 5l-5 5l-5 -5z"],
  PAUSE: ["pause", "M-4 1.5h3v9h-3zM1 1.5h3v9h-3z"],
  RESUME: ["resume", "M-4 1l9 5l-9 5z"],
  LEADER: ["change of leader", "M-5 10.5v-8l2.8 3l2.2 -4.5l2.2 4.5l2.8 -3v8z"],
};

/** @param {string} outcome @param {string | number} x @param {string | number} width @param {number} top */
export const cell = (outcome, x, width, top) =>
  OUTCOMES[outcome]?.[2].map(([start, end]) => h("rect", { "data-outcome": outcome, x, width, y: top + start, height: end - start }));

/** @param {string} kind */
const sign = (kind) => h("svg.sign", { viewBox: "-6 0 12 12", width: 12, height: 12, "aria-hidden": "true" }, h("path", { d: MARKS[kind]?.[1] }));

/**
 * @param {() => void} redraw
 * @param {string} [filter] - The filter of the timeline, which its links keep.
 * @returns {(timeline: Timeline) => any} Draws a timeline, and remembers the chosen cell.
 */
export function timelineChart(redraw, filter) {
  /** A lane, and a time in it. */
  let chosen = { name: "", at: 0 };

  /** The address of the runs of a lane. @param {string} name @param {string} state @param {number} from @param {number} to */
  const runs = (name, state, from, to) => withQuery("#/runs", {
    state, schedule: name && (name.includes("/schedules/") ? short(name) : `${short(name)}/-`), filter, from: new Date(from).toISOString(), to: new Date(to).toISOString(),
  });

  /** @param {Lane} lane @param {Scale} scale @param {number} to - The end of the range. @param {any[]} grid */
  function draw({ name = "", cells = [], marks = [], text }, scale, to, grid) {
    const { from, step } = scale;
    const isChosen = chosen.name === name && chosen.at >= from;
    const isSchedule = name.includes("/schedules/");
    const notable = [...cells.filter(({ outcome }) => OUTCOMES[outcome]?.[1] || outcome === "OPEN").map(({ index = 0 }) => index), ...marks.map(({ cell = 0 }) => cell)];
    const at = isChosen ? Math.floor((chosen.at - from) / step) : Math.max(...notable.length ? notable : [0, ...cells.map(({ index = 0 }) => index)]);
    const [start, end] = [from + at * step, Math.min(to, from + (at + 1) * step)];
    const [here, marksHere] = [cells.find(({ index = 0 }) => index === at), marks.filter(({ cell = 0 }) => cell === at)];
    const told = `${brief(start)} to ${brief(end)}`;
    const choose = (/** @type {number} */ index) => {
      chosen = { name, at: from + index * step };
      redraw();
    };
    const x = (/** @type {number} */ index) => place(scale, from + index * step);
    // A period may be owed without a failed run.
    const listed = cells.some(({ outcome }) => outcome === "OWED") ? "owed" : cells.some(({ outcome }) => OUTCOMES[outcome]?.[1]) ? FAILED : "";
    const label = name ? short(name) : "Cluster";
    return h(`div.lane${isSchedule ? ".within" : ""}`, { "data-key": name },
      h("a.name", { href: isSchedule ? link(name) : name ? runs(name, "", from, to) : "#/cluster", "aria-label": label }, isSchedule ? label.split("/")[1] : label),
      h("svg.cells", { ...slider(scale, at, choose, notable), height: ABOVE + HEIGHT, "aria-label": label, "aria-valuetext": [told, here?.text, ...marksHere.map(({ text }) => text)].filter(Boolean).join(", ") },
        grid.map((line) => line.cloneNode()),
        isChosen && h("rect.at", { x: x(at), width: x(1), height: ABOVE + HEIGHT }),
        cells.map(({ index = 0, outcome }) => cell(outcome, x(index + 0.1), x(0.8), ABOVE)),
        marks.map((mark) => {
          const beside = marks.filter(({ cell }) => cell === mark.cell);
          return h("svg.mark", { x: x((mark.cell ?? 0) + 0.5), y: name ? 0 : ABOVE }, h("path", { d: MARKS[mark.kind]?.[1], transform: `translate(${(beside.indexOf(mark) - beside.length + 1) * 11})` }));
        })),
      text ? h("a.tally", { href: runs(name, listed, from, to) }, text) : h("span.tally"),
      isChosen && h("div.detail", {},
        h("p", {}, h("b", {}, told), here ? [": ", h("a", { href: runs(name, OUTCOMES[here.outcome]?.[1], start, end) }, here.text)] : !marksHere.length && ": nothing on record"),
        marksHere.map(markInWords)));
  }

  return ({ from_time: start, to_time: end, step, lanes = [], further_count: further, whole_from_time: whole, summary }) => {
    const [from, to, width] = [Date.parse(start), Date.parse(end), millis(step)];
    // The range may end inside its last cell, which is drawn whole.
    const scale = { from, to: from + Math.ceil((to - from) / width) * width, step: width };
    const line = (/** @type {number} */ at, kind = "line") => h(kind, { x1: place(scale, at), x2: place(scale, at), y2: "100%" });
    const grid = [...ticks(scale).map((at) => line(at)), ...now() < scale.to ? [line(now(), "line.now")] : []];
    /** @type {any[]} */
    const rows = [];
    let left = 0;
    for (const [index, lane] of lanes.entries()) {
      left = lane.further_count ?? left;
      if (lane.name || lane.marks) rows.push(draw(lane, scale, to, grid));
      if (!left || lanes[index + 1]?.name?.includes("/schedules/")) continue;
      const namespace = `namespaces/${lane.name?.split("/")[1]}`;
      rows.push(h("p.further", {}, h("a", { href: runs(namespace, FAILED, from, to) }, `and ${count(left, "more schedule")}`)));
      left = 0;
    }
    const has = (/** @type {string} */ key) => lanes.some(({ cells = [], marks = [] }) => cells.some(({ outcome }) => outcome === key) || marks.some(({ kind }) => kind === key));
    return [
      h("p.verdict", {}, summary),
      rows.length > 0 && h("div.timeline", {}, h("div.lane.top", {}, axis(scale)), rows),
      further && h("p.soft", {}, `and ${count(further, "more namespace")}`),
      whole && Date.parse(whole) > scale.from && h("p.soft", {}, `There is too much to draw: before ${brief(whole)}, marks and runs that did not fail may be missing.`),
      h("p.legend", {},
        Object.entries(OUTCOMES).map(([outcome, [words]]) => has(outcome) && h("span", {}, h("svg.sign", { width: 9, height: HEIGHT, "aria-hidden": "true" }, cell(outcome, 0.75, 7.5, 0)), words)),
        Object.entries(MARKS).map(([kind, [words]]) => has(kind) && h("span", {}, sign(kind), words))),
    ];
  };
}

/** A mark leads to its schedule, to the schedules beside its calendar, or to the cluster. @param {Mark} mark */
function markInWords({ kind, time, subject = "", text }) {
  const href = subject.includes("/schedules/") ? link(subject) : subject.startsWith("namespaces/") ? `#/schedules?filter=${subject.split("/")[1]}/` : "#/cluster";
  return h("p", {}, sign(kind), ` ${brief(time)} `, h("a", { href, dir: "auto" }, text));
}
