// The node's judgement as cards: a title and a state, one sentence, the error, who is held up, and one primary action.
//
// Upholds CARD-1: the times of the sentence move into the reader's zone, and the quote stays as it is.

import { h } from "./dom.js";
import { badge, icon, scheduleLink } from "./parts.js";
import { button, isAdvice, isAtHand, isButton, sentence } from "./steps.js";
import { lasting, link, scheduleOf, short } from "./words.js";
import { casual, inZone, retimed } from "./zone.js";

/** @import { Concern, Concern_Card as Card, NextDeadline, Step } from "./types" */

/** Causes under which work waits or is late, and nothing has failed. */
const WAITING = ["NO_SLOT", "POOL_PAUSED", "CLUSTER_PAUSED", "OVERDUE", "SLOW", "AT_RISK", "STALE_RUNS", "MERGED_PERIODS", "FROZEN_PERIODS", "AHEAD"];
/** Causes that leave owed periods, for which other schedules may wait. */
const OWING = ["FAILING", "NOT_SERVED", "UNKNOWN_OUTCOME"];

/**
 * @param {Concern} concern - One of GetAttention: other calls send no card.
 * @param {object} [place]
 * @param {string} [place.here] - The schedule whose page this is.
 * @param {NextDeadline} [place.deadline]
 * @param {boolean} [place.isRow] - The card is one row of a panel.
 */
export function card(concern, { here = "", deadline, isRow } = {}) {
  const { cause, subject = "", since, schedules = [], card: parts = {} } = concern;
  const text = inZone(parts.text ?? "", casual);
  const [tone, shape] = lookOf(concern);
  const key = `${cause} ${subject} ${parts.schedule ?? schedules[0]}`;
  return h(`article.concern.${tone}${isRow ? "" : ".card"}`, { "data-key": key, "data-cause": cause },
    h("header", {},
      h("div.row", {},
        h(isRow ? "h3" : "h2", {}, parts.schedule ? scheduleLink(parts.schedule) : parts.title),
        badge(tone, parts.state, shape),
        since && h("small.end", {}, h("time", { datetime: since, "data-lasting": true }, lasting(since)))),
      h("p", {}, text, actBy(concern, deadline))),
    quote(parts),
    remedies(concern, parts, here));
}

/** The concerns that get a card. The node tells a deadline on the card of its cause. @param {Concern[]} concerns */
export const withCards = (concerns) => concerns.filter((concern) => !concern.card?.redundant);

/** A card as one line, without its quote. @param {Concern} concern */
export function concernInWords({ card: parts, text = "" }) {
  if (!parts) return retimed(text);
  return [h("b", {}, `${parts.title}: ${parts.state}.`), " ", inZone(parts.text ?? "", casual)];
}

/** Says what an answer could not judge. @param {{ unjudged?: string[], is_stale?: boolean }} answer */
export function doubts({ unjudged = [], is_stale: isStale }) {
  if (!isStale && unjudged.length === 0) return null;
  const stale = isStale && h("b", {}, "The leader did not answer, so this is one node's view. ");
  return h("p.note.wait", {}, stale, unjudged.join(" "));
}

/** @param {Concern} concern @returns {string[]} The tone, and the icon if it is not that of the tone. */
function lookOf({ cause, can_wait: canWait }) {
  if (canWait) return ["idle", cause === "LONG_PAUSE" ? "idle" : "clock"];
  if (cause === "UNKNOWN_OUTCOME") return ["unknown"];
  return [WAITING.includes(cause) ? "wait" : "bad"];
}

/** @param {Concern} concern @param {NextDeadline} [deadline] */
function actBy({ schedules = [] }, { blockers = [], due_time: due } = {}) {
  const time = blockers.find(({ schedule = "" }) => schedules.includes(schedule))?.time;
  if (!time || !due) return null;
  const wholeMinute = new Date(time).setUTCSeconds(0, 0);
  return [" ", h("b", {}, `Act by ${casual(wholeMinute)}`), ` to meet the ${casual(due)} deadline.`];
}

/** @param {Card} parts */
export const quote = ({ quote: text, quote_label: label }) =>
  text && h("pre.error", {}, label && [h("b", {}, label), " "], h("samp", {}, text));

