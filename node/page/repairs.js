// Repairs that have started: their list, the page of one, and their rows on other pages. repair.js plans and starts them.
//
// - FOLLOW-1: a bar counts the runs that have succeeded, so it is full only when the work is done.

import { change, may, readLatest, withQuery } from "./api.js";
import { ask, reason } from "./dialogs.js";
import { h } from "./dom.js";
import { badge, empty, figure, icon, pageHead, panel, scheduleLink } from "./parts.js";
import { button, isButton, sentence } from "./steps.js";
import { away, count, link, short, span } from "./words.js";
import { casual, inZone, when } from "./zone.js";

/** @import { Child, Page, RepairStatus, RepairStatus_Part as Part, RepairStatus_State as State, Shell } from "./types" */

/** Repairs on one page of the list, and in a panel. */
const [ROWS, PANEL_ROWS] = [30, 5];

/** @type {Record<State, [tone: string, word: string, shape?: string]>} */
const LOOKS = {
  RUNNING: ["run", "Running"],
  WAITING: ["wait", "Waiting"],
  COMPLETED: ["ok", "Completed"],
  FAILED: ["bad", "Failed"],
  STOPPED: ["idle", "Stopped", "out"],
};

/** @param {Shell} shell @returns {Page} */
export function repairsPage({ query }) {
  const page = query.get("page");
  /** @type {{ repairs?: RepairStatus[], next_page_token?: string }} */
  let answer = {};
  /** The open repairs are on the first page, however old they are. @type {typeof answer} */
  let open = {};
  return {
    title: "Repairs",
    every: 3_000,
    async load() {
      const list = (/** @type {object} */ more) => readLatest(withQuery("v1/namespaces/-/repairs", { page_size: ROWS, ...more }));
      [answer, open] = await Promise.all([list({ page_token: page }), page ? {} : list({ only_open: true })]);
    },
    draw() {
      const { repairs = [], next_page_token: next } = answer;
      const { repairs: first = [] } = open;
      const part = (/** @type {string} */ title, /** @type {RepairStatus[]} */ some) =>
        some.length > 0 && panel(title, {}, h("ul", {}, some.map(row)));
      return [
        pageHead("Repairs", "A repair runs the work that schedules owe.", h("a.button", { href: "#/runs?state=owed" }, "What is still owed?")),
        repairs.length === 0 && empty("repair", "There is no repair", "Start one from a card on Now, or from the page Runs."),
        part("Open repairs", first),
        part("Earlier repairs", repairs.filter(({ name }) => !first.some((one) => one.name === name))),
        h("div.row", {},
          page && h("a.button", { href: "#/repairs" }, "First page"),
          next && h("a.button.end", { href: withQuery("#/repairs", { page: next }) }, "Older", icon("right"))),
      ];
    },
  };
}

/** @param {Shell} shell @returns {Page} */
export function repairPage({ path: name }) {
  /** @type {RepairStatus} */
  let repair = {};
  return {
    title: `Repair in ${namespaceOf(name)}`,
    every: 2_000,
    async load() {
      repair = await readLatest(`v1/${name}`);
    },
    draw() {
      const { summary = "", parts = [], part_count: all = 0 } = repair;
      const title = h("span.row", {}, `Repair in ${namespaceOf(name)}`, stateBadge(repair));
      return [
        pageHead(title, h("bdi", {}, repair.reason),
          // The parts downstream of a failed one still wait.
          !repair.end_time && may("RUN", name) && h("button", { onclick: () => stop(repair) }, "Stop the repair…"),
          !isOpen(repair) && h("a.button", { href: withQuery("#/runs", { state: "owed", schedule: `${namespaceOf(name)}/-` }) }, "What is still owed?")),
        h("div.card.repair.repair-state", { "data-key": "state" }, h("p", { role: "status" }, inWords(summary)), bar(repair)),
        figures(repair),
        panel("Parts", { kind: "parts", aside: h("small.end", {}, "Repair ", h("code", {}, short(name).replace("/repairs/", "/"))) }, h("ul", {}, parts.map(partRow),
          all > parts.length && h("li.repair.soft", {}, `and ${(all - parts.length).toLocaleString("en")} more`))),
        h("small", {}, "Downstream runs that only waited for this work start by themselves, and are not counted here."),
      ];
    },
  };
}

