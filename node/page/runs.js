// Runs: the ledger of all schedules or of one, by state and time, and for each run whether its work is done by now.
//
// - QUERY-1: the address has the whole question, so it can be sent to others.

import { Refused, may, read, withQuery } from "./api.js";
import { aside } from "./chart.js";
import { h } from "./dom.js";
import { repairAll } from "./repair.js";
import { badge } from "./strip.js";
import { timelineChart } from "./timeline.js";
import { FAILED, STATES, link, now, scheduleOf, short, why } from "./words.js";
import { DAY, HOUR, MINUTE, brief, fromWall, lastNight, moment, wall } from "./zone.js";

/** @import { Child, Page, Period, Run, Shell, Timeline } from "./types" */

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

  /** @param {string} label @param {string[][]} all @param {string} key @param {string} now @param {Record<string, string>} [more] */
  const choices = (label, all, key, now, more) => h("nav.chips", { "aria-label": label },
    all.map(([text, value]) => h("a", { href: address({ [key]: value, ...more }), "aria-current": value === now && "true" }, text)));
  /** @param {(values: Record<string, string>) => Record<string, string>} changes */
  const goTo = (changes) => (/** @type {SubmitEvent} */ event) => {
    event.preventDefault();
    location.hash = address(changes(/** @type {any} */ (Object.fromEntries(new FormData(/** @type {HTMLFormElement} */ (event.target))))));
  };
  const time = (/** @type {string} */ label, /** @type {string} */ name, /** @type {number} */ at) =>
    h("label", {}, label, h("input", { type: "datetime-local", name, value: at >= 0 && wall(at).slice(0, 16) }));
  const inWords = () => [from >= 0 && `from ${brief(from)}`, to >= 0 ? `until ${brief(to)}` : from >= 0 && "until now"].filter(Boolean).join(" ");

  return {
    title: "Runs",
    every: 8_000,
    async load() {
      [from, to] = rangeOf(given);
      // A mistake in the question must leave its form on the page.
      await list().catch((error) => (error.code === 400 ? [rows, next, wrong] = [[], "", error.message] : Promise.reject(error)));
      if (hasTimeline()) timeline.poll();
    },
    draw: () => [
      h("div.head", {},
        h("h1", {}, "Runs", namespace !== "-" && [h("span.soft", {}, " of "), own === "-" ? namespace : h("a", { href: link(parent) }, schedule)]),
        h("div.do", {}, schedule && h("a.button", { href: address({ schedule: "" }) }, "All schedules"),
          !wrong && state !== "due,running" && may("RUN", namespace === "-" ? undefined : parent) && h("button", { onclick: repair }, "Repair all…"))),
      h("div.question", {},
        choices("State", CHOICES, "state", state),
        choices("Time", RANGES, "range", given.range ?? (given.from || given.to ? "other" : ""), { from: "", to: "" }),
        own === "-" && h("form", { role: "search", onsubmit: goTo((values) => ({ filter: values.filter.trim() })) },
          h("input", { type: "search", name: "filter", value: filter, placeholder: "backup team=ops", "aria-label": "Filter by name or label", spellcheck: "false", maxlength: 200 }), h("button", {}, "Filter"))),
      h("details.range", {}, h("summary", {}, inWords() ? `Due ${inWords()}` : "Due at any time"),
        h("form", { onsubmit: goTo((values) => ({ range: "", from: stamp(fromWall(values.from)), to: stamp(fromWall(values.to)) })) },
          time("From", "from", from), time("Until", "to", to), h("button", {}, "Show"))),
      h("section.night", {}, hasTimeline() && timeline.draw(chart)),
      wrong ? h("p.wrong", { role: "alert" }, wrong) : rows.length
        ? h("table.runs", {}, h("thead", {}, h("tr", {}, ["Due", "Schedule", "Result", "Is its work done?"].map((head) => h("th", {}, head)))),
          h("tbody", {}, rows.map((one) => ("name" in one ? runRow(one) : owedRow(one)))))
        : h("p.calm", {}, next ? "No matches so far, but there is more to search." : isOwed ? "No such period is owed." : "The ledger has no such run."),
      h("div.pages", {},
        page && h("a.button", { href: address(given.range ? { from: "", to: "" } : {}) }, "First page"),
        // A token holds only for the same range.
        next && h("a.button", { href: address({ from: stamp(from), to: stamp(to), page: next }) }, rows.length < ROWS ? "Search further" : isOwed ? "Next page" : "Older")),
    ],
  };
}

/** @param {string} schedule @param {string | undefined} run @param {string} time @param {Child} result @param {Child} work */
function row(schedule, run, time, result, work) {
  const [namespace, own] = short(schedule).split("/");
  return h("tr", { "data-key": run ?? `${schedule} ${time}` },
    h("td.due", {}, run ? h("a", { href: link(run) }, moment(time)) : moment(time)),
    h("td.name", {}, h("a", { href: link(schedule) }, h("span.soft", {}, namespace, "/"), own)),
    h("td.result", {}, result), h("td.work", {}, work));
}

/** @type {Record<string, string>} */
const TRIGGERS = { MANUAL: "by hand", BACKFILL: "backfill", RESUME: "resume", REPEAT: "repeat" };
/** The answer for each state of a period, if the run has not succeeded itself. @type {Record<Period["state"], [string, string]>} */
const ANSWERS = {
  SERVED: ["b", "✓ Made up for"], OWED: ["b.bad", "Still owed"], OPEN: ["b.wait", "Under way"], UNKNOWN: ["b.unknown", "Not known"], EXCUSED: ["b", "Excused"], BLURRED: ["b", "Not known"],
};

/** @param {Run} run */
function runRow(run) {
  const { name, state, period, trigger = "" } = run;
  const result = [badge(state), " ", h("span.soft", {}, [TRIGGERS[trigger], why(run)].filter(Boolean).map((text, index) => [index > 0 && " · ", h("bdi", {}, text)]))];
  const isOwn = state === "SUCCEEDED" || period?.run === name;
  const [tag, answer] = period ? ANSWERS[period.state] : ["b", "No"];
  const more = period?.run ? h("a", { href: link(period.run), title: period.text }, period.actor ? `by ${period.actor}` : "by another run", period.run_time && ` at ${brief(period.run_time)}`)
    : period ? period.state === "EXCUSED" && period.text?.replace(/^excused:? /, "") : "(by hand, so nothing is owed)";
  const work = isOwn ? h("span.soft", {}, state === "SUCCEEDED" ? "Yes" : "Not yet") : [h(tag, {}, period?.state === "SERVED" && !STATES[state].tone ? "Yes" : answer), " ", h("span.soft", {}, more)];
  return row(scheduleOf(name), name, run.nominal_time, result, work);
}

/** @param {Period} period */
const owedRow = ({ schedule = "", run, end_time: time, text = "" }) =>
  row(schedule, run, time, h("span.soft", {}, text.replace(/^owed: /, "")), h(ANSWERS.OWED[0], {}, ANSWERS.OWED[1]));
