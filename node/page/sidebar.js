// The sidebar: the field that finds, the pages, the count of urgent concerns, the nodes and the clock.

import { readLatest } from "./api.js";
import { byId, h, patch } from "./dom.js";
import { icon } from "./parts.js";
import { count, now, urgentCount } from "./words.js";
import { clock, day, zoneName } from "./zone.js";

/** @import { Attention, Cluster } from "./types" */

/** Age at which the count is read anew, in milliseconds. The leader has to answer, so this is rarer than a page's loads. */
const COUNT_OLD = 30_000;

const find = /** @type {HTMLInputElement} */ (byId("find"));
let countedAt = 0;

/** Marks the page of an address. @param {string} path @param {URLSearchParams} query */
export function showPlace(path, query) {
  const part = path.split("/")[path.startsWith("namespaces/") ? 2 : 0];
  const here = part === "new" ? "#/schedules" : `#/${part}`;
  for (const one of document.querySelectorAll(".side nav a")) {
    if (one.getAttribute("href") === here) one.setAttribute("aria-current", "page");
    else one.removeAttribute("aria-current");
  }
  if (document.activeElement !== find) find.value = (path === "schedules" && query.get("filter")) || "";
}

/** @param {Attention} attention */
export function showCount(attention) {
  const urgent = urgentCount(attention);
  countedAt = Date.now();
  patch(byId("count"), urgent ? [urgent > 99 ? "99+" : urgent] : []);
}

/** Makes the next {@link recount} ask. */
export function outdateCount() {
  countedAt = 0;
}

/** Reads the count if it is old. Without an answer none is shown. */
export async function recount() {
  if (document.hidden || Math.abs(Date.now() - countedAt) < COUNT_OLD) return;
  countedAt = Date.now();
  showCount(await readLatest("v1/namespaces/-:attention").catch(() => ({})));
}

/** @param {Cluster | undefined} cluster - Absent: this node does not answer. */
export function showNodes(cluster) {
  if (!cluster) return patch(byId("nodes"), [icon("bad", "bad"), "No answer"]);
  const { nodes = [], writable } = cluster;
  const answering = nodes.filter((node) => node.answers !== false).length;
  const tone = writable && answering === nodes.length ? "ok" : "bad";
  patch(byId("nodes"), [icon(tone, tone), `${answering} of ${count(nodes.length, "node")}`]);
}

export function showClock() {
  const zone = zoneName().replaceAll("_", " ");
  patch(byId("clock"), [icon("clock"), h("span", {}, h("b", {}, clock(now())), " ", h("span", {}, zone))]);
  byId("clock").title = `${day(now())}. All times are in ${zone}. Press to choose another zone.`;
}

// ---- the field that finds

let typing = 0;
find.addEventListener("input", () => {
  clearTimeout(typing);
  typing = setTimeout(() => {
    const filter = find.value.trim();
    const address = filter ? `#/schedules?${new URLSearchParams({ filter })}` : "#/schedules";
    // The letters of one word are one step back.
    if (location.hash.startsWith("#/schedules")) location.replace(address);
    else location.hash = address;
  }, 250);
});
find.addEventListener("keydown", (event) => {
  // The first one found. The address has the filter that the list belongs to.
  const isFound = new URLSearchParams(location.hash.split("?")[1]).get("filter") === find.value.trim();
  const first = /** @type {HTMLElement | null} */ (document.querySelector("td.name a, a.found"));
  if (event.key === "Enter" && isFound) first?.click();
});
addEventListener("keydown", (event) => {
  const at = /** @type {HTMLElement} */ (event.target);
  if (event.key !== "/" || event.ctrlKey || event.metaKey || at.closest("input, textarea, select, dialog")) return;
  event.preventDefault();
  find.select();
});
