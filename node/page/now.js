// Now: for the person on call. It shows the node's verdict on all namespaces that the reader may view.
//
// - NOW-1: the page concludes nothing. It shows the all-clear only if the leader gave it, in an answer that is not old.
// - NOW-2: the verdict does not wait for the timeline or the forecast.

import { may, read, readLatest, readSchedules, viewable } from "./api.js";
import { aside } from "./chart.js";
import { card, doubts } from "./concerns.js";
import { h } from "./dom.js";
import { forecastChart } from "./forecast.js";
import { repairAll } from "./repair.js";
import { legend } from "./strip.js";
import { timelineChart } from "./timeline.js";
import { FAILED, away, count, link, short } from "./words.js";

/** @import { Attention, Cluster, Concern, Page, Schedule, Shell } from "./types" */

/** Most schedules whose newest runs are read. */
const STRIPS = 200;

/** @param {Shell} shell @returns {Page} */
export function nowPage(shell) {
  /** @type {Attention} */
  let attention = {};
  /** @type {Map<string, Schedule>} */
  let known = new Map();
  const [night, drawNight] = [aside(() => read("v1/namespaces/-:timeline"), 10_000, shell.redraw), timelineChart(shell.redraw)];
  const [day, drawDay] = [aside(() => read("v1/namespaces/-:forecast", { whole_day: true }), 60_000, shell.redraw), forecastChart(shell.redraw)];

  return {
    every: 5_000,
    get title() {
      const urgent = shell.isOld ? "?" : attention.urgent_count;
      return urgent ? `(${urgent}) Now` : "Now";
    },
    async load() {
      /** @type {Attention} */
      const found = await readLatest("v1/namespaces/-:attention");
      const names = new Set([...found.concerns ?? [], ...found.past_concerns ?? []].flatMap(({ schedules = [] }) => schedules));
      const schedules = await readSchedules([...names].slice(0, STRIPS), { recent_count: 60 });
      known = new Map(schedules.map((schedule) => [schedule.name, schedule]));
      attention = found;
      // NOW-2
      if (viewable().length) for (const chart of [night, day]) chart.poll();
    },
    draw() {
      const { concerns = [], past_concerns: past = [], further_count: further = 0 } = attention;
      const namespaces = viewable();
      // NOW-1
      const hasVerdict = !shell.isOld && namespaces.length > 0 && !(attention.all_clear && attention.is_stale);
      const steps = concerns.flatMap(({ steps = [] }) => steps).filter(({ action, subject }) => action === "REPAIR" && may("RUN", subject));
      const repairs = new Set(steps.map(({ subject }) => subject));
      const cards = (/** @type {Concern[]} */ some) => some.map((concern) => card(concern, known));
      const calmer = (/** @type {string} */ title, /** @type {Concern[]} */ some) => some.length > 0 && [h("h2", {}, title), h("div.concerns", {}, cards(some))];
      return [
        h("div.head", {}, h("h1", {}, (hasVerdict && attention.headline) || "Now"), !shell.isOld && health(shell.cluster)),
        namespaces[0] !== "-" && h("p.soft", {}, namespaces.length ? `In ${namespaces.join(", ")}` : "This account may not view any namespace."),
        doubts(attention),
        hasVerdict && summary(attention),
        Boolean(attention.schedule_count) && h("p", {}, h("a", { href: `#/runs?state=${FAILED}&range=night` }, "What failed last night?")),
        repairs.size > 1 && h("div.do.all", {}, h("button.main", { onclick: () => repairAll("namespaces/-/schedules/-") }, "Repair all…")),
        h("div.concerns", {}, cards(concerns.filter(({ can_wait }) => !can_wait))),
        further > 0 && h("p.soft", {}, `and ${further} more, less urgent ones`),
        calmer("Can wait until morning", concerns.filter(({ can_wait }) => can_wait)),
        calmer("Not served in the last day", past.map((concern) => ({ ...concern, can_wait: true }))),
        concerns.length + past.length > 0 && legend(),
        Boolean(attention.schedule_count) && [
          h("section.night", { "data-key": "night" }, h("h2", {}, "The last 12 hours"), night.draw(drawNight)),
          h("section.night", { "data-key": "day" }, h("h2", {}, "The next 24 hours"), day.draw(drawDay)),
        ],
      ];
    },
  };
}

/** @param {Cluster | undefined} cluster */
function health(cluster) {
  if (!cluster) return null;
  const nodes = cluster.nodes ?? [];
  const well = nodes.filter((node) => node.answers !== false).length;
  const facts = [
    `${well} of ${count(nodes.length, "node")}`,
    `${(cluster.running_count ?? 0).toLocaleString("en")} running`,
    `${(cluster.due_count ?? 0).toLocaleString("en")} waiting`,
    count(cluster.schedule_count ?? 0, "schedule"),
  ];
  return h("p.soft.health", {}, facts.join(" · "));
}

/** @param {Attention} attention */
function summary({ summary, all_clear: isClear, urgent_count: urgent, schedule_count: many = 0, next_time: next, next_schedule: name }) {
  if (!many && isClear) return h("p.calm", {}, "There is no schedule yet. ", h("code", {}, "belfry schedule create"), " makes one.");
  return h(isClear ? "p.calm.clear" : "p.calm", {}, summary,
    !urgent && next && name && [" Next: ", h("a", { href: link(name) }, short(name)), " ", h("time", { datetime: next }, away(next)), "."]);
}
