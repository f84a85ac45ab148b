// Schedules: finds some of up to a million, and shows how all of them do. The node filters, sorts and pages.

import { Refused, may, read, viewable, withQuery } from "./api.js";
import { say } from "./dialogs.js";
import { h } from "./dom.js";
import { holdsOf, pauseMany, resume } from "./pauses.js";
import { legend, strip } from "./strip.js";
import { away, coming, count, link, now, short } from "./words.js";

/** @import { Page, Schedule, Shell } from "./types" */

const ROWS = 50;
/** Most pages of the node that one page here has. */
const PAGES = 20;
/** Most schedules that one dialog changes. */
const CHANGED_MAX = 1_000;
/** The states to choose from, with the word of the filter. */
const CHOICES = [["All", ""], ["Failing", "state:failing"], ["Paused", "state:paused"], ["Active", "state:active"], ["Completed", "state:completed"]];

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
        const page = await list({ filter, page_size: 500 }, token);
        for (const schedule of page.schedules) if (chosen.size < CHANGED_MAX) chosen.set(schedule.name, schedule);
        token = page.next;
      } while (token && chosen.size < CHANGED_MAX);
      if (token) say([`These are the first ${CHANGED_MAX}. Narrow the filter for the others.`]);
    } catch (error) {
      say([/** @type {Error} */ (error).message]);
    }
    redraw();
  };

  return {
    title: filter || "Schedules",
    every: 5_000,
    async load() {
      /** @type {Schedule[]} */
      const found = [];
      let token = query.get("from") ?? "";
      // The node looks at so many schedules for a page, and few of them may fit.
      for (let pages = 0; pages < PAGES && found.length < ROWS && (token || !pages); pages++) {
        const page = await list({ filter, page_size: ROWS - found.length, recent_count: 60, with_words: true }, token).catch((error) => {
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
      h("div.head", {}, h("h1", {}, "Schedules"), h("nav.choices", { "aria-label": "State" }, CHOICES.map(([label, word]) => choice(label, word, filter))), may("EDIT") && h("a.button", { href: "#/new" }, "New")),
      schedules.length > 0
        ? h("table.schedules", {},
          h("thead", {}, h("tr", {},
            h("th.pick", {}, choosable().length > 0 && h("input", { type: "checkbox", "aria-label": "Select all on this page", checked: choosable().every(({ name }) => chosen.has(name)), onchange: toggleAll })),
            ["Schedule", "Fires", "Next"].map((head) => h("th", {}, head)), h("th.cells", {}, "Last 60 instants"))),
          h("tbody", {}, schedules.map((schedule) => row(schedule, chosen.has(schedule.name), () => toggle(schedule)))))
        : nothing(filter, wrong),
      h("div.pages", {},
        query.get("from") && h("a.button", { href: address({ filter }) }, "First page"),
        next && h("a.button", { href: address({ filter, from: next }) }, schedules.length < ROWS ? "Search further" : "Next page")),
      schedules.length > 0 && legend(),
      chosen.size > 0 && h("div.chosen", { role: "region", "aria-label": "Selected schedules" },
        h("b", {}, `${count(chosen.size, "schedule")} chosen`),
        next && chosen.size < CHANGED_MAX && h("button", { onclick: chooseMatching }, filter ? "Select all that match" : "Select all"),
        h("button", { onclick: () => pauseMany([...chosen.values()]) }, "Pause…"),
        h("button", { onclick: () => resume([...chosen.values()]) }, "Resume…"),
        h("button", { onclick: () => { chosen.clear(); redraw(); } }, "Select none")),
    ],
  };
}

/**
 * Reads one page of the schedules that the reader may view. Namespaces follow each other in order of name.
 *
 * @param {Record<string, any>} query
 * @param {string} place - A namespace, a slash, and the node's token within it. Empty: the first page.
 * @returns {Promise<{ schedules: Schedule[], next: string }>}
 */
async function list(query, place) {
  const all = viewable();
  const [namespace, token] = place ? place.split(/\/(.*)/) : all;
  if (!all.includes(namespace)) return { schedules: [], next: "" };
  const { schedules = [], next_page_token: more } = await read(`v1/namespaces/${namespace}/schedules`, { ...query, page_token: place && token });
  const following = all[all.indexOf(namespace) + 1];
  return { schedules, next: more ? `${namespace}/${more}` : following ? `${following}/` : "" };
}

/** The place of an empty list. A pasted name leads to its page. @param {string} filter @param {string} wrong */
function nothing(filter, wrong) {
  const [, namespace, id, run] = /^namespaces\/([\w.-]+)\/schedules\/([\w.@-]+)(?:\/runs\/([\w.-]+))?$/.exec(filter) ?? /^([\w.-]+)\/([\w.@-]+)\/(\d{8}T[\w.-]+)$/.exec(filter) ?? [];
  const name = `namespaces/${namespace}/schedules/${id}${run ? `/runs/${run}` : ""}`;
  if (id) return h("p.calm", {}, "Open ", h("a.found", { href: link(name) }, short(name)));
  return h("p.calm", {}, filter ? "No schedule matches. " : "There is no schedule yet. ", h("span.soft", {}, wrong
    ? wrong.split("`").map((part, index) => (index % 2 ? h("code", {}, part) : part))
    : ["The filter takes parts of names, labels (", h("code", {}, "team=billing"), ") and states (", h("code", {}, "state:paused"), ")."]));
}

/** @param {Record<string, string>} query */
const address = (query) => withQuery("#/schedules", query);

/** @param {string} label @param {string} word @param {string} filter */
function choice(label, word, filter) {
  const others = filter.split(/\s+/).filter((one) => one && !one.startsWith("state:"));
  const isHere = word ? filter.split(/\s+/).includes(word) : !filter.includes("state:");
  return h("a", { href: address({ filter: [...others, word].join(" ").trim() }), "aria-current": isHere && "true" }, label);
}

/** @param {Schedule} schedule @param {boolean} isChosen @param {() => void} toggle */
function row(schedule, isChosen, toggle) {
  const { name, timing, status = {} } = schedule;
  const [namespace, own] = short(name).split("/");
  const zone = status.leader_time_zone || (timing.time_zone && timing.time_zone !== "UTC" ? timing.time_zone : "");
  return h("tr", { "data-key": name, "aria-selected": isChosen && "true" },
    h("td.pick", {}, may("RUN", name) && h("input", { type: "checkbox", "aria-label": `Choose ${short(name)}`, checked: isChosen, onchange: toggle })),
    h("td.name", {}, h("a", { href: link(name) }, h("span.soft", {}, namespace, "/"), own)),
    h("td.fires", {}, status.words?.timing, zone && h("span.soft", {}, " ", zone.split("/").at(-1)?.replaceAll("_", " "))),
    h("td.next", {}, nextInWords(schedule)),
    h("td.cells", {}, status.items ? status.items.summary : strip(status.recent)));
}

/** @param {Schedule} schedule */
function nextInWords(schedule) {
  const { state, status = {} } = schedule;
  const next = status.next_times?.[0];
  if (state === "PAUSED") return h("span.wait", { title: holdsOf(schedule).map(({ reason }) => reason).join("; ") }, "paused");
  if (status.freeze) return h("span.wait", { title: `by calendar ${status.freeze.calendar}` }, "frozen");
  if (state === "COMPLETED" || !next) return h("span.soft", {}, state === "COMPLETED" ? "completed" : "never");
  const isLate = Date.parse(next) < now() - 3_000;
  if (isLate) return h("span.bad", {}, "due ", h("time", { datetime: next }, away(next)));
  return h("time", { datetime: next, "data-coming": true }, coming(next));
}
