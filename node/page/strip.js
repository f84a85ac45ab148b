// The strip: one cell for each instant, the oldest first.
//
// Form comes before colour: a cell that is well is low and pale, and one that needs a person is tall. So the strip can be
// read without seeing red or green, and from afar. One path holds all cells of a kind: a page of strips has few nodes.

import { h } from "./dom.js";
import { stateBadge } from "./parts.js";
import { STATES, away, link, now, plain, span, why } from "./words.js";
import { clock, day, dayAndClock } from "./zone.js";

/** @import { Child, Fire, Run, State } from "./types" */

const BY_LETTER = /** @type {Record<string, State>} */ (
  Object.fromEntries(Object.entries(STATES).map(([state, { letter }]) => [letter, state]))
);

/** The solid pieces of a cell, as parts of its height from the top. @type {Record<State, [number, number][]>} */
const PIECES = {
  SUCCEEDED: [[0.64, 1]],
  FAILED: [[0, 1]],
  TIMED_OUT: [[0, 0.3], [0.4, 1]],
  UNKNOWN: [[0, 0.18], [0.27, 0.45], [0.54, 0.72], [0.81, 1]],
  CANCELLED: [[0.64, 0.78], [0.88, 1]],
  SKIPPED: [[0.88, 1]],
  MERGED: [[0.9, 1]],
  DUE: [[0, 1]],
  RUNNING: [[0, 1]],
  EXPIRED: [[0, 1]],
};
const HOLLOW = new Set(["DUE", "RUNNING", "EXPIRED"]);

/** @param {number} number */
const round = (number) => Math.round(number * 100) / 100;
/** @param {number} x @param {number} y @param {number} width @param {number} height */
const box = (x, y, width, height) => `M${round(x)} ${round(y)}h${round(width)}v${round(height)}h${round(-width)}z`;

/**
 * The cells as paths. A MERGED cell is a flat line that runs on into the run that stands for it, in its colour.
 *
 * @param {State[]} states
 * @param {{ pitch: number, height: number }} size
 */
function cells(states, { pitch, height }) {
  /** @type {Map<string, string>} */
  const paths = new Map();
  const gap = pitch > 7 ? 2 : 1.5;
  let into = "MERGED";
  for (let index = states.length - 1; index >= 0; index--) {
    const state = states[index];
    if (state !== "MERGED") into = state;
    const edge = HOLLOW.has(state) ? 0.75 : 0;
    const inset = state === "SKIPPED" ? (pitch - gap) * 0.25 : edge;
    const width = pitch - (state === "MERGED" ? 0 : gap) - 2 * inset;
    const kind = HOLLOW.has(state) ? `hollow.${state}` : state === "MERGED" ? into : state;
    const boxes = PIECES[state].map(([top, bottom]) =>
      box(index * pitch + inset, top * height + edge, width, (bottom - top) * height - 2 * edge));
    paths.set(kind, (paths.get(kind) ?? "") + boxes.join(""));
  }
  return [...paths].map(([kind, d]) => h(`path.${kind}`, { d }));
}

/** @param {State[]} states @returns {string} As in `last 60: 58 succeeded, 2 failed`. */
function summary(states) {
  const found = new Map();
  for (const state of states) found.set(state, (found.get(state) ?? 0) + 1);
  const counts = [...found].sort((one, other) => other[1] - one[1]).map(([state, many]) => `${many} ${plain(state)}`);
  return counts.length ? `last ${states.length}: ${counts.join(", ")}` : "has not run yet";
}

/**
 * The strip of a list. Free places are drawn faintly. Where it is narrow, only the newest cells are seen.
 *
 * @param {string} [recent] - A letter for each state, as `ScheduleStatus.recent` has them.
 * @param {number} [most]
 */
export function strip(recent = "", most = 60) {
  const [pitch, height] = [7, 20];
  const states = [...recent].slice(-most).map((letter) => BY_LETTER[letter] ?? "SKIPPED");
  const width = most * pitch;
  const free = (most - states.length) * pitch;
  return h("svg.strip", {
    viewBox: `${-free} 0 ${width} ${height}`, width, height, preserveAspectRatio: "xMaxYMax slice",
    role: "img", "aria-label": summary(states),
  }, h("path.free", { d: `M${-free} ${height - 3.6}H0` }), cells(states, { pitch, height }));
}

