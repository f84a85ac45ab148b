// The account of a schedule: a bar over its time, and the stretches that are not served as a list.

import { buttons } from "./concerns.js";
import { h } from "./dom.js";
import { badge, stretch } from "./strip.js";
import { count, plain } from "./words.js";
import { brief, dayAndClock } from "./zone.js";

/** @import { Coverage, Period, State, Step } from "./types" */

/** Each state is drawn like a run that leaves it. Later ones are drawn over earlier ones. @type {Record<Period["state"], State>} */
const FORMS = { SERVED: "SUCCEEDED", EXCUSED: "SKIPPED", BLURRED: "CANCELLED", OPEN: "RUNNING", UNKNOWN: "UNKNOWN", OWED: "FAILED" };
const [WIDTH, HEIGHT] = [1_000, 28];
/** Least width of a stretch: two points on a phone. One lost minute of a year must not vanish. */
const NARROWEST = 6;
/** Stretches that the list has. */
const LISTED = 6;

/** @param {string} name - The schedule. @param {Coverage} coverage */
export function account(name, { periods: all = [], owed_count: owed = 0 }) {
  const periods = all.flatMap(({ start_time, ...rest }) => (start_time && rest.state in FORMS ? { start_time, ...rest } : []));
  if (!periods.length) return null;
  const [from, to] = [periods[0].start_time, periods[periods.length - 1].end_time].map((time) => Date.parse(time));
  const x = (/** @type {string} */ time) => ((Date.parse(time) - from) / (to - from || 1)) * WIDTH;
  const place = (/** @type {{ start_time: string, end_time: string }} */ { start_time: start, end_time: end }) =>
    ({ left: Math.min(x(start), WIDTH - NARROWEST), width: Math.max(NARROWEST, x(end) - x(start)) });
  const states = /** @type {Period["state"][]} */ (Object.keys(FORMS)).filter((state) => periods.some((period) => period.state === state));
  const urgency = (/** @type {Period} */ { owing, state }) => Number(Boolean(owing) || state === "UNKNOWN");
  const notable = periods.filter(({ state }) => state !== "SERVED" && state !== "OPEN").reverse().sort((one, other) => urgency(other) - urgency(one));
  return h("section.account", {},
    h("h2", {}, "Is the work done?", h("span.soft", {}, owed ? ` ${count(owed, "period is", "periods are")} owed` : "")),
    h("svg.strip", {
      viewBox: `0 0 ${WIDTH} ${HEIGHT}`, preserveAspectRatio: "none", height: HEIGHT, role: "img",
      "aria-label": `The time from ${dayAndClock(from)} to ${dayAndClock(to)} is ${states.map(plain).join(", ")}`,
    }, states.map((state) => stretch(FORMS[state], periods.filter((period) => period.state === state).map(place), HEIGHT))),
    h("p.ends.soft", {}, h("span", {}, dayAndClock(from)), h("span", {}, dayAndClock(to))),
    h("p.labels", {}, states.map((state) => badge(FORMS[state], plain(state)))),
    h("ul", {}, notable.slice(0, LISTED).map((period) => line(name, period))),
    notable.length > LISTED && h("p.soft", {}, `and ${notable.length - LISTED} more: `, h("code", {}, "belfry schedule coverage"), " lists all."));
}

/** @param {string} subject @param {Period & { start_time: string }} period */
function line(subject, { start_time: start, end_time: time, state, count: many = 0, owing, text }) {
  /** @type {Step[]} */
  const steps = [];
  if (state === "OWED") steps.push({ action: "MAKE_UP", subject, time });
  // A period does not include its start.
  if (owing && state !== "UNKNOWN") steps.push({ action: "DISMISS", subject, time, first_time: many === 1 ? time : new Date(Date.parse(start) + 1).toISOString() });
  return h("li.affected", { "data-key": start },
    h("span", {}, h("b", {}, many === 1 ? brief(time) : `${brief(start)} to ${brief(time)}`), ` ${text ?? plain(state)}`,
      many > 1 && h("span.soft", {}, ` · ${count(many, "period")}`)),
    buttons(steps));
}
