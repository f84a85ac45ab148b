// Timings that people type, and the instants that follow from them.

import { ask } from "./api.js";
import { h } from "./dom.js";
import { millis } from "./words.js";
import { alsoIn, dayAndClock } from "./zone.js";

/** @import { Child, Fire, Preview, Rule, Timing } from "./types" */

/** Another timing as it was typed, with the answer of the node. @typedef {{ text: string, answer?: Preview, wrong?: string }} Other */

/** Instants that a preview has. */
const FIRES = 20;

/** Asks when a timing fires, compared with the schedule of this name. @param {string} name @param {Timing} timing @returns {Promise<Preview>} */
export const preview = (name, timing) => {
  const [parent, id] = name.split("/schedules/");
  return ask(`v1/${parent}:previewTiming`, { timing, schedule_id: id, count: FIRES });
};

/** @param {Timing} timing @param {string} text @returns {Timing} */
export const withRule = (timing, text) => ({ ...timing, include: [ruleFrom(text)] });

/** @param {Fire} fire @param {string} zone - That of the schedule. @param {string} [more] @param {string} [kind] */
export const fireLine = ({ time, note }, zone, more, kind = "fire") =>
  h(`li.${kind}`, {}, h("span", {}, dayAndClock(time)), alsoIn(time, zone) && h("span.soft", {}, alsoIn(time, zone)),
    more && h("time.soft", { datetime: time }, more), note && h("span.wait", {}, note));

/** @param {string} text - An interval such as `15m`, a cron expression, or `quartz` and an expression in that dialect. */
function ruleFrom(text) {
  const [, quartz] = /^(?:--)?quartz\s+(.*)$/i.exec(text) ?? [];
  if (quartz) return { quartz: { expression: quartz } };
  const [, number, unit] = /^(?:every\s+)?(\d+)\s*(s|m|min|h|d)$/.exec(text) ?? [];
  const seconds = { s: 1, m: 60, min: 60, h: 3_600, d: 86_400 }[unit];
  return seconds ? { interval: { every: `${Number(number) * seconds}s` } } : { cron: { expression: text } };
}

/** The rule as {@link ruleFrom} reads it. Empty if it takes more than a line. @param {Rule[]} [rules] */
export function editable([rule, ...others] = []) {
  if (others.length) return "";
  if (rule?.quartz) return `quartz ${rule.quartz.expression}`;
  return rule?.cron?.expression ?? (rule?.interval && !millis(rule.interval.phase) ? `${millis(rule.interval.every) / 1_000}s` : "");
}

/** What another timing would change. @param {Other} other @param {string} zone @returns {Child[]} */
export function difference({ text, answer, wrong }, zone) {
  if (wrong) return [h("p.wrong", {}, wrong)];
  if (!text || !answer) return [];
  const { added = [], removed = [] } = answer;
  const changes = [...added.map((fire) => ({ fire, kind: "added" })), ...removed.map((fire) => ({ fire, kind: "removed" }))];
  changes.sort((one, two) => Date.parse(one.fire.time) - Date.parse(two.fire.time));
  return [
    h("p", {}, answer.description),
    (answer.warnings ?? []).map((warning) => h("p.wait", {}, warning)),
    h("p.soft", {}, changes.length ? `Within its next ${FIRES} instants, ${added.length} are new and ${removed.length} are gone:` : "It fires at the same times as now."),
    h("ol.fires", {}, changes.slice(0, 12).map(({ fire, kind }) => fireLine(fire, zone, "", kind))),
    changes.length > 12 && h("p.soft", {}, `and ${changes.length - 12} more`),
  ];
}
