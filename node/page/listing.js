// The parts that the lists of runs and of schedules share.

import { h } from "./dom.js";
import { badge, icon } from "./parts.js";
import { dateInWords, timeOfDay } from "./zone.js";

/** @import { Child } from "./types" */

/** Links of which one is chosen. @param {string} label @param {{ text: string, href: string, isChosen: boolean }[]} all */
export const segments = (label, all) => h("nav.segments", { "aria-label": label },
  all.map(({ text, href, isChosen }) => h("a", { href, "aria-current": isChosen && "true" }, text)));

/** A state in a column. Only trouble gets a tinted badge, so that it stands out. @param {string} tone @param {string} word */
export function stateInList(tone, word, shape = tone) {
  if (tone === "bad" || tone === "unknown") return badge(tone, word, shape);
  return h("span.calm-state", {}, icon(shape, tone), word);
}

/** @param {string} at @returns {Child[]} */
export const timeInList = (at) => [h("span.soft", {}, dateInWords(at), ", "), timeOfDay(at)];

/** A message of the node, whose parts between backquotes are code. @param {string} text @returns {Child[]} */
export const withCode = (text) => text.split("`").map((part, index) => (index % 2 ? h("code", {}, part) : part));
