// Schedules: finds some of up to a million, and shows how all of them do. The node filters, sorts and pages.

import { Refused, listSchedules, may, withQuery } from "./api.js";
import { say } from "./dialogs.js";
import { h } from "./dom.js";
import { segments, stateInList, timeInList, withCode } from "./listing.js";
import { empty, icon, pageHead, scheduleLink } from "./parts.js";
import { holdsOf, pauseMany, resume } from "./pauses.js";
import { legend, strip } from "./strip.js";
import { away, capital, coming, count, health, link, now, pasted, short, timingInWords } from "./words.js";
import { HOUR, otherZoneOf } from "./zone.js";

/** @import { Child, Page, Schedule, Shell } from "./types" */

const ROWS = 50;
/** Most pages of the node that one page here has. */
const PAGES = 20;
/** Most schedules that one dialog changes. */
const CHANGED_MAX = 1_000;
/** The states to choose from, with the word of the filter. */
const CHOICES = [["All", ""], ["In trouble", "state:failing"], ["Paused", "state:paused"], ["Active", "state:active"], ["Completed", "state:completed"]];

/** @param {Shell} shell @returns {Page} */
export function schedulesPage({ query, redraw }) {
  const filter = query.get("filter") ?? "";
  /** @type {Schedule[]} */
  let schedules = [];
  let next = "";
  /** The reason why the node does not take the filter. */
  let wrong = "";
  /** @type {Map<string, Schedule>} */
  const chosen = new Map();

  /** @param {Schedule} schedule */
  const toggle = (schedule) => {
    if (!chosen.delete(schedule.name)) chosen.set(schedule.name, schedule);
    redraw();
  };
  /** Those of this page that the reader may pause. */
  const choosable = () => schedules.filter(({ name }) => may("RUN", name));
  const toggleAll = () => {
    const isAll = choosable().every(({ name }) => chosen.has(name));
    for (const schedule of choosable()) isAll ? chosen.delete(schedule.name) : chosen.set(schedule.name, schedule);
    redraw();
  };
  /** Chooses all that match, beyond this page. */
  const chooseMatching = async () => {
    let token = "";
    try {
      do {
        const page = await listSchedules({ filter, page_size: 500 }, token);
        for (const schedule of page.schedules) if (chosen.size < CHANGED_MAX) chosen.set(schedule.name, schedule);
        token = page.next;
      } while (token && chosen.size < CHANGED_MAX);
      if (token) say([`These are the first ${CHANGED_MAX}. Narrow the filter for the others.`]);
    } catch (error) {
      say([/** @type {Error} */ (error).message]);
    }
    redraw();
  };

  function table() {
    const isAll = choosable().every(({ name }) => chosen.has(name));
    const hasBoxes = choosable().length > 0;
    return h("div.card", {}, h("table.listing.schedules", {},
      h("thead", {}, h("tr", {},
        hasBoxes && h("th.pick", {}, checkbox("Select all on this page", isAll, toggleAll)),
        ["Schedule", "State", "Fires", "Next", "Recent runs"].map((head) => h("th", {}, head)))),
      h("tbody", {}, schedules.map((schedule) => {
        const { name } = schedule;
        const box = may("RUN", name) && checkbox(`Choose ${short(name)}`, chosen.has(name), () => toggle(schedule));
        return h("tr", { "data-key": name }, hasBoxes && h("td.pick", {}, box), cells(schedule));
      }))));
  }

  return {
    title: filter || "Schedules",
    every: 5_000,
    async load() {
      /** @type {Schedule[]} */
      const found = [];
      let token = query.get("from") ?? "";
      // The node looks at so many schedules for a page, and few of them may fit.
      for (let pages = 0; pages < PAGES && found.length < ROWS && (token || !pages); pages++) {
        const page = await listSchedules({ filter, page_size: ROWS - found.length, recent_count: 60, with_words: true }, token).catch((error) => {
          wrong = (error instanceof Refused && error.fields.find(({ field }) => field === "filter")?.message) || "";
          return wrong ? { schedules: [], next: "" } : Promise.reject(error);
        });
        found.push(...(page.schedules));
        token = page.next;
      }
      [schedules, next] = [found, token];
      // The dialog names the versions that are on the screen.
      for (const schedule of schedules) if (chosen.has(schedule.name)) chosen.set(schedule.name, schedule);
    },
    draw: () => [
      pageHead("Schedules", filter && ["Matching ", h("code", {}, filter)],
        may("EDIT") && h("a.button.solid", { href: "#/new" }, icon("plus"), "New")),
      h("div.toolbar", {}, segments("State", CHOICES.map(([label, word]) => choice(label, word, filter)))),
      schedules.length > 0 ? table() : nothing(filter, wrong, next),
      h("div.row", {},
        query.get("from") && h("a.button", { href: address({ filter }) }, "First page"),
        next && h("a.button.end", { href: address({ filter, from: next }) },
          schedules.length < ROWS ? "Search further" : "Next page", icon("right"))),
      schedules.length > 0 && legend(),
      chosen.size > 0 && h("div.card.row.selection", { role: "region", "aria-label": "Selected schedules" },
        h("b", {}, `${count(chosen.size, "schedule")} chosen`),
        next && chosen.size < CHANGED_MAX && h("button", { onclick: chooseMatching }, filter ? "Select all that match" : "Select all"),
        h("button", { onclick: () => pauseMany([...chosen.values()]) }, "Pause…"),
        h("button", { onclick: () => resume([...chosen.values()]) }, "Resume…"),
        h("button.quiet", { onclick: () => { chosen.clear(); redraw(); } }, "Select none")),
    ],
  };
}

