// The small parts that all views share. base.css has their styles, and index.html the icons.

import { h } from "./dom.js";
import { link, plain, short } from "./words.js";

/** @import { Child, State } from "./types" */

/** A colour with its own icon, so that no state depends on colour alone. @typedef {"ok" | "bad" | "wait" | "unknown" | "run" | "idle"} Tone */

/** @type {Record<State, Tone>} */
export const TONES = {
  SUCCEEDED: "ok",
  FAILED: "bad",
  TIMED_OUT: "bad",
  EXPIRED: "bad",
  UNKNOWN: "unknown",
  DUE: "wait",
  RUNNING: "run",
  CANCELLED: "idle",
  SKIPPED: "idle",
  MERGED: "idle",
};

/** @param {string} name @param {string} [tone] - Absent: the colour of the text around it. */
export const icon = (name, tone) =>
  h(tone ? `svg.icon.${tone}` : "svg.icon", { "aria-hidden": "true" }, h("use", { href: `#i-${name}` }));

/** @param {string} tone @param {Child} word @param {string} [shape] - The name of an icon. */
export const badge = (tone, word, shape = tone) => h(`span.badge.${tone}`, {}, icon(shape), word);

/** The badge of a run. @param {State} state @param {Child} [word] */
export function stateBadge(state, word = state[0] + plain(state).slice(1)) {
  const tone = TONES[state];
  return badge(tone, word, tone === "idle" ? "out" : tone);
}

/** A short name whose namespace steps back. @param {string} name - As in `namespaces/fin/schedules/post`. @returns {Child[]} */
export function scheduleName(name) {
  const text = short(name);
  const own = text.indexOf("/") + 1;
  return [own > 0 && h("span.soft", {}, text.slice(0, own)), text.slice(own)];
}

/** @param {string} name */
export const scheduleLink = (name) => h("a.name", { href: link(name) }, scheduleName(name));

/**
 * A card with a title.
 *
 * @param {string} title
 * @param {{ kind?: string, aside?: Child }} options - A further class, and the rest of the title's line.
 * @param {...Child} body - A table, a `ul.list` or a `div.pad`.
 */
export const panel = (title, { kind, aside }, ...body) =>
  h(kind ? `section.card.panel.${kind}` : "section.card.panel", { "data-key": title },
    h("header", {}, h("h2", {}, title), aside), body);

/** The top of a page. @param {Child} title @param {Child} [sentence] @param {...Child} actions */
export const pageHead = (title, sentence, ...actions) =>
  h("div.head", {}, h("div.title", {}, h("h1", {}, title), sentence && h("p", {}, sentence)), h("div.row", {}, actions));

/** Stands in for a list without entries. @param {string} shape @param {Child} title @param {Child} [sentence] @param {...Child} actions */
export const empty = (shape, title, sentence, ...actions) =>
  h("div.card.empty", {}, icon(shape, shape === "ok" ? "ok" : "idle"),
    h("h2", {}, title), sentence && h("p", {}, sentence), h("div.row", {}, actions));

/** Stands in for a whole page. @param {string} shape @param {string} title @param {Child} sentence @param {...Child} actions */
export const deadEnd = (shape, title, sentence, ...actions) =>
  h("div.empty.whole", {}, icon(shape, "idle"), h("h1", {}, title), h("p", {}, sentence), h("div.row", {}, actions));

/** An entry of a `dl.figures`. @param {Child} label @param {Child} value @param {...Child} note */
export const figure = (label, value, ...note) =>
  h("div", {}, h("dt", {}, label), h("dd.figure", {}, value), note.some(Boolean) && h("dd", {}, note));
