// Cluster: its nodes, its executors by pool, the limits of pools and namespaces, and the load of the coming hour.

import { isAdmin, read } from "./api.js";
import { aside } from "./chart.js";
import { h } from "./dom.js";
import { forecastChart } from "./forecast.js";
import { badge, empty, pageHead, panel } from "./parts.js";
import { aboutPool, drain, pausePool, resumePool } from "./pools.js";
import { count, millis, span } from "./words.js";

/** @import { Child, Cluster, Executor, Forecast, Namespace, Node, Page, Pool, Shell } from "./types" */

/** Silence after which a node is worth a word, in milliseconds. Nodes answer every second. */
const SILENT = 3_000;

/** @param {Shell} shell @returns {Page} */
export function clusterPage(shell) {
  /** @type {Cluster} */
  let cluster;
  /** @type {Executor[] | undefined} */
  let executors;
  /** @type {Pool[]} */
  let pools = [];
  /** @type {Namespace[]} */
  let namespaces = [];
  const [hour, drawHour] = [aside(() => read("v1/namespaces/-:forecast"), 0, shell.redraw), forecastChart(shell.redraw)];

  return {
    title: "Cluster",
    every: 5_000,
    async load() {
      const rest = Promise.all([
        read("v1/executors").then((found) => found.executors ?? []).catch(() => undefined),
        read("v1/pools", { page_size: 200 }).catch(() => ({})),
        read("v1/namespaces", { page_size: 200 }).catch(() => ({})),
      ]);
      cluster = await read("v1/cluster");
      const [found, limited, named] = await rest;
      [executors, pools, namespaces] = [found, limited.pools ?? [], named.namespaces ?? []];
      hour.poll();
    },
    draw() {
      const { nodes = [], version, cluster_id: id } = cluster;
      return [
        pageHead("Cluster", `Belfry ${version} · ${id}`),
        totals(cluster, executors),
        panel("Nodes", {}, table("nodes", ["Node", "State", "Address", "Behind", "Clock"], nodes.map((node) => nodeRow(node, cluster)))),
        executors ? byPool(executors, pools, hour.answer)
          : panel("Executors", {}, h("p.pad.soft", {}, "Only the leader knows them, and it does not answer.")),
        panel("The next hour", {}, h("div.pad", {}, hour.draw(drawHour))),
        namespaces.length > 0 && panel("Namespaces with limits", {},
          table("limits", ["Namespace", "Running", "Schedules", "Weight"], namespaces.map((one) => [
            one.name.replace("namespaces/", ""), of(one.running_count, one.running_max), of(one.schedule_count, one.schedules_max), one.weight ?? 1,
          ]))),
      ];
    },
  };
}

/** @param {Cluster} cluster @param {Executor[] | undefined} executors */
function totals({ schedule_count: schedules, running_count: running, due_count: due }, executors) {
  const figures = { "Schedules and items": of(schedules), Running: of(running), Waiting: of(due), Executors: executors ? of(executors.length) : "–" };
  return h("dl.card.figures.totals", {},
    Object.entries(figures).map(([label, figure]) => h("div", {}, h("dt", {}, label), h("dd.figure", {}, figure))));
}

/** @param {number | undefined} used @param {number | undefined} most */
const of = (used = 0, most = 0) => `${used.toLocaleString("en")}${most ? ` of ${most.toLocaleString("en")}` : ""}`;

/** @param {string} kind @param {string[]} heads @param {Child[][]} rows */
const table = (kind, heads, rows) =>
  h(`table.records.${kind}`, {}, h("thead", {}, h("tr", {}, heads.map((head) => h("th", {}, head)))),
    h("tbody", {}, rows.map((row) => h("tr", {}, row.map((cell, index) => h("td", { "data-head": heads[index] }, cell))))));

