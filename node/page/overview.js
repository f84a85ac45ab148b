// The node's overview of a schedule: the instant and the items that the reader asks for, and the words for its states.

import { read, withQuery } from "./api.js";
import { h } from "./dom.js";
import { badge, icon } from "./parts.js";
import { link, plain } from "./words.js";
import { fromWall, wall } from "./zone.js";

/** @import { Overview, Overview_State, Overview_Work as Work, Shell } from "./types" */
/** @typedef {ReturnType<typeof overviewOf>} Source */

/** @type {Record<Overview_State, { tone: string, shape: string, word: string }>} */
export const LOOKS = {
  FAILED: { tone: "bad", shape: "bad", word: "Failed" },
  UNKNOWN: { tone: "unknown", shape: "unknown", word: "Unknown" },
  MISSED: { tone: "bad", shape: "bad", word: "Missed" },
  STALE: { tone: "wait", shape: "clock", word: "Stale" },
  RUNNING: { tone: "run", shape: "run", word: "Running" },
  WAITING: { tone: "wait", shape: "wait", word: "Waiting" },
  REPAIRED: { tone: "ok", shape: "repair", word: "Repaired" },
  SUCCEEDED: { tone: "ok", shape: "ok", word: "Succeeded" },
  SKIPPED: { tone: "idle", shape: "out", word: "Skipped" },
  NO_RUN: { tone: "idle", shape: "clock", word: "No run" },
};

/** @param {Work} work */
export const workBadge = ({ state }) => state && badge(LOOKS[state].tone, LOOKS[state].word, LOOKS[state].shape);

/** @param {Work} work @returns {string} `1 failed, 11 succeeded` */
export const itemsInWords = ({ item_counts: counts = [] }) => counts
  .map(({ state = "NO_RUN", count = 0 }) => `${count.toLocaleString("en")} ${state === "NO_RUN" ? "not run" : plain(state)}`)
  .join(", ");

/** The last part of a resource name. */
export const own = (name = "") => name.slice(name.lastIndexOf("/") + 1);

/** @param {Shell} shell */
export function overviewOf({ path: name, query, redraw }) {
  const at = Date.parse(query.get("at") ?? "");
  let pending = 0;
  const source = {
    question: { time: at >= 0 ? new Date(at).toISOString() : "", item_filter: query.get("item") ?? "", item_offset: 0 },
    /** Absent while it loads, and after a failure. @type {Overview | undefined} */
    answer: undefined,
    trouble: "",
    isLoading: () => pending > 0,
    /** Never fails: the rest of the page works without the answer. */
    async load() {
      const { question } = source;
      pending++;
      const result = await read(`v1/${name}:overview`, question)
        .then((answer) => ({ answer, trouble: "" }), (error) => ({ answer: undefined, trouble: error.message }));
      pending--;
      if (question !== source.question) return;
      Object.assign(source, result);
      redraw();
    },
    /** @param {{ time?: string, item_filter?: string, item_offset?: number }} change */
    choose(change) {
      source.question = { ...source.question, item_offset: 0, ...change };
      const { time, item_filter: item } = source.question;
      history.replaceState(history.state, "", withQuery(link(name), { at: time, item }));
      source.load();
    },
  };
  return source;
}

/** The controls that choose the instant. @param {Source} source */
export function instantChooser({ answer = {}, question, choose }) {
  if (!answer.time && !question.time) return null;
  /** A disabled button would lose the focus at the last instant. @param {string} title @param {string} shape @param {string} [time] */
  const step = (title, shape, time) =>
    h("button", { title, "aria-disabled": !time && "true", onclick: () => time && choose({ time }) }, icon(shape));
  const onchange = (/** @type {Event} */ event) => {
    const at = fromWall(/** @type {HTMLInputElement} */ (event.target).value);
    // The field has whole seconds, and the time of a trigger has not.
    if (at >= 0) choose({ time: new Date(at + 999).toISOString() });
  };
  const value = wall(answer.time ?? question.time);
  return h("div.instant", {},
    step("Earlier instant", "left", answer.previous_time),
    h("input", { type: "datetime-local", name: "at", "aria-label": "Instant", "data-bound": true, value, onchange,
      step: !value.endsWith(":00") && 1 }),
    step("Later instant", "right", answer.next_time),
    question.time && h("button.quiet", { onclick: () => choose({ time: "" }) }, "Newest"));
}
