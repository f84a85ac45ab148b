// The coverage of a schedule: a bar over its time or a calendar of days, and the stretches that are not done as a list.

import { h } from "./dom.js";
import { panel } from "./parts.js";
import { stretch } from "./strip.js";
import { buttons } from "./steps.js";
import { count, link, now, plain } from "./words.js";
import { DAY, brief, dayAndClock, wall } from "./zone.js";

/** @import { Coverage, Fire, Period, Run, State, Step } from "./types" */

/** Each state is drawn like a run that leaves it. Later ones are drawn over earlier ones. @type {Record<Period["state"], State>} */
const FORMS = { SERVED: "SUCCEEDED", EXCUSED: "SKIPPED", BLURRED: "CANCELLED", OPEN: "RUNNING", UNKNOWN: "UNKNOWN", OWED: "FAILED" };
/** The states that the manual calls by another word. @type {Partial<Record<Period["state"], string>>} */
const WORDS = { SERVED: "done", BLURRED: "possibly done" };
const word = (/** @type {Period["state"]} */ state) => WORDS[state] ?? plain(state);
const [WIDTH, HEIGHT] = [1_000, 28];
/** Least width of a stretch: two points on a phone. One lost minute of a year must not vanish. */
const NARROWEST = 6;
/** Stretches that the list has. */
const LISTED = 6;
/** Months that the calendar has. */
const MONTHS = 12;
const MONTH = new Intl.DateTimeFormat("en", { month: "long", year: "numeric", timeZone: "UTC" });
/** Least distance of daily instants: a day on which the clocks change has 23 hours. */
const DAILY = DAY * 0.9;

/** @param {string} name - The schedule. @param {Coverage} coverage @param {Run[]} runs - Newest first. @param {Fire[]} fires - Its next instants. */
export function coveragePanel(name, { periods: all = [], owed_count: owed = 0 }, runs, fires) {
  const isRare = fires.length > 1 && fires.slice(1).every(({ time }, index) => Date.parse(time) - Date.parse(fires[index].time) >= DAILY);
  // In a calendar, the time before the creation would hide the run of that day.
  const periods = all.flatMap(({ start_time, ...rest }) => (start_time && rest.state in FORMS && !(isRare && rest.cause === "BEFORE") ? { start_time, ...rest } : []));
  if (!periods.length) return null;
  const [from, to] = [periods[0].start_time, periods[periods.length - 1].end_time].map((time) => Date.parse(time));
  const x = (/** @type {string} */ time) => ((Date.parse(time) - from) / (to - from || 1)) * WIDTH;
  const place = (/** @type {{ start_time: string, end_time: string }} */ { start_time: start, end_time: end }) =>
    ({ left: Math.min(x(start), WIDTH - NARROWEST), width: Math.max(NARROWEST, x(end) - x(start)) });
  const states = /** @type {Period["state"][]} */ (Object.keys(FORMS)).filter((state) => periods.some((period) => period.state === state));
  const urgency = (/** @type {Period} */ { owing, state }) => Number(Boolean(owing) || state === "UNKNOWN");
  const notable = periods.filter(({ state }) => state !== "SERVED" && state !== "OPEN").reverse().sort((one, other) => urgency(other) - urgency(one));
  const least = all.some(({ owing, state }) => owing && state === "BLURRED") ? " at least" : "";
  const aside = [
    owed > 0 && h("small", {}, `${least} ${count(owed, "period is", "periods are")} owed`),
    h("p.labels.legend.end", {}, states.map((state) => h("span", {}, isRare ? h(`span.day.is-due.${state}`) : sample(state), word(state)))),
  ];
  return panel("Is the work done?", { kind: "coverage", aside }, h("div.pad", {},
    isRare ? calendar(periods, runs, fires) : [h("svg.strip", {
      viewBox: `0 0 ${WIDTH} ${HEIGHT}`, preserveAspectRatio: "none", height: HEIGHT, role: "img",
      "aria-label": `The time from ${dayAndClock(from)} to ${dayAndClock(to)} is ${states.map(word).join(", ")}`,
    }, states.map((state) => stretch(FORMS[state], periods.filter((period) => period.state === state).map(place), HEIGHT))),
    h("p.ends.soft", {}, h("span", {}, dayAndClock(from)), h("span", {}, dayAndClock(to)))]),
    h("ul.list", {}, notable.slice(0, LISTED).map((period) => line(name, period))),
    notable.length > LISTED && h("footer", {}, `and ${notable.length - LISTED} more: `, h("code", {}, "belfry schedule coverage"), " lists all."));
}