/** Stretches of time in the form of a state. @param {State} state @param {{ left: number, width: number }[]} places @param {number} height */
export const stretch = (state, places, height) => h(HOLLOW.has(state) ? `path.hollow.${state}` : `path.${state}`, {
  d: places.flatMap(({ left, width }) => PIECES[state].map(([top, bottom]) => box(left, top * height, width, (bottom - top) * height))).join(""),
});

/** @param {State} state @returns {any} The state in words, beside its cell. */
const sample = (state) =>
  h("span.state", {},
    h("svg.strip.sign", { viewBox: "0 0 8 16", width: 8, height: 16, "aria-hidden": "true" }, cells([state], { pitch: 9.5, height: 16 })),
    plain(state));

/** The meaning of the forms. */
export const legend = () =>
  h("details.meanings", {}, h("summary", {}, "What the bars mean"),
    h("ul", {}, Object.entries(STATES).map(([state, { means }]) =>
      h("li", {}, sample(/** @type {State} */ (state)), h("span", {}, means)))),
    h("p", {}, "On the page of a schedule, a mark below a bar says that the run began more than a second late."));

// ---- the large strip of one schedule

/**
 * An instant with its run, or one without: `isMissing` if it has come and has no row, else it is to come.
 *
 * @typedef {{ id: string, run?: Run, fire?: Fire, isMissing?: boolean }} Instant
 */

/** Instants to come that the strip shows. */
const COMING = 10;

/** @param {Run[]} runs - Newest first. @param {Fire[]} fires - Those that have a run by now are left out. @returns {Instant[]} */
export function instants(runs, fires) {
  const last = Date.parse(runs.find(({ trigger }) => trigger !== "MANUAL")?.nominal_time ?? "") || 0;
  const others = fires.filter(({ time }) => Date.parse(time) > last).slice(0, COMING).map((fire) => ({ id: fire.time, fire, isMissing: Date.parse(fire.time) < now() - 3_000 }));
  return [...runs.map((run) => ({ id: run.name, run })).reverse(), ...others];
}

/** A run that begins this long after its time is late, in milliseconds. */
export const LATE = 1_000;

/** @param {string} from @param {string} [to] */
const between = (from, to) => (to ? Math.max(0, Date.parse(to) - Date.parse(from)) : 0);
/** Backfills, repeats and retries begin after their instant on purpose. @param {Run} run */
export const lateness = ({ trigger, attempt = 0, scheduled_time: due, begin_time: begun }) =>
  (["TIMER", "CATCH_UP_TIMER", "MANUAL"].includes(trigger ?? "") && attempt <= 1 ? between(due, begun) : 0);
/** @param {Run} run */
export const length = (run) => (run.begin_time ? between(run.begin_time, run.end_time ?? new Date(now()).toISOString()) : 0);
/** @param {Instant} instant */
const isBad = ({ run, isMissing }) => isMissing || ["bad", "unknown"].includes(run ? STATES[run.state].tone : "");

/**
 * The result of each instant, whether it began late, and what comes. Below it the chosen one in words.
 *
 * @param {Instant[]} all - At least one.
 * @param {string | undefined} chosen - The id of an instant. Absent: the newest run.
 * @param {(id: string) => void} choose
 */
