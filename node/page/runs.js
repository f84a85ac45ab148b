// Runs: the ledger of all schedules or of one, by state and time, and for each run whether its work is done by now.
//
// - QUERY-1: the address has the whole question, so it can be sent to others.
//
// An address is `#/runs?state=failed,timed_out&range=24h&filter=team=billing`. `state=owed` lists owed periods, even those
// without rows. `from` and `to` replace `range`. `schedule` is `billing/mail`, or `billing/-` for a namespace.

import { Refused, may, read, withQuery } from "./api.js";
import { aside } from "./chart.js";
import { h } from "./dom.js";
import { heldUpPanel, ledgerTable } from "./ledger.js";
import { segments, withCode } from "./listing.js";
import { empty, icon, pageHead, panel } from "./parts.js";
import { repairAll } from "./repair.js";
import { timelineChart } from "./timeline.js";
import { FAILED, link, now } from "./words.js";
import { DAY, HOUR, MINUTE, fromWall, lastNight, wall, when } from "./zone.js";

/** @import { Attention, Page, Period, Run, Shell, Timeline } from "./types" */

const ROWS = 50;
/** Most pages of the node for one page here. The node looks at so many rows for a page, and few of them may fit. */
const PAGES = 10;
const CHOICES = [["All", ""], ["Failed", FAILED], ["Still owed", "owed"], ["Not over", "due,running"]];
const RANGES = [["Last night", "night"], ["1 h", "1h"], ["24 h", "24h"], ["7 days", "7d"], ["Any time", ""]];
/** The length of each range, and the round time at which it begins. @type {Record<string, [number, number]>} */
const LENGTHS = { "1h": [HOUR, MINUTE], "24h": [DAY, 30 * MINUTE], "7d": [7 * DAY, HOUR] };

/** The range of an address, in milliseconds. `NaN`: it is open at that end. @param {Record<string, string>} given */
function rangeOf({ range, from, to }) {
  if (from || to) return [Date.parse(from), Date.parse(to)];
  const [length, round] = LENGTHS[range] ?? [];
  return range === "night" ? lastNight() : [Math.floor((now() - length) / round) * round, NaN];
}

/** @param {number} at */
const stamp = (at) => (Number.isNaN(at) ? "" : new Date(at).toISOString());