/** A piece of the bar, for its legend. @param {Period["state"]} state */
const sample = (state) =>
  h("svg.strip", { width: 12, height: 12, "aria-hidden": "true" }, stretch(FORMS[state], [{ left: 0, width: 12 }], 12));

/** @param {string | number} at @returns {number} The number of its day in the reader's zone. */
const dayOf = (at) => Date.parse(wall(at).slice(0, 10)) / DAY;

/**
 * The period that each day shows. A period has the days after that of its start, up to that of its instant. Of several
 * periods of one day, the worst counts.
 *
 * @param {(Period & { start_time: string })[]} periods
 * @param {number} first - The number of the first day that is wanted.
 */
export function byDay(periods, first) {
  /** @type {Map<number, Period>} */
  const days = new Map();
  for (const period of Object.keys(FORMS).flatMap((state) => periods.filter((one) => one.state === state))) {
    const last = dayOf(period.end_time);
    for (let day = Math.max(first, Math.min(last, dayOf(period.start_time) + 1)); day <= last; day++) days.set(day, period);
  }
  return days;
}

/** @param {(Period & { start_time: string })[]} periods - At least one. @param {Run[]} runs - Newest first. @param {Fire[]} fires */
function calendar(periods, runs, fires) {
  const today = dayOf(now());
  const monthOf = (/** @type {number} */ day) => new Date(day * DAY).getUTCFullYear() * 12 + new Date(day * DAY).getUTCMonth();
  const startOf = (/** @type {number} */ month) => Date.UTC(Math.floor(month / 12), month % 12) / DAY;
  const first = Math.max(monthOf(today) - MONTHS + 1, Math.min(monthOf(today), monthOf(dayOf(periods[0].start_time) + 1)));
  const days = byDay(periods, startOf(first));
  const ran = new Map(runs.filter(({ trigger }) => trigger !== "MANUAL").reverse().map((run) => [dayOf(run.nominal_time), run.name]));
  const due = new Set([...ran.keys(), ...[...periods.map(({ end_time: time }) => time), ...fires.map(({ time }) => time)].map(dayOf)]);
  const cell = (/** @type {number} */ day) => {
    const [date, period, run] = [new Date(day * DAY), days.get(day), ran.get(day)];
    const title = period && `${date.getUTCDate()} ${MONTH.format(date)}: ${period.text ?? word(period.state)}`;
    return h(`${run ? "a" : "span"}.day${period ? `.${period.state}` : ""}${due.has(day) ? ".is-due" : ""}`,
      { href: run && link(run), title, "aria-label": run && title, "aria-current": day === today && "date" }, date.getUTCDate());
  };
  return h("div.months", {}, Array.from({ length: monthOf(today) - first + 1 }, (_, index) => {
    const [start, end] = [startOf(first + index), startOf(first + index + 1)];
    return h("div.month", {}, h("b", {}, MONTH.format(start * DAY)),
      [..."MTWTFSS"].map((letter) => h("span.soft", { "aria-hidden": "true" }, letter)),
      // The first day of 1970 was a Thursday.
      Array.from({ length: (start + 3) % 7 }, () => h("span")), Array.from({ length: end - start }, (_, day) => cell(start + day)));
  }));
}

/** @param {string} subject @param {Period & { start_time: string }} period */
function line(subject, { start_time: start, end_time: time, state, count: many = 0, owing, text }) {
  /** @type {Step[]} */
  const steps = [];
  if (state === "OWED") steps.push({ action: "MAKE_UP", subject, time });
  // A period does not include its start.
  if (owing && state !== "UNKNOWN") steps.push({ action: "DISMISS", subject, time, first_time: many === 1 ? time : new Date(Date.parse(start) + 1).toISOString() });
  return h("li", { "data-key": start },
    h("span", {}, h("b", {}, many === 1 ? brief(time) : `${brief(start)} to ${brief(time)}`), ` ${text ?? word(state)}`,
      many > 1 && h("span.soft", {}, ` · ${count(many, "period")}`)),
    buttons(steps));
}
