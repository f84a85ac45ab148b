// The sidebar: the field that finds, the pages, the count of urgent concerns, the nodes and the clock.

import { listSchedules, readLatest } from "./api.js";
import { byId, h, patch } from "./dom.js";
import { icon } from "./parts.js";
import { count, link, now, pasted, urgentCount } from "./words.js";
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

/** Most pages of the node that Enter searches. */
const PAGES = 20;

let typing = 0;

function showFound() {
  const filter = find.value.trim();
  const address = filter ? `#/schedules?${new URLSearchParams({ filter })}` : "#/schedules";
  // The letters of one word are one step back.
  if (location.hash.startsWith("#/schedules")) location.replace(address);
  else location.hash = address;
}

/** Asks the node, because the list on the screen may belong to the letters before. */
async function openFirst() {
  const filter = find.value.trim();
  let [name, token] = [pasted(filter), ""];
  clearTimeout(typing);
  for (let pages = 0; !name && pages < PAGES && (token || !pages); pages++) {
    const page = await listSchedules({ filter, page_size: 1 }, token).catch(() => ({ schedules: [], next: "" }));
    [name, token] = [page.schedules[0]?.name, page.next];
  }
  if (filter !== find.value.trim()) return;
  if (!name) return showFound();
  location.hash = link(name);
  find.blur();
}

find.addEventListener("input", () => {
  clearTimeout(typing);
  typing = setTimeout(showFound, 250);
});
find.addEventListener("keydown", (event) => event.key === "Enter" && find.value.trim() && openFirst());
addEventListener("keydown", (event) => {
  const at = /** @type {HTMLElement} */ (event.target);
  if (event.key !== "/" || event.ctrlKey || event.metaKey || at.closest("input, textarea, select, dialog")) return;
  event.preventDefault();
  find.select();
});