/** The place of an empty list. A pasted name leads to its page. @param {string} filter @param {string} wrong @param {string} next */
function nothing(filter, wrong, next) {
  const name = pasted(filter);
  if (name) return empty("find", short(name), undefined, h("a.button.primary.found", { href: link(name) }, "Open"));
  if (next) return empty("find", "No matches so far", "There is more to search.");
  if (!filter) return empty("schedules", "There is no schedule yet", "A schedule says what to run, and when.");
  const hint = "The filter takes parts of names, a namespace, an item, labels (`team=billing`) and states (`state:paused`).";
  return empty("find", "No schedule matches", withCode(wrong || hint), h("a.button", { href: address({}) }, "Show all"));
}

/** @param {Record<string, string>} query */
const address = (query) => withQuery("#/schedules", query);

/** @param {string} label @param {string} word @param {string} filter */
function choice(label, word, filter) {
  const others = filter.split(/\s+/).filter((one) => one && !one.startsWith("state:"));
  const isHere = word ? filter.split(/\s+/).includes(word) : !filter.includes("state:");
  return { text: label, href: address({ filter: [...others, word].join(" ").trim() }), isChosen: isHere };
}

/** @param {string} label @param {boolean} checked @param {() => void} onchange */
const checkbox = (label, checked, onchange) =>
  h("label", {}, h("input", { type: "checkbox", checked, onchange }), h("span.unseen", {}, label));

/** @param {Schedule} schedule @returns {Child[]} */
function cells(schedule) {
  const { name, status = {} } = schedule;
  return [
    h("td.name", {}, scheduleLink(name), status.ownership && h("small.soft", { title: "Its owner" }, ` ${status.ownership.owner}`)),
    h("td.status", { title: holdsOf(schedule).map(({ reason }) => reason).join("; ") },
      h("div", {}, health(schedule).map((word) => stateInList(...word)))),
    h("td.timing", { title: !status.by_hand && status.words?.timing }, capital(timingInWords(schedule)), zoneOf(schedule)),
    h("td.next", {}, nextInWords(schedule)),
    h("td.recent", {}, status.items ? `Items: ${status.items.summary}` : strip(status.recent)),
  ];
}

/** @param {Schedule} schedule */
function zoneOf(schedule) {
  const zone = otherZoneOf(schedule);
  if (!zone) return undefined;
  return [" ", h("small", {}, `(${zone.split("/").at(-1)?.replaceAll("_", " ")})`)];
}

/** @param {Schedule} schedule @returns {Child} */
function nextInWords({ state, status = {} }) {
  const next = status.next_times?.[0];
  if (state !== "ACTIVE" || !next) return undefined;
  const distance = Date.parse(next) - now();
  if (distance < -3_000) return h("span.bad", {}, "due ", h("time", { datetime: next }, away(next)));
  return distance < HOUR ? h("time", { datetime: next, "data-coming": true }, coming(next)) : timeInList(next);
}