/** @param {Shell} shell @returns {Page} */
export function runsPage({ query, redraw }) {
  const { page = "", ...given } = Object.fromEntries(query);
  const { state = "", schedule = "", filter = "" } = given;
  // Any other text could lead to another place of this host.
  const [, namespace = "-", own = "-"] = /^([\w-][\w.-]*)\/([\w-][\w.@-]*)$/.exec(schedule) ?? [];
  const parent = `namespaces/${namespace}/schedules/${own}`;
  const isOwed = state === "owed";
  const states = isOwed ? [] : state.toUpperCase().split(",").filter(Boolean);
  let [from, to, next, wrong] = [NaN, NaN, "", ""];
  /** @type {(Run | Period)[]} */
  let rows = [];

  const question = () => ({ filter, from_time: stamp(from), to_time: stamp(to) });
  /** @param {Record<string, string>} changes */
  const address = (changes) => withQuery("#/runs", { ...given, ...changes });
  const repair = () => repairAll(parent, { filter, from_time: stamp(from || 0), to_time: stamp(to) || undefined });
  const chart = timelineChart(redraw, filter);
  const timeline = aside(() => /** @type {Promise<Timeline>} */ (read(`v1/namespaces/${namespace}:timeline`, question())), 10_000, redraw);
  const hasTimeline = () => own === "-" && !page && !wrong && from < now();
  const attention = aside(() => /** @type {Promise<Attention>} */ (read(`v1/namespaces/${namespace}:attention`)), 10_000, redraw);
  const isAboutFailures = () => (isOwed || states.includes("FAILED")) && rows.length > 0;

  async function list() {
    const isTime = (/** @type {string | undefined} */ text) => !text || Date.parse(text) >= 0;
    if (!isTime(given.from) || !isTime(given.to)) throw new Refused({ code: 400, message: "`from` and `to` in the address must be times such as 2027-01-31T18:00:00Z." });
    if (schedule && namespace === "-") throw new Refused({ code: 400, message: "`schedule` in the address must be a name such as billing/mail, or billing/- for a namespace." });
    const found = [];
    let token = page;
    for (let pages = 0; pages < PAGES && found.length < ROWS && (token || !pages); pages++) {
      /** @type {object} */
      const more = { ...question(), page_size: ROWS - found.length, page_token: token };
      const answer = await (isOwed ? read(`v1/${parent}:owed`, more) : read(`v1/${parent}/runs`, { ...more, states, with_periods: true }));
      found.push(...answer.runs ?? answer.periods ?? []);
      token = answer.next_page_token ?? "";
    }
    [rows, next, wrong] = [found, token, ""];
  }

  /** @param {string[][]} all @param {string} key @param {string} chosen @param {Record<string, string>} [more] */
  const choices = (all, key, chosen, more) =>
    all.map(([text, value]) => ({ text, href: address({ [key]: value, ...more }), isChosen: value === chosen }));
  /** @param {(values: Record<string, string>) => Record<string, string>} changes */
  const goTo = (changes) => (/** @type {SubmitEvent} */ event) => {
    event.preventDefault();
    location.hash = address(changes(/** @type {any} */ (Object.fromEntries(new FormData(/** @type {HTMLFormElement} */ (event.target))))));
  };
  const time = (/** @type {string} */ label, /** @type {string} */ name, /** @type {number} */ at) =>
    h("label", {}, label, h("input", { type: "datetime-local", name, value: at >= 0 && wall(at).slice(0, 16) }));

  function head() {
    const subject = own === "-" ? namespace : h("a", { href: link(parent) }, schedule);
    const mayRepair = !wrong && state !== "due,running" && may("RUN", namespace === "-" ? undefined : parent);
    return pageHead(["Runs", namespace !== "-" && [h("span.soft", {}, " of "), subject]], rangeInWords(from, to),
      schedule && h("a.button", { href: address({ schedule: "" }) }, "All schedules"),
      mayRepair && h(isAboutFailures() ? "button.solid" : "button", { onclick: repair }, icon("repair"), "Repair all…"));
  }

  function toolbar() {
    const range = given.range ?? (given.from || given.to ? "other" : "");
    const setRange = goTo((values) => ({ range: "", from: stamp(fromWall(values.from)), to: stamp(fromWall(values.to)) }));
    return h("div.toolbar", {},
      segments("State", choices(CHOICES, "state", state)),
      segments("Time", choices(RANGES, "range", range, { from: "", to: "" })),
      h("details.range", { onkeydown: closeOnEscape }, h("summary.button", {}, icon("schedules"), "Range"),
        h("form.card", { onsubmit: setRange }, time("From", "from", from), time("Until", "to", to), h("button.primary", {}, "Show"))),
      own === "-" && h("form", { role: "search", "aria-label": "Runs", onsubmit: goTo((values) => ({ filter: values.filter.trim() })) },
        h("input", {
          type: "search", name: "filter", value: filter, placeholder: "backup team=ops",
          "aria-label": "Filter by name or label", spellcheck: "false", maxlength: 200,
        }),
        h("button", {}, "Filter")));
  }

  function answer() {
    if (wrong) return h("p.note.bad", { role: "alert" }, withCode(wrong));
    if (rows.length > 0) return h("div.card", {}, ledgerTable(rows));
    if (next) return empty("find", "No matches so far", "There is more to search.");
    const title = isOwed ? "No such period is owed" : "The ledger has no such run";
    return empty("runs", title, query.size > 0 ? "Try another state, range or filter." : "Runs appear here when a schedule fires.");
  }

  function pages() {
    const onward = isOwed ? "Next page" : "Older";
    // A token holds only for the same range.
    const href = address({ from: stamp(from), to: stamp(to), page: next });
    return h("div.row", {},
      page && h("a.button", { href: address(given.range ? { from: "", to: "" } : {}) }, "First page"),
      next && h("a.button.end", { href }, rows.length < ROWS ? "Search further" : onward, icon("right")));
  }

  return {
    title: "Runs",
    every: 8_000,
    async load() {
      [from, to] = rangeOf(given);
      // A mistake in the question must leave its form on the page.
      await list().catch((error) => (error.code === 400 ? [rows, next, wrong] = [[], "", error.message] : Promise.reject(error)));
      if (hasTimeline()) timeline.poll();
      if (isAboutFailures()) attention.poll();
    },
    draw: () => [
      head(),
      toolbar(),
      answer(),
      pages(),
      heldUpPanel(rows, attention.answer?.concerns ?? []),
      hasTimeline() && panel("Timeline", { kind: "night" }, h("div.pad", {}, timeline.draw(chart))),
    ],
  };
}

/** @param {number} from @param {number} to */
function rangeInWords(from, to) {
  const inSentence = (/** @type {number} */ at) => when(at).replace("Today", "today");
  if (from >= 0) return `Due from ${inSentence(from)} until ${to >= 0 ? inSentence(to) : "now"}.`;
  return to >= 0 ? `Due until ${inSentence(to)}.` : "Due at any time.";
}

/** The open form covers the list. @param {KeyboardEvent} event */
function closeOnEscape(event) {
  if (event.key !== "Escape") return;
  const details = /** @type {HTMLDetailsElement} */ (event.currentTarget);
  details.open = false;
  details.querySelector("summary")?.focus();
}
