// The parts that the timeline and the forecast share: loading beside the page, the time axis, and choosing a cell.

import { CHANGED } from "./dialogs.js";
import { h } from "./dom.js";
import { DAY, HOUR, MINUTE, day, wall } from "./zone.js";

/** A chart asks at most this part of the time: a slow answer is a costly one. */
const SHARE = 0.02;
/** Distances of the labels of an axis. The shortest one is taken with which a phone has room for them. */
const DISTANCES = [MINUTE, 5 * MINUTE, 10 * MINUTE, 15 * MINUTE, 30 * MINUTE, HOUR, 2 * HOUR, 4 * HOUR, 6 * HOUR, 12 * HOUR, DAY];
const LABELS_MAX = 7;

let changedAt = 0;
addEventListener(CHANGED, () => { changedAt = Date.now(); });

/**
 * An answer for which the page does not wait. It is dropped when a load fails, so it is never old unnoticed.
 *
 * @template T
 * @param {() => Promise<T>} ask
 * @param {number} every - Least milliseconds between two loads, unless the reader changes something.
 * @param {() => void} redraw
 */
export function aside(ask, every, redraw) {
  let [isLoading, begunAt, pause] = [false, 0, 0];
  const it = {
    /** @type {T | undefined} */
    answer: undefined,
    trouble: "",
    /** Loads the answer if it is time to. */
    async poll() {
      if (isLoading || (Math.abs(Date.now() - begunAt) < pause && changedAt < begunAt)) return;
      [isLoading, begunAt] = [true, Date.now()];
      try {
        [it.answer, it.trouble] = [await ask(), ""];
      } catch (error) {
        [it.answer, it.trouble] = [undefined, /** @type {Error} */ (error).message];
      }
      [isLoading, pause] = [false, it.answer ? Math.max(every, (Date.now() - begunAt) / SHARE) : 0];
      redraw();
    },
    /** @param {(answer: T) => import("./types").Child} draw */
    draw: (draw) => (it.answer ? draw(it.answer) : h("p.soft", {}, it.trouble ? `This cannot be shown: ${it.trouble}` : "Loading…")),
  };
  return it;
}

/** @typedef {{ from: number, to: number, step: number }} Scale - A range of time in cells, in milliseconds. */

/** @param {Scale} scale @param {number} at @returns {string} The place of a time, for an attribute of SVG. */
export const place = ({ from, to }, at) => `${(((at - from) / (to - from)) * 100).toFixed(2)}%`;

/** @param {Scale} scale @returns {number[]} Round times on the reader's clocks. */
export function ticks({ from, to }) {
  const days = Math.ceil((to - from) / LABELS_MAX / DAY);
  const distance = DISTANCES.find((one) => one * LABELS_MAX >= to - from) ?? days * DAY;
  const offset = (/** @type {number} */ at) => Date.parse(`${wall(at)}Z`) - Math.floor(at / 1_000) * 1_000;
  const first = Math.ceil((from + offset(from)) / distance) * distance;
  const shown = Array.from({ length: LABELS_MAX + 1 }, (_, index) => first + index * distance);
  return shown.map((time) => time - offset(time - offset(from))).filter((at) => at >= from && at < to);
}

/** The labels of an axis. Midnight has the date. @param {Scale} scale */
export const axis = (scale) => h("svg.axis", { "aria-hidden": "true" }, ticks(scale).map((at) => {
  const [x, time] = [place(scale, at), wall(at).slice(11, 16)];
  const label = time === "00:00" ? h("text.date", { x, y: 14, dx: 4 }, day(at).replace(/ .*-/, " ")) : h("text", { x, y: 14, dx: 4 }, time);
  return [h("line", { x1: x, x2: x, y1: 4, y2: 20 }), Number.parseFloat(x) < 92 && label];
}));

/**
 * The attributes of a chart in which keys, a finger and a mouse choose a cell.
 *
 * @param {Scale} scale
 * @param {number} at - The chosen cell.
 * @param {(cell: number) => void} choose
 * @param {number[]} [notable] - Cells that attract a finger, and to which the key B goes back.
 */
export function slider({ from, to, step }, at, choose, notable = []) {
  const last = Math.ceil((to - from) / step) - 1;
  const jump = (/** @type {number} */ cell) => choose(Math.max(0, Math.min(last, cell)));
  return {
    tabindex: 0, role: "slider", "aria-valuemin": 0, "aria-valuemax": last, "aria-valuenow": at,
    onclick(/** @type {PointerEvent} */ event) {
      const box = /** @type {Element} */ (event.currentTarget).getBoundingClientRect();
      const cell = Math.floor((((event.clientX - box.left) / box.width) * (to - from)) / step);
      const near = event.pointerType === "touch" ? [0, -1, 1, -2, 2].find((by) => notable.includes(cell + by)) : 0;
      jump(cell + (near ?? 0));
    },
    onkeydown(/** @type {KeyboardEvent} */ event) {
      const back = Math.max(...notable.filter((cell) => cell < at));
      const cell = { ArrowLeft: at - 1, ArrowRight: at + 1, PageUp: at - 10, PageDown: at + 10, Home: 0, End: last, Enter: at, b: back < 0 ? at : back }[event.key];
      if (cell === undefined || event.ctrlKey || event.metaKey || event.altKey) return;
      event.preventDefault();
      jump(cell);
    },
  };
}
