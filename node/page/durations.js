// The durations of a schedule's runs over time, on linear axes, against their usual value and their limits.

import { h } from "./dom.js";
import { panel } from "./parts.js";
import { length } from "./strip.js";
import { exact, millis, now, span } from "./words.js";
import { DAY, HOUR, MINUTE, clock, dateInWords, day, wall } from "./zone.js";

/** @import { Run, Schedule } from "./types" */

/** The height of the plot, in points. Its width is that of the page, so places along it are percentages. */
const HEIGHT = 150;
/** The distances that the marks of an axis may have, in milliseconds. */
const STEPS = [[1, [1, 2, 5, 10, 20, 50, 100, 200, 500]], [1_000, [1, 2, 5, 10, 15, 30]], [MINUTE, [1, 2, 5, 10, 15, 30]], [HOUR, [1, 2, 3, 6, 12]], [DAY, [1, 2, 7, 14, 28, 91, 365, 3_650]]]
  .flatMap(([unit, factors]) => /** @type {number[]} */ (factors).map((factor) => factor * Number(unit)));
/** A limit is drawn if it is at most this many times the longest run. A higher one would flatten the runs. */
const NEAR = 3;

/** @param {number} range @param {number} most - Of marks. */
const stepFor = (range, most) => STEPS.find((step) => range / step <= most) ?? range;

/**
 * The figures of the chart.
 *
 * @param {Run[]} runs - Those that have begun.
 * @param {number[]} limits - In milliseconds.
 */
export function scale(runs, limits) {
  const well = runs.filter(({ state }) => state === "SUCCEEDED").map(length).sort((one, other) => one - other);
  const longest = Math.max(1, ...runs.map(length));
  const highest = Math.max(longest, ...limits.filter((limit) => limit <= NEAR * longest));
  const step = stepFor(highest, 4);
  return { usual: well.length ? well[well.length >> 1] : undefined, step, top: Math.ceil(highest / step) * step };
}

/**
 * @param {Run[]} all
 * @param {Schedule | undefined} schedule
 * @param {string | undefined} chosen - The name of a run.
 * @param {(name: string) => void} choose
 */
export function durations(all, schedule, chosen, choose) {
  // The end of an UNKNOWN run is the end of its lease, and not of its work.
  const runs = all.filter(({ state, begin_time, end_time, resolution }) => begin_time && (end_time || state === "RUNNING") && state !== "UNKNOWN" && !resolution);
  if (runs.length < 2) return null;
  const limits = [["timeout", schedule?.policies?.attempt_timeout], ["slow", schedule?.liveness?.warn_after]].flatMap(([name, limit]) => (name && limit ? { name, limit } : []));
  const { usual, step, top } = scale(runs, limits.map(({ limit }) => millis(limit)));
  const times = runs.map(({ nominal_time }) => Date.parse(nominal_time));
  const margin = Math.max(1_000, (Math.max(...times) - Math.min(...times)) / 60);
  const [from, to] = [Math.min(...times) - margin, Math.max(...times) + margin];
  const x = (/** @type {number} */ at) => `${((100 * (at - from)) / (to - from)).toFixed(2)}%`;
  const y = (/** @type {number} */ ms) => HEIGHT - Math.round((ms / top) * HEIGHT);
  const level = (/** @type {string} */ kind, /** @type {number} */ ms) => h(`line.${kind}`, { x1: 0, x2: "100%", y1: y(ms), y2: y(ms) });

  // Marks stand at round times of the reader's clocks.
  const every = Math.max(1_000, stepFor(to - from, innerWidth < 768 ? 3 : 5));
  const offset = Date.parse(`${wall(from)}Z`) - Math.floor(from / 1_000) * 1_000;
  const first = Math.ceil((from + offset) / every) * every - offset;
  const marks = Array.from({ length: Math.floor((to - first) / every) + 1 }, (_, index) => first + index * every);
  const named = (/** @type {number} */ at) => (every >= DAY ? dateInWords(at + HOUR)
    : `${day(at) === day(now()) ? "" : dateInWords(at)} ${clock(at).slice(0, every < MINUTE ? 8 : 5)}`);

  const point = (/** @type {PointerEvent} */ event) => {
    const rim = /** @type {Element} */ (event.currentTarget).getBoundingClientRect();
    const distances = times.map((time) => Math.abs(from + ((event.clientX - rim.left) / rim.width) * (to - from) - time));
    choose(runs[distances.indexOf(Math.min(...distances))].name);
  };
  const keys = [...usual === undefined ? [] : [{ name: "usual", text: `median ${span(usual)}`, ms: usual }],
    ...limits.map(({ name, limit }) => ({ name, text: `${name} after ${exact(limit)}`, ms: millis(limit) }))];
  const aside = h("p.legend.end", {},
    keys.map(({ name, text, ms }) => (ms <= top ? h(`span.key.${name}`, {}, text) : h("span", {}, `${text}, far above`))));
  return panel("How long it takes", { kind: "durations", aside },
    h("svg", {
      height: HEIGHT, role: "img", onpointermove: point, onpointerdown: point,
      "aria-label": `The newest run took ${span(length(runs[0]))}, and the longest ${span(Math.max(...runs.map(length)))}`,
    },
      Array.from({ length: top / step + 1 }, (_, index) => [level("grid", index * step), h("text.y", { x: -8, y: y(index * step) + 4 }, index ? exact(`${(index * step) / 1_000}s`) : 0)]),
      marks.map((at) => [h("line.grid", { x1: x(at), x2: x(at), y1: HEIGHT, y2: HEIGHT + 5 }), h("text.x", { x: x(at), y: HEIGHT + 19 }, named(at))]),
      keys.filter(({ ms }) => ms <= top).map(({ name, ms }) => level(name, ms)),
      runs.map((run, index) => h(`g.${run.state}`, {},
        h("line", { x1: x(times[index]), x2: x(times[index]), y1: HEIGHT, y2: y(length(run)) }),
        h(run.name === chosen ? "circle.is-chosen" : "circle", { cx: x(times[index]), cy: y(length(run)), r: run.state === "SUCCEEDED" && run.name !== chosen ? 2.5 : 4 })))));
}
