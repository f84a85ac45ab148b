// The reader's time zone, and all times in words that depend on a zone.
//
// - DISPLAY-1: every time on every page is in the one zone that the reader chose. A time of another zone names that zone.
// - DISPLAY-2: a time that is not today has its date.

import { h } from "./dom.js";
import { now, timingInWords } from "./words.js";

/** @import { Schedule } from "./types" */

/** @typedef {string | number} At - RFC 3339, or milliseconds since 1970. */

/** The key of the choice in the browser's storage. */
const KEY = "zone";
const DAYS = ["Sun", "Mon", "Tue", "Wed", "Thu", "Fri", "Sat"];
const MONTHS = ["Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec"];
export const [MINUTE, HOUR, DAY] = [60_000, 3_600_000, 86_400_000];

const OF_BROWSER = Intl.DateTimeFormat().resolvedOptions().timeZone;
/** `null`: this browser does not know the zone. @type {Map<string, Intl.DateTimeFormat | null>} */
const formats = new Map();

/** Empty: the zone of the browser. */
let chosen = "";

/** Sets the zone of all times. An empty or unknown name stands for that of the browser. @param {string | null} zone */
export const setZone = (zone) => { chosen = zone && formatOf(zone) ? zone : ""; };

/** @returns {string} The reader's zone, as in `Europe/Berlin`. */
export const zoneName = () => chosen || OF_BROWSER;

/** @param {string} zone */
function formatOf(zone) {
  if (!formats.has(zone)) {
    const two = /** @type {const} */ ("2-digit");
    try {
      formats.set(zone, new Intl.DateTimeFormat("en-GB", { timeZone: zone, hourCycle: "h23", year: "numeric", month: two, day: two, hour: two, minute: two, second: two }));
    } catch {
      formats.set(zone, null);
    }
  }
  return formats.get(zone);
}

/** @param {At} at @returns {string} The date and the time on the clocks of a zone: `2026-12-21T03:00:00`. */
export function wall(at, zone = zoneName()) {
  const parts = formatOf(zone)?.formatToParts(new Date(at)) ?? [];
  const { year = "", month, day, hour, minute, second } = Object.fromEntries(parts.map(({ type, value }) => [type, value]));
  return `${year.padStart(4, "0")}-${month}-${day}T${hour}:${minute}:${second}`;
}

/**
 * The inverse of {@link wall}. A time that the clocks show twice is the first of both, and one that they skip lies
 * behind the gap.
 *
 * @param {string} text - As in `2026-12-21T03:00`.
 * @returns {number} `NaN` if the text is not a time.
 */
export function fromWall(text) {
  const plain = Date.parse(`${text}Z`);
  if (Number.isNaN(plain)) return plain;
  const offset = (/** @type {number} */ at) => Date.parse(`${wall(at)}Z`) - at;
  const both = [plain - offset(plain - DAY), plain - offset(plain + DAY)];
  return both.find((at) => at + offset(at) === plain) ?? both[0];
}

/** @returns {number[]} From 18:00 yesterday to 08:00 today. In the small hours that night is not over yet. */
export function lastNight(at = now()) {
  const today = wall(at).slice(0, 10);
  return [`${new Date(Date.parse(today) - DAY).toISOString().slice(0, 10)}T18:00`, `${today}T08:00`].map(fromWall);
}

/** @param {At} at @returns {string} `03:00:00`. Only for a place that shows the date beside it. */
export const clock = (at) => wall(at).slice(11);

/** @param {At} at @returns {string} `Mon 2026-12-21` */
export function day(at) {
  const date = wall(at).slice(0, 10);
  return `${DAYS[new Date(date).getUTCDay()]} ${date}`;
}

/** @param {At} at @returns {string} `Mon 2026-12-21 03:00:00` */
export const dayAndClock = (at) => `${day(at)} ${clock(at)}`;

/** DISPLAY-2. @param {At} at @returns {string} `03:00:00` today, else `Mon 2026-12-21 03:00:00`. */
export const moment = (at) => (day(at) === day(now()) ? clock(at) : dayAndClock(at));

/** @param {At} at @returns {string} {@link moment} without the seconds of a full minute. */
export const brief = (at) => moment(at).replace(/:00$/, "");

/** @param {At} at @returns {string} `Today`, `30 Nov`, or `30 Nov 2020` in another year. */
export function dateInWords(at) {
  const date = wall(at).slice(0, 10);
  const today = wall(now()).slice(0, 10);
  if (date === today) return "Today";
  const [year, month, dayOfMonth] = date.split("-");
  const withoutYear = `${Number(dayOfMonth)} ${MONTHS[Number(month) - 1]}`;
  return today.startsWith(year) ? withoutYear : `${withoutYear} ${year}`;
}

