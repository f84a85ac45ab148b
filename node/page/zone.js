// The reader's time zone, and all times in words that depend on a zone.
//
// - DISPLAY-1: every time on every page is in the one zone that the reader chose. A time of another zone names that zone.
// - DISPLAY-2: a time that is not today has its date.

import { h, patch } from "./dom.js";
import { now } from "./words.js";

/** @typedef {string | number} At - RFC 3339, or milliseconds since 1970. */

/** The key of the choice in the browser's storage. */
const KEY = "zone";
const DAYS = ["Sun", "Mon", "Tue", "Wed", "Thu", "Fri", "Sat"];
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

/**
 * The time on the clocks of a schedule, to stand beside that of the reader.
 *
 * @param {At} at
 * @param {string} [zone] - Absent: UTC.
 * @returns {string} `03:00:00 in Europe/Berlin`. Empty if the reader's clocks show the same.
 */
export const alsoIn = (at, zone = "UTC") => (formatOf(zone) && wall(at, zone) !== wall(at) ? `${wall(at, zone).slice(11)} in ${zone}` : "");

/**
 * Puts the times in a sentence of the node into the reader's zone. Only the given instants change, because a sentence may
 * quote a message of a user.
 *
 * @param {string} sentence
 * @param {(string | undefined)[]} instants
 */
export const retimed = (sentence, instants) => sentence.replace(/(?<=[ (])\d{4}-\d\d-\d\dT[\d:.]+Z/g, (time) =>
  (instants.some((at) => at && Date.parse(at) === Date.parse(time)) ? moment(time) : time));

/**
 * Takes up the stored choice, and lets a button change it.
 *
 * @param {HTMLElement} button
 * @param {HTMLDialogElement} dialog
 * @param {() => void} changed - Called after each choice, also one in another tab.
 */
export function offerZones(button, dialog, changed) {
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
    patch(dialog, []);
    dialog.append(h("form", { method: "dialog" }, h("h2", {}, "Time zone"),
      h("label", {}, "Show all times in", h("select", { name: "zone", onchange }, [...new Set(["", "UTC", ...Intl.supportedValuesOf("timeZone"), chosen])].map(option))),
      h("p.soft", {}, "This browser remembers your choice. Schedules keep firing in their own zones."),
      h("div.do", {}, h("button.main", {}, "Done"))));
    dialog.showModal();
  };
}