export function largeStrip(all, chosen, choose) {
  // A hundred runs must fit beside the settings.
  const pitch = all.length > 70 ? 6 : 9;
  const [height, below] = [36, 9];
  const coming = all.findIndex(({ fire, isMissing }) => fire && !isMissing);
  const come = coming < 0 ? all.length : coming;
  const found = all.findIndex(({ id }) => id === chosen);
  const at = found < 0 ? Math.max(0, all.findLastIndex(({ run }) => run)) : found;
  const runs = all.flatMap(({ run }) => run ?? []);
  // A cell of its own is for the line "now".
  const width = (all.length + 1) * pitch;
  const x = (/** @type {number} */ index) => (index < come ? index : index + 1) * pitch;
  const each = (/** @type {(instant: Instant, x: number) => string | false | undefined} */ draw) =>
    all.map((instant, index) => draw(instant, x(index)) || "").join("");

  const jump = (/** @type {number} */ to) => choose(all[Math.max(0, Math.min(all.length - 1, to))].id);
  const under = (/** @type {PointerEvent} */ event) => {
    const rim = /** @type {Element} */ (event.currentTarget).getBoundingClientRect();
    const cell = Math.floor((width - (rim.right - event.clientX)) / pitch);
    return cell > come ? cell - 1 : cell;
  };
  const onkeydown = (/** @type {KeyboardEvent} */ event) => {
    const step = { ArrowLeft: -1, ArrowRight: 1, PageUp: -10, PageDown: 10, Home: -all.length, End: all.length }[event.key];
    const bad = event.key.toLowerCase() === "b" ? all.findLastIndex((instant, index) => index < at && isBad(instant)) : -1;
    const run = all[at].run;
    if (step) jump(at + step);
    else if (bad >= 0) jump(bad);
    else if (event.key === "Enter" && run) location.hash = link(run.name);
    else return;
    event.preventDefault();
  };
  const onclick = (/** @type {PointerEvent} */ event) => {
    const run = all[under(event)]?.run;
    // A finger has no other way to look before it opens something.
    if (run && event.pointerType === "mouse") location.hash = link(run.name);
    else jump(under(event));
  };
  const graph = h("svg.strip.large", {
    viewBox: `0 0 ${width} ${height + below}`, width, height: height + below, preserveAspectRatio: "xMaxYMax slice",
    tabindex: 0, role: "slider", "aria-label": `Instants, ${summary(runs.map(({ state }) => state))}`,
    "aria-valuemin": 0, "aria-valuemax": all.length - 1, "aria-valuenow": at, "aria-valuetext": inOneLine(all[at]),
    onkeydown, onclick, onpointermove: (/** @type {PointerEvent} */ event) => jump(under(event)),
  },
    h("rect.at", { x: x(at) - 1, y: 0, width: pitch, height: height + below }),
    cells(runs.map(({ state }) => state), { pitch, height }),
    h("path.missing", { d: each(({ isMissing }, x) => isMissing && box(x + 0.75, 0.75, pitch - 3.5, height - 1.5)) }),
    h("path.tick", { d: each(({ fire, isMissing }, x) => fire && !isMissing && box(x + 3, height * 0.64, 1.5, height * 0.36)) }),
    h("path.note", { d: each(({ fire }, x) => fire?.note && `M${x} 8h7l-3.5 7z`) }),
    h("path.late", { d: each(({ run }, x) => run && lateness(run) >= LATE && box(x, height + 3, pitch - 2, 4)) }),
    h("path.now", { d: `M${come * pitch + 3.5} 0v${height + below}` }));
  return [graph, h("div.told", {}, inWords(all[at]))];
}

/** @param {Instant} instant @returns {string} */
function inOneLine({ run, fire, isMissing }) {
  if (run) return `${dayAndClock(run.nominal_time)}, ${plain(run.state)}${run.message ? `, ${run.message}` : ""}`;
  return `${dayAndClock(fire?.time ?? 0)}, ${isMissing ? "has no row yet" : "to come"}`;
}

/** @param {Instant} instant @returns {Child[]} */
function inWords({ run, fire, isMissing }) {
  if (run) {
    const times = [
      run.trigger === "BACKFILL" && "part of a backfill or a repair",
      lateness(run) >= LATE && `began ${span(lateness(run))} late`,
      run.begin_time && `${run.end_time ? "took" : "runs for"} ${span(length(run))}`,
      run.executor_name && `on ${run.executor_name}`,
      (run.attempt ?? 0) > 1 && `attempt ${run.attempt}`,
    ];
    return [
      h("p", {}, h("a", { href: link(run.name) }, day(run.nominal_time), " ", h("b", {}, clock(run.nominal_time))),
        stateBadge(run.state), h("span", {}, why(run))),
      h("p.soft", {}, times.filter(Boolean).join(" · ") || "never began"),
    ];
  }
  if (!fire) return [];
  const time = dayAndClock(fire.time);
  return [
    h("p", {}, h("b", {}, time), h("span", {}, isMissing ? "is due, and has no row yet" : away(fire.time))),
    h("p.soft", {}, fire.note || (isMissing ? "Its run will be late, but not lost." : "to come")),
  ];
}