/** @param {Node} node @param {Cluster} cluster @returns {Child[]} */
function nodeRow(node, { applied_index: applied = 0, clock_offset_max_ms: most = Infinity, node_id: asked }) {
  const { node_id: id, answers, silent_ms: silent = 0, clock_ahead_ms: ahead, matched_index: matched } = node;
  const isAway = answers === false || silent > SILENT;
  const behind = matched === undefined ? undefined : Math.max(0, applied - matched);
  const role = node.voter ? badge("ok", node.leader ? "Leader" : "Follower") : badge("wait", "Learner");
  return [
    [h("b", {}, id), id === asked && h("span.soft", {}, " · shows this page")],
    isAway ? [badge("bad", "Does not answer"), silent > SILENT && h("small", {}, ` for ${span(silent)}`)] : role,
    h("code", {}, node.api_address),
    behind === undefined ? !node.leader && h("span.soft", {}, "the leader knows") : behind ? count(behind, "entry", "entries") : "no",
    ahead === undefined ? "" : h(Math.abs(ahead) > most ? "b.bad" : "span", {}, Math.abs(ahead) < 10 ? "right" : `${span(ahead)} ${ahead > 0 ? "ahead" : "behind"}`),
  ];
}

/** The pools that have executors, limits, or something to run. @param {Executor[]} executors @param {Pool[]} pools @param {Forecast} [forecast] */
function byPool(executors, pools, forecast) {
  const inUse = [...executors, ...(forecast?.pools ?? [])].map(({ pool }) => pool);
  const names = [...new Set([...inUse, ...pools.map(({ name }) => name.replace("pools/", ""))])].sort();
  if (!names.length) {
    return empty("cluster", "No executor is connected", ["Nothing can run. ", h("code", {}, "belfry executor"), " starts one."]);
  }
  return names.map((name) =>
    poolCard(name, executors.filter(({ pool }) => pool === name), pools.find((pool) => pool.name === `pools/${name}`)));
}

/** @param {string} name @param {Executor[]} members @param {Partial<Pool>} [limits] */
function poolCard(name, members, { pause, rate, slots: most } = {}) {
  const running = members.reduce((sum, { running = 0 }) => sum + running, 0);
  const slots = members.reduce((sum, { slots = 0 }) => sum + slots, 0);
  const facts = [
    slots && `${running} of ${count(slots, "slot")} in use`,
    most && `at most ${most} at once`,
    rate && `at most ${rate.count} starts in ${span(millis(rate.per))}`,
  ];
  const onclick = () => aboutPool(name, pause ? resumePool : pausePool);
  const button = isAdmin() && h("button.end", { onclick }, pause ? "Resume the pool…" : "Pause the pool…");
  return panel(`Pool ${name}`, { kind: "pool", aside: [h("small", {}, facts.filter(Boolean).join(" · ")), button] },
    pause && h("p.note.wait", {}, h("b", {}, `Paused${pause.actor ? ` by ${pause.actor}` : ""}: `), h("bdi", {}, pause.reason)),
    members.length ? h("ul.list", {}, members.map((one) => executorLine(one, members)))
      : h("p.note.wait", {}, "No executor is connected: its runs wait. ", h("code", {}, `belfry executor --pool ${name}`), " starts one."));
}

/** @param {Executor} executor @param {Executor[]} members - All executors of its pool. */
function executorLine(executor, members) {
  const { executor_id: id, display_name: name, running = 0, slots = 0, handlers = [], namespaces = [], draining, refusal, version } = executor;
  return h("li", { "data-key": id },
    h("b", {}, name || id),
    h("meter", { min: 0, max: slots || 1, value: running, "aria-label": "slots in use" }), h("span", {}, `${running} of ${slots}`),
    h("span.soft", {}, [handlers.join(", "), namespaces.length && `only ${namespaces.join(", ")}`, version].filter(Boolean).join(" · ")),
    draining ? h("span.end", {}, badge("wait", "Draining"))
      : isAdmin() && h("button.quiet.end", { onclick: () => drain(executor, members) }, "Drain…"),
    refusal && h("p.note.wait", {}, refusal));
}
