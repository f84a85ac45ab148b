// The pauses on Now. A pause excuses work, so the node's verdict does not name it on its first day.

import { listSchedules, may } from "./api.js";
import { about } from "./dialogs.js";
import { h } from "./dom.js";
import { panel, scheduleLink } from "./parts.js";
import { holdInWords, holdsOf, resume } from "./pauses.js";
import { count, short } from "./words.js";

/** @import { Attention, Schedule } from "./types" */
/** @typedef {{ schedules: Schedule[], hasMore: boolean }} Pauses */

/** Rows of the panel. */
const ROWS = 5;
/** Most schedules that one search reads, and most pages of the node: it looks at a limited number for each. */
const [FOUND_MAX, PAGES_MAX] = [50, 10];
/** Causes whose cards are about a pause. */
const OF_PAUSES = ["LONG_PAUSE", "OPEN_HAND_OVER", "PAUSED_BY_FAILURES"];

/** A list has either schedules or items. @returns {Promise<Pauses>} */
export async function readPauses() {
  const both = await Promise.all(["state:paused", "state:paused @"].map(search));
  return { schedules: both.flatMap(({ schedules }) => schedules), hasMore: both.some(({ hasMore }) => hasMore) };
}

/** @param {string} filter @returns {Promise<Pauses>} */
async function search(filter) {
  /** @type {Schedule[]} */
  const schedules = [];
  let token = "";
  for (let pages = 0; pages < PAGES_MAX && schedules.length < FOUND_MAX && (token || !pages); pages++) {
    const page = await listSchedules({ filter, page_size: FOUND_MAX - schedules.length }, token);
    schedules.push(...page.schedules);
    token = page.next;
  }
  return { schedules, hasMore: Boolean(token) };
}

/** The pauses that have no card, newest first. A paused schedule stands for its items. @param {Schedule[]} schedules @param {Attention} attention */
export function untold(schedules, { concerns = [] }) {
  const told = concerns.filter(({ cause }) => OF_PAUSES.includes(cause)).flatMap((concern) => concern.schedules ?? []);
  const names = new Set(schedules.map(({ name }) => name));
  const since = (/** @type {Schedule} */ { pause }) => Date.parse(pause?.pause_time ?? "");
  return schedules.filter(({ name }) => !told.includes(name) && !(name.includes("@") && names.has(name.split("@")[0])))
    .sort((one, other) => since(other) - since(one));
}

/** @param {Pauses | undefined} pauses @param {Attention} attention */
export function pausesPanel(pauses, attention) {
  const all = untold(pauses?.schedules ?? [], attention);
  if (all.length === 0) return null;
  const further = all.length - ROWS;
  const filter = all.every(({ name }) => name.includes("@")) ? "state:paused @" : "state:paused";
  const aside = h("a.link.end", { href: `#/schedules?${new URLSearchParams({ filter })}` }, "All paused");
  return panel("Paused", { kind: "paused", aside }, h("ul.list", {},
    all.slice(0, ROWS).map(row),
    further > 0 && h("li.soft", {}, `and ${pauses?.hasMore ? "at least " : ""}${further} more`)));
}

/** @param {Schedule} schedule */
function row(schedule) {
  const { name, pause } = schedule;
  const onclick = () => about(name, (present) => resume([present]));
  return h("li", { "data-key": name },
    h("div", {}, scheduleLink(name), pause?.skipped_count && h("small", {}, ` · ${count(pause.skipped_count, "instant")} skipped`),
      holdsOf(schedule).map((hold) => h("p", {}, holdInWords(hold)))),
    may("RUN", name) && h("button", { onclick, "aria-label": `Resume ${short(name)}` }, "Resume…"));
}