/** @param {At} at @returns {string} {@link clock} without the seconds of a full minute. */
export const timeOfDay = (at) => clock(at).replace(/:00$/, "");

/** @param {At} at @returns {string} `Today, 06:00` or `30 Nov, 18:00`. */
export const when = (at) => `${dateInWords(at)}, ${timeOfDay(at)}`;

/** A time within a sentence. @param {At} at @returns {string} `06:00` today, else `30 Nov, 18:00`. */
export const casual = (at) => (day(at) === day(now()) ? timeOfDay(at) : when(at));

/**
 * The time on the clocks of a schedule, to stand beside that of the reader.
 *
 * @param {At} at
 * @param {string} [zone] - Absent: UTC.
 * @returns {string} `03:00:00 in Europe/Berlin`. Empty if the reader's clocks show the same.
 */
export const alsoIn = (at, zone = "UTC") => (formatOf(zone) && wall(at, zone) !== wall(at) ? `${wall(at, zone).slice(11)} in ${zone}` : "");

/** The node's two forms of a time in UTC: `2026-12-21T03:00:00Z` and `Mon 2026-12-21 03:00:00 UTC`. */
const IN_UTC = new RegExp(String.raw`(?<=^|[ (])(?:(?:${DAYS.join("|")}) )?(\d{4}-\d\d-\d\d)[T ]([\d:.]+)(?:Z| UTC)`, "g");

/** Puts all times of a text into the reader's zone. Only for texts of the node that quote nothing. @param {string} text */
export const inZone = (text, inWords = brief) => text.replace(IN_UTC, (written, date, time) => {
  const at = Date.parse(`${date}T${time}Z`);
  return Number.isNaN(at) ? written : inWords(at);
});

/**
 * Puts the node's own times in a fact or a concern into the reader's zone.
 * Upholds VERBATIM-1: all after the first colon may be the message of a run, and stays as it is.
 *
 * @param {string} sentence
 */
export function retimed(sentence) {
  const [own, ...quoted] = sentence.split(": ");
  return [inZone(own), ...quoted].join(": ");
}

/**
 * Takes up the stored choice, and lets a button change it.
 *
 * @param {HTMLElement} button
 * @param {typeof import("./dialogs.js").show} showDialog
 * @param {() => void} changed - Called after each choice, also one in another tab.
 */
export function offerZones(button, showDialog, changed) {
  setZone(localStorage.getItem(KEY));
  addEventListener("storage", ({ key, newValue }) => {
    if (key !== KEY) return;
    setZone(newValue);
    changed();
  });
  const onchange = (/** @type {Event} */ event) => {
    setZone(/** @type {HTMLSelectElement} */ (event.target).value);
    localStorage.setItem(KEY, chosen);
    changed();
  };
  button.onclick = () => {
    const option = (/** @type {string} */ value) => h("option", { value, selected: value === chosen }, (value || `This browser's (${OF_BROWSER})`).replaceAll("_", " "));
    showDialog({ title: "Time zone" }, [
      h("label", {}, "Show all times in", h("select", { name: "zone", onchange }, [...new Set(["", "UTC", ...Intl.supportedValuesOf("timeZone"), chosen])].map(option))),
      h("p.soft", {}, "This browser remembers your choice. Schedules keep firing in their own zones."),
    ], h("div.row", {}, h("button.solid.end", {}, "Done")));
  };
}

/**
 * Upholds DISPLAY-1: the zone that must stand beside a timing, because its rules follow other clocks than the reader's.
 *
 * @param {Schedule} schedule
 */
export function otherZoneOf({ timing, status }) {
  const own = timing.time_zone || "UTC";
  const followsClocks = timing.include?.some((rule) => rule.cron || rule.quartz || rule.calendar || rule.at_local_time);
  if (!followsClocks || status?.by_hand || own === zoneName()) return undefined;
  return own;
}

/** @param {Schedule} schedule @returns {string} As in `every day at 03:00 (UTC)`. */
export function timingWithZone(schedule) {
  const other = otherZoneOf(schedule);
  return other ? `${timingInWords(schedule)} (${other})` : timingInWords(schedule);
}

/** An expectation is not exact to the second. @param {string | number} at */
export const nextMinute = (at) => Math.ceil(new Date(at).getTime() / MINUTE) * MINUTE;

/** An expected end, rounded up, but not past a deadline that it meets. @param {string} end @param {string} due */
export function roundedEnd(end, due) {
  if (Date.parse(end) > Date.parse(due)) return nextMinute(end);
  return Math.min(nextMinute(end), Date.parse(due));
}
