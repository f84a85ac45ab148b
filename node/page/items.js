// The items of a schedule at one instant, as a grid. The node sorts, filters and pages them.

import { withQuery } from "./api.js";
import { h } from "./dom.js";
import { LOOKS, instantChooser, itemsInWords } from "./overview.js";
import { icon } from "./parts.js";
import { link, millis, short, span } from "./words.js";

/** @import { Source } from "./overview.js" */
/** @import { Overview_Work as Work, Schedule } from "./types" */

/** Items in one answer of the node. */
const PAGE = 48;
/** Letters that a narrow tile has room for. */
const SHORT_NAME = 8;
/** Milliseconds without a key after which the filter is sent. */
const TYPING = 250;

let typing = 0;

/** @param {Schedule} schedule @param {Source} source @param {boolean} hasChooser - No chain offers the choice of the instant. */
export function itemsPanel({ name, status }, source, hasChooser) {
  const { items = [], members = [] } = source.answer ?? {};
  const hasPages = (status?.items?.count ?? 0) > PAGE || Boolean(source.question.item_filter);
  const hasLongNames = items.some(({ schedule = "" }) => schedule.length > name.length + SHORT_NAME + 1);
  return h("section.card.panel.items", { "data-key": "items" },
    h("header", {}, h("h2", {}, "Items"),
      h("small", {}, itemsInWords(members[0]?.work ?? {}) || status?.items?.summary),
      h("a.link.end", { href: withQuery("#/schedules", { filter: `${short(name)}@` }) }, "All items")),
    h("div.tools", {}, hasPages && filter(source), hasChooser && instantChooser(source)),
    items.length ? h(hasLongNames ? "ul.pad.has-long-names" : "ul.pad", {}, items.map(tile)) : h("p.pad.soft", {}, whyNone(source)),
    pager(source));
}

/** @param {Source} source */
function whyNone({ answer, trouble, question }) {
  if (trouble) return `The items cannot be shown: ${trouble}`;
  if (!answer) return "Loading…";
  return question.item_filter ? "No item has such a name." : "It has no items yet.";
}

/** @param {Work} work */
function tile({ schedule = "", state = "NO_RUN", run, duration }) {
  const { tone, shape, word } = LOOKS[state];
  const [, item] = schedule.split("@");
  const took = state === "SUCCEEDED" && duration && [h("span.unseen", {}, "succeeded in "), span(millis(duration))];
  return h("li", { "data-key": item },
    h(`a.${tone}`, { href: link(run ?? schedule), title: item }, icon(shape, tone), h("b", {}, item), h("small.end", {}, took || word)));
}

/** @param {Source} source */
function filter({ question, choose }) {
  const oninput = (/** @type {Event} */ event) => {
    const field = /** @type {HTMLInputElement} */ (event.target);
    const address = location.hash;
    clearTimeout(typing);
    typing = setTimeout(() => location.hash === address && choose({ item_filter: field.value.trim() }), TYPING);
  };
  const label = "Find an item";
  return h("input", { type: "search", name: "item", placeholder: label, "aria-label": label, value: question.item_filter, oninput });
}

/** @param {Source} source */
function pager({ answer, question: { item_offset: offset }, choose }) {
  const total = answer?.matching_item_count ?? 0;
  if (total <= PAGE && !offset) return null;
  const turn = (/** @type {string} */ label, /** @type {number} */ to, /** @type {boolean} */ exists) =>
    h("button", { "aria-disabled": !exists && "true", onclick: () => exists && choose({ item_offset: to }) }, label);
  const [first, last, all] = [offset + 1, offset + PAGE, total].map((one) => Math.min(one, total).toLocaleString("en"));
  return h("footer", {}, h("span", { role: "status" }, `${first} to ${last} of ${all}`),
    h("div.row.end", {}, turn("Previous", offset - PAGE, offset > 0), turn("Next", offset + PAGE, offset + PAGE < total)));
}
