// The dialog that follows a repair to its end. The cluster stores the repair, so closing the dialog stops nothing.

import { change, errorInWords, isTransient } from "./api.js";
import { runCount } from "./consequences.js";
import { CHANGED, beforeNextTry, isShown, show } from "./dialogs.js";
import { h, once, patch } from "./dom.js";
import { badge, scheduleName } from "./parts.js";
import { link, short } from "./words.js";

/** @import { Child, RepairProgress, RepairResponse, Step } from "./types" */

/** A page of a plan that has begun, with the node's latest word on it. @typedef {RepairResponse & { progress?: RepairProgress }} Part */

/** The tone, the badge and the sentence of each state. */
const LOOKS = {
  running: ["run", "Under way", "The repair goes on if you close this."],
  complete: ["ok", "Complete", "Nothing in this plan is owed any more."],
  left: ["wait", "Not complete", "Some work still needs you."],
};

/** @param {string} title @param {Part[]} parts */
export async function showProgress(title, parts) {
  const status = h("div", { role: "status" }, draw(parts));
  const wrong = h("p.wrong", { role: "alert" });
  const close = h("button.end", { onclick: once }, "Close");
  const form = show({ title, isWide: true }, status, [wrong, h("div.row", {}, close)]);
  while (isShown(form)) {
    try {
      await check(parts);
      patch(wrong, []);
    } catch (error) {
      patch(wrong, [isTransient(error) ? "No response, so this may be out of date. Trying again…" : errorInWords(error)]);
      if (!isTransient(error)) break;
    }
    patch(status, [draw(parts)]);
    if (stateOf(parts) !== "running") break;
    await beforeNextTry();
  }
  dispatchEvent(new Event(CHANGED));
}

/** Only the leader is asked: a node that has not applied the repair yet would call it over. @param {Part[]} parts */
async function check(parts) {
  for (const part of parts) {
    if (part.progress?.is_over) continue;
    const { parent, plan, plan_base64, start_time } = part;
    part.progress = await change("POST", `v1/${parent}:checkRepair`, { plan, plan_base64, start_time });
  }
}

/** @param {Part[]} parts */
function stateOf(parts) {
  if (!parts.every(({ progress }) => progress?.is_over)) return "running";
  return parts.some(({ progress }) => progress?.left_count) ? "left" : "complete";
}

/** @param {Part[]} parts @returns {Child} */
function draw(parts) {
  const state = stateOf(parts);
  const [tone, word, sentence] = LOOKS[state];
  return h("div.stack", { "data-progress": state },
    h("p.row", {}, badge(tone, word), h("b", {}, sentence)), parts.map(drawPart));
}

/** @param {Part} part */
function drawPart({ parent = "", consequences = {}, progress = {} }) {
  const { succeeded_count: done = 0, unsuccessful_count: failed = 0, open_count: open = 0, steps = [] } = progress;
  const isComplete = progress.is_over && !progress.left_count;
  // A repair makes its rows one at a time, so only the forecast knows how many will come.
  const all = isComplete ? done : Math.max(runCount([consequences]), done + failed + open);
  return h("section.part", {},
    h("p.row", {}, h("b", {}, short(parent)), h("span.soft", {}, progress.summary ?? "Starting…"),
      all > 0 && h("span.end", {}, `${done} of ${all}`)),
    all > 0 && h("meter", { max: all, value: done, "aria-label": `Succeeded runs in ${short(parent)}` }),
    steps.length > 0 && h("ul.plan", {}, steps.map(leftOver)));
}

/** @param {Step} step */
const leftOver = ({ subject = "", text }) =>
  h("li", {}, h("b", {}, scheduleName(subject)), h("span"), h("a.link", { href: link(subject) }, text));