/** The lower half of a card. @param {Concern} concern @param {Card} parts @param {string} here */
function remedies(concern, parts, here) {
  const steps = distinct([...concern.steps ?? [], parts.primary_step ?? {}]).filter((step) => !isAtHand(step, here));
  const primary = steps.find((step) => isSame(step, parts.primary_step));
  const own = steps.filter((step) => isButton(step) && isOfTitle(step, concern, parts));
  const others = steps.filter((step) => isButton(step) && !own.includes(step));
  // A reader who may not act learns the primary step, to pass it on.
  const told = steps.filter((step) => isAdvice(step) || (step === primary && !isButton(step)));
  return [
    affected(concern, parts, others, primary),
    told.map(sentence),
    h("footer", {}, heldUp(parts) ?? unheld(concern), actions(own, primary, parts.schedule)),
  ];
}

/** @param {Step} one @param {Step} [other] */
const isSame = (one, other) => one.command === other?.command && one.text === other?.text;

/** Schedules that wait for one upstream schedule have equal steps. @param {Step[]} steps */
const distinct = (steps) => steps.filter((step, at) => steps.findIndex((other) => isSame(step, other)) === at);

/** @param {Step} step */
const ownerOf = ({ subject = "" }) => scheduleOf(subject);

/** True for a step that needs no name beside it. @param {Step} step @param {Concern} concern @param {Card} parts */
function isOfTitle(step, { schedules = [] }, { schedule }) {
  if (step.action === "RESUME_POOL" || ownerOf(step) === schedule) return true;
  // The other buttons name an upstream schedule themselves.
  return Boolean(schedule) && schedules.length === 1 && step.action !== "CANCEL_RUN" && step.action !== "SETTLE";
}

/**
 * The schedules that the title does not name, each with its buttons.
 *
 * @param {Concern} concern @param {Card} parts @param {Step[]} steps @param {Step} [primary]
 */
function affected({ schedules = [], schedule_count: many = 0 }, parts, steps, primary) {
  const names = [...new Set([...schedules, ...steps.map(ownerOf)])].filter((name) => name !== parts.schedule);
  if (names.length === 0) return null;
  const more = further(many - schedules.length);
  if (steps.length === 0) return h("p.row", {}, h("small", {}, "Affects"), names.map((name) => chip(name)), more);

  const row = (/** @type {string} */ name) => h("li", { "data-key": name },
    scheduleLink(name), actions(steps.filter((step) => ownerOf(step) === name), primary, name));
  const list = h("ul.affected", {}, names.map(row), more && h("li", {}, more));
  const hasStepForAll = primary && ownerOf(primary) === parts.schedule;
  return hasStepForAll ? h("details", {}, h("summary", {}, "Item by item"), list) : list;
}

/** Quiet buttons, and then the primary one. @param {Step[]} steps @param {Step} [primary] @param {string} [beside] */
function actions(steps, primary, beside) {
  if (steps.length === 0) return null;
  const isLast = (/** @type {Step} */ step) => Number(step.action === primary?.action);
  const sorted = [...steps].sort((one, other) => isLast(one) - isLast(other));
  const [{ action, subject = "" }] = steps;
  const isAlone = steps.filter((step) => step.action === "SETTLE").length === 1;
  return h("div.actions", { "data-key": scheduleOf(subject) },
    isAlone && action === "SETTLE" && h("a.button.quiet", { href: link(subject) }, "See the run"),
    sorted.map((step) =>
      button(step, { look: step === primary ? "primary" : "quiet", isApart: ownerOf(step) !== beside, isAlone })));
}

/** @param {Card} parts */
export function heldUp({ schedule, held_up: names = [], held_up_count: many = 0, held_up_partial: isPartial }) {
  if (names.length === 0) return null;
  // A chain stays within the namespace that the title shows.
  const label = (/** @type {string} */ name) => (schedule ? name.split("/")[3] : short(name));
  return h("p.row.held-up", {}, h("small", {}, isPartial ? "Holds up at least" : "Holds up"),
    names.map((name) => chip(name, label(name), icon("wait", "wait"))), further(many - names.length));
}

/** A partial search may miss schedules that wait. @param {Concern} concern */
function unheld({ cause, card: parts, can_wait: canWait }) {
  const isKnown = parts?.schedule && !parts.held_up_partial;
  return isKnown && !canWait && OWING.includes(cause) && h("small", {}, "No run waits for it");
}

/** @param {string} name @param {Node} [sign] */
const chip = (name, label = short(name), sign) => h("a.chip", { href: link(name) }, sign, h("span", {}, label));

/** @param {number} many */
const further = (many) => many > 0 && h("small", {}, `and ${many.toLocaleString("en")} more`);
