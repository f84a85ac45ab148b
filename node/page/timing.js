// Timings that people type, and the instants that follow from them.

import { ask } from "./api.js";
import { h } from "./dom.js";
import { exact } from "./words.js";
import { alsoIn, dayAndClock } from "./zone.js";

/** @import { Child, Fire, Preview, Rule, Timing } from "./types" */

/** Instants that a preview has. */
const FIRES = 20;

/** Asks when a timing fires, compared with the schedule of this name. `H` follows from the name. @param {string} name @param {Timing} timing @returns {Promise<Preview>} */
export const preview = (name, timing) => {
  const [parent, id] = name.split("/schedules/");
  // A stored timing has this output-only field, and the node would warn of it.
  const declared = JSON.parse(JSON.stringify(timing, (key, value) => (key === "resolved_expression" ? undefined : value)));
  return ask(`v1/${parent}:previewTiming`, { timing: declared, schedule_id: id, count: FIRES });
};

/** @param {Fire} fire @param {string} zone - That of the schedule. @param {string} [more] @param {string} [kind] */
export const fireLine = ({ time, note }, zone, more, kind = "fire") =>
  h(`li.${kind}`, {}, h("span", {}, dayAndClock(time)), alsoIn(time, zone) && h("span.soft", {}, alsoIn(time, zone)),
    more && h("time.soft", { datetime: time }, more), note && h("span.wait", {}, note));

/**
 * @param {string} text - An interval such as `1h30m`, a cron expression, or `quartz` and an expression in that dialect.
 * @param {Rule} [former] - The rule that it replaces. One of the same kind passes its other fields on.
 * @param {Rule} [stored] - The rule before the edit. A half-typed text may have changed the kind of `former` meanwhile.
 * @returns {Rule}
 */
export function ruleFrom(text, former, stored) {
  const kept = { ...stored, ...former };
  const [, quartz] = /^(?:--)?quartz\s+(.*)$/i.exec(text.trim()) ?? [];
  if (quartz) return { quartz: { ...kept.quartz, expression: quartz } };
  const [, every] = /^(?:every)?((?:\d+(?:ms|[smhdw]))+)$/.exec(text.replace(/\s/g, "").replace("min", "m")) ?? [];
  return every ? { interval: { ...kept.interval, every } } : { cron: { allow_never: kept.cron?.allow_never, expression: text.trim() } };
}

/** The rule as {@link ruleFrom} reads it. @param {Rule} rule */
export const ruleInLine = ({ cron, quartz, interval }) => (quartz ? `quartz ${quartz.expression}` : interval ? exact(interval.every) : cron?.expression ?? "");

/** Instants that a list has. */
const LISTED = 6;

/** The times that a timing adds and removes, or else its next ones. @param {Preview} answer @param {string} [zone] @returns {Child[]} */
export function consequences({ description, warnings = [], fires = [], added = [], removed = [] }, zone = "UTC") {
  const changes = [...added.map((fire) => ({ fire, kind: "added" })), ...removed.map((fire) => ({ fire, kind: "removed" }))];
  changes.sort((one, two) => Date.parse(one.fire.time) - Date.parse(two.fire.time));
  return [
    h("p", {}, description),
    warnings.map((warning) => h("p.wait", {}, warning)),
    changes.length > 0 && h("p.soft", {}, `Among the upcoming times, ${added.length} added and ${removed.length} removed:`),
    h("ol.fires", {}, (changes.length ? changes : fires.map((fire) => ({ fire, kind: "fire" }))).slice(0, LISTED).map(({ fire, kind }) => fireLine(fire, zone, "", kind))),
    changes.length > LISTED && h("p.soft", {}, `and ${changes.length - LISTED} more`),
  ];
}
