// Now: for the person on call. It shows the node's verdict on all namespaces that the reader may view.
//
// - NOW-1: the page concludes nothing. It shows the all-clear only if the leader gave it, in an answer that is not old.
// - NOW-2: the verdict takes one request. It does not wait for the panels around it.

import { may, read, readLatest, readSchedules, viewable } from "./api.js";
import { aside } from "./chart.js";
import { card, doubts, withCards } from "./concerns.js";
import { deferred } from "./dialogs.js";
import { h } from "./dom.js";
import { deadlinePanel, lastHours, upNextPanel } from "./outlook.js";
import { empty, icon, pageHead, panel } from "./parts.js";
import { pausesPanel, readPauses } from "./paused.js";
import { repairsPanel } from "./repairs.js";
import { FAILED, count, urgentCount } from "./words.js";

/** @import { Attention, Child, Cluster, Concern, Page, Shell } from "./types" */

const repairAll = deferred(async () => (await import("./repair.js")).repairAll);

/** @param {Shell} shell @returns {Page} */
export function nowPage(shell) {
  /** @type {Attention} */
  let attention = {};
  const nextNames = () => (attention.upcoming ?? []).map(({ schedule = "" }) => schedule);
  const timeline = aside(() => read("v1/namespaces/-:timeline"), 10_000, shell.redraw);
  const timings = aside(() => readSchedules(nextNames(), { with_words: true }), 0, shell.redraw);
  const pauses = aside(readPauses, 0, shell.redraw);
  const repairs = aside(() => readLatest("v1/namespaces/-/repairs?only_open=true"), 0, shell.redraw);
  const open = () => repairsPanel(repairs.answer?.repairs ?? [], Boolean(repairs.answer?.next_page_token));
  const paused = () => (pauses.trouble ? h("p.soft", {}, `Pauses cannot be shown: ${pauses.trouble}`) : pausesPanel(pauses.answer, attention));

  function panels() {
    const runs = h("a.link.end", { href: "#/runs?range=24h" }, "Runs");
    return [
      attention.next_deadline && deadlinePanel(attention.next_deadline),
      panel("Last 12 hours", { kind: "last-hours", aside: runs }, h("div.pad", {}, timeline.draw(lastHours))),
      nextNames().length > 0 && upNextPanel(attention.upcoming ?? [], timings.answer),
    ];
  }

  return {
    every: 5_000,
    get title() {
      const urgent = shell.isOld ? "?" : urgentCount(attention);
      return urgent ? `(${urgent}) Now` : "Now";
    },
    async load() {
      attention = await readLatest("v1/namespaces/-:attention");
      shell.showCount(attention);
      // NOW-2
      if (viewable().length) for (const part of [repairs, pauses, timeline, timings]) part.poll();
    },
    draw() {
      if (viewable().length === 0) {
        const refusal = empty("person", "This account may not view any namespace", "Ask an administrator for access.");
        return [pageHead("Now"), refusal, cards(attention)];
      }
      // NOW-1
      const hasVerdict = !shell.isOld && !(attention.all_clear && attention.is_stale);
      const isClear = hasVerdict && attention.all_clear;
      if (isClear && !attention.schedule_count) return [pageHead("Now", scope()), firstUse(), cards(attention)];
      const facts = [hasVerdict && !isClear && attention.summary, scope()].filter(Boolean).join(" ");
      return [
        pageHead((hasVerdict && attention.headline) || "Now", facts, headActions(attention)),
        doubts(attention),
        h("div.split", { "data-key": "now" },
          h("div.stack", {},
            // A tick would say that the work is done.
            isClear && empty(repairs.answer?.repairs ? "repair" : "ok", attention.summary, activity(attention, shell.cluster)),
            cards(attention, [open(), paused()]),
            attention.unwatched && h("p.soft", {}, attention.unwatched, " ", h("a.link", { href: "#/channels" }, "Channels"))),
          h("div.stack.outlook", {}, panels())),
      ];
    },
  };
}

/** Names the reader's namespaces, unless they are all. */
const scope = () => (viewable()[0] === "-" ? "" : `In ${viewable().join(", ")}.`);

/** @param {Attention} attention */
function headActions({ concerns = [], past_concerns: past = [] }) {
  const steps = [...concerns, ...past].flatMap((concern) => concern.steps ?? []);
  const repairs = steps.filter(({ action, subject }) => action === "REPAIR" && may("RUN", subject));
  const hasSeveral = new Set(repairs.map(({ subject }) => subject)).size > 1;
  const onclick = () => repairAll("namespaces/-/schedules/-");
  return [
    h("a.button", { href: `#/runs?state=${FAILED}&range=night` }, "What failed last night?"),
    hasSeveral && h("button.solid", { onclick }, icon("repair"), "Repair all…"),
  ];
}

/** @param {Attention} attention @param {Child} [between] - It follows the urgent cards. */
function cards({ concerns = [], past_concerns: past = [], further_count: further = 0, next_deadline: deadline }, between) {
  const calm = (/** @type {string} */ title, /** @type {Concern[]} */ some) =>
    some.length > 0 && panel(title, {}, some.map((concern) => card(concern, { isRow: true })));
  return [
    withCards(concerns).filter((concern) => !concern.can_wait).map((concern) => card(concern, { deadline })),
    between,
    calm("Can wait until morning", concerns.filter((concern) => concern.can_wait)),
    further > 0 && h("p.soft", {}, `and ${further} more, less urgent ones`),
    calm("Not done in the last day", past),
  ];
}

/** @param {Attention} attention @param {Cluster | undefined} cluster */
function activity({ schedule_count: schedules = 0 }, cluster) {
  if (!cluster) return null;
  const { running_count: running = 0, due_count: due = 0 } = cluster;
  const runs = `${running.toLocaleString("en")} running · ${due.toLocaleString("en")} waiting`;
  return `${count(schedules, "schedule")} · ${runs}`;
}

function firstUse() {
  const title = "There is no schedule yet";
  if (!may("EDIT")) return empty("schedules", title, "This page will show what needs attention.");
  const ways = ["Create one here, or bring your crontab with ", h("code", {}, "belfry import"), "."];
  return empty("schedules", title, ways, h("a.button.solid", { href: "#/new" }, icon("plus"), "New schedule"));
}