/** Open repairs, for another page. @param {RepairStatus[]} repairs @param {boolean} [hasMore] */
export const repairsPanel = (repairs, hasMore) => repairs.length > 0 &&
  panel("Open repairs", { kind: "repairs", aside: h("a.link.end", { href: "#/repairs" }, "All repairs") },
    h("ul", {}, repairs.slice(0, PANEL_ROWS).map(row),
      repairs.length > PANEL_ROWS && h("li.repair.soft", {}, `and ${hasMore ? "at least " : ""}${repairs.length - PANEL_ROWS} more`)));

/** @param {RepairStatus} repair */
const isOpen = ({ state }) => state === "RUNNING" || state === "WAITING";

const namespaceOf = (name = "") => name.split("/")[1];

/** @param {{ state?: State }} subject */
const stateBadge = ({ state = "WAITING" }) => badge(...LOOKS[state]);

/** Upholds VERBATIM-1: all after the first colon or bracket may quote a person or a run, and keeps its times. @param {string} text */
export function inWords(text) {
  const [own, quoted = ""] = text.split(/((?:: | \().*)/s);
  return inZone(own, casual) + quoted;
}

/** The schedules of a repair, as in `fin/post@lyon, close, undo and 4 more`. @param {RepairStatus} repair */
function subjectOf({ parts = [], part_count: all = 0 }) {
  const names = parts.map(({ schedule = "" }, index) => (index ? schedule.split("/")[3] : short(schedule)));
  return all > parts.length ? `${names.join(", ")} and ${(all - parts.length).toLocaleString("en")} more` : names.join(", ");
}

/** @param {RepairStatus} repair */
function row(repair) {
  const { name = "", actor, reason, start_time: start = "", summary = "" } = repair;
  return h("li.repair", { "data-key": name },
    h("div.row", {}, h("a.name", { href: link(name) }, `Repair of ${subjectOf(repair)}`), stateBadge(repair), h("small.end", {}, when(start))),
    h("p.soft", {}, actor && `By ${actor}: `, h("bdi", {}, reason)),
    h("p", {}, inWords(summary)),
    isOpen(repair) && bar(repair));
}

/** FOLLOW-1. @param {RepairStatus} repair */
const bar = ({ state = "WAITING", run_count: all = 0, succeeded_count: done = 0 }) => all > 0 &&
  h(`meter.${LOOKS[state][0]}`, { max: all, value: done, "aria-label": "Runs that have succeeded" });

/** @param {RepairStatus} repair */
function figures({ actor, start_time: start = "", end_time: end }) {
  return h("dl.card.figures.run-figures", {},
    figure("Started", when(start), h("time", { datetime: start }, away(start))),
    figure("Ended", end ? when(end) : h("span.soft", {}, "Not yet"), end && `After ${span(Date.parse(end) - Date.parse(start))}`),
    figure("Started by", h("bdi", {}, actor || "Not recorded")));
}

/** @param {Part} part @returns {Child} */
function partRow(part) {
  const { schedule = "", run, text, steps = [], run_count: all = 0, succeeded_count: done = 0 } = part;
  // The row has a link to its schedule, and one to its run.
  const offered = steps.filter((step) => isButton(step) && !(step.action === "INSPECT" && [schedule, run].includes(step.subject)));
  return h("li.repair", { "data-key": schedule },
    h("div.row", {}, scheduleLink(schedule), stateBadge(part),
      h("small.end", {}, `${done.toLocaleString("en")} of ${count(all, "run")} succeeded`)),
    (text || run) && h("p", {}, inWords(text ?? ""), " ", run && h("a", { href: link(run) }, "See the run")),
    steps.filter((step) => !isButton(step)).map(sentence),
    h("div.row.remedies", {}, offered.map((step) => button(step, { isApart: step.subject !== schedule }))));
}

/** @param {RepairStatus} repair */
const stop = ({ name = "" }) => ask({
  title: `Stop the repair in ${namespaceOf(name)}`,
  button: "Stop the repair",
  isGrave: true,
  about: () => [h("p", {}, "Its waiting runs are cancelled, and its running ones go on. The rest of the work stays owed, so a new repair can take it.")],
  fields: [reason("the database is down again")],
  async send({ reason, actor }, request_id) {
    await change("POST", `v1/${name}:stop`, { reason, actor, request_id });
    return ["The repair is stopped"];
  },
});
