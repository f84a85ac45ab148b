// The fires to come, as bars over a time axis, with the schedules behind the chosen bar.

import { axis, place, slider } from "./chart.js";
import { h } from "./dom.js";
import { count, link, millis, short, span } from "./words.js";
import { brief } from "./zone.js";

/** @import { Forecast } from "./types" */

const HEIGHT = 84;
/** Pools that are named for a bar. */
const POOLS = 4;

/** @param {() => void} redraw @returns {(forecast: Forecast) => any} Draws a forecast, and remembers the chosen bar. */
export function forecastChart(redraw) {
  /** The start of the chosen bar. */
  let chosen = 0;
  return ({ from_time: start, step: length = "60s", partial: isPartial, pools = [], steps = [] }) => {
    if (!pools.length) return h("p.soft", {}, "Nothing fires in this time.");
    const sums = (pools[0].counts ?? []).map((_, index) => pools.reduce((sum, { counts = [] }) => sum + counts[index], 0));
    const [from, step, most] = [Date.parse(start), millis(length), Math.max(...sums)];
    const scale = { from, step, to: from + sums.length * step };
    const at = chosen >= from ? (chosen - from) / step : sums.indexOf(most);
    const choose = (/** @type {number} */ index) => {
      chosen = from + index * step;
      redraw();
    };
    const fires = (/** @type {number} */ many) => `${isPartial ? "at least " : ""}${count(many, "fire")}`;
    const { schedules = [], schedule_count: many = 0 } = steps[at] ?? {};
    const largest = pools.map(({ pool, counts = [] }) => ({ pool, own: counts[at] })).filter(({ own }) => own).sort((one, two) => two.own - one.own);
    const bars = sums.map((sum, index) => {
      const tall = sum && Math.max(2, (sum / most) * HEIGHT);
      return h(index === at ? "rect.chosen-bar" : "rect", { x: place(scale, from + (index + 0.1) * step), y: HEIGHT - tall, width: `${80 / sums.length}%`, height: tall });
    });
    return h("div.forecast", {},
      h("p.soft.scale", {}, `${fires(most)} in ${span(step)}`),
      h("svg.bars", { ...slider(scale, at, choose), height: HEIGHT, "aria-label": "Upcoming fires", "aria-valuetext": `${brief(from + at * step)}, ${fires(sums[at])}` },
        h("rect.at", { x: place(scale, from + at * step), width: `${100 / sums.length}%`, height: HEIGHT }), bars),
      axis(scale),
      h("div.detail", {},
        h("p", {}, h("b", {}, brief(from + at * step)), ` and the ${span(step)} after it: ${fires(sums[at])}`,
          h("span.soft", {}, largest.slice(0, POOLS).map(({ pool, own }) => ` · ${own.toLocaleString("en")} in pool ${pool}`))),
        h("p.row", {}, schedules.map((name) => h("a", { href: link(name) }, short(name))),
          many > schedules.length && h("span.soft", {}, `and ${count(many - schedules.length, "more schedule")}`))));
  };
}
