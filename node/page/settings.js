// The settings of a schedule. The node words them, and says which differ from the defaults.

import { h } from "./dom.js";
import { count, textIn } from "./words.js";

/** @import { Child, Overview, Schedule, Target } from "./types" */

/** Returns the function that draws the settings. @param {() => void} redraw */
export function settingsPanel(redraw) {
  let showsDefaults = false;
  const onclick = () => {
    showsDefaults = !showsDefaults;
    redraw();
  };
  return (/** @type {Schedule} */ schedule, /** @type {Overview | undefined} */ overview) => {
    const { timing, status = {}, labels = {}, target } = schedule;
    const words = status.words ?? {};
    const others = showsDefaults ? allSettings(schedule) : overview?.settings ?? [];
    const label = showsDefaults ? "Hide defaults" : "Show defaults";
    return h("section.card.panel", { "data-key": "settings" },
      h("header", {}, h("h2", {}, "Settings"), h("button.link.end", { onclick }, overview || showsDefaults ? label : "Show all")),
      h("dl.settings", {},
        row("Fires", h("code", {}, words.timing)),
        row("Time zone", status.leader_time_zone || timing.time_zone || "UTC"),
        row("Calendars", timing.calendars?.map(({ calendar, mode = "EXCLUDE" }) => `${MODES[mode]} ${calendar}`).join(", ")),
        row("Runs", [h("pre", { tabindex: 0 }, words.target), words.circumstances?.join(", ")]),
        values(target).map(([key, value]) => row(key, value && h("pre", { tabindex: 0, dir: "auto" }, value))),
        others.map(({ label, text }) => row(label, text)),
        row("Labels", schedule.labels && h("code", {}, Object.entries(labels).map((pair) => pair.join("=")).join(" ")))));
  };
}

const MODES = { EXCLUDE: "not in", INCLUDE: "only in", FREEZE: "frozen in" };

/** @param {Child} label @param {Child} value */
const row = (label, value) => value && h("div", {}, h("dt", {}, label), h("dd", {}, value));

/** The names of items are left to their grid. @param {Schedule} schedule */
function allSettings({ status, each: { items = [] } = {} }) {
  const counted = (text = "") => text.replace(items.join(", "), count(items.length, "item"));
  return (status?.words?.settings ?? [])
    .map(({ label, text }) => ({ label, text: label === "For each" && items.length > 1 ? counted(text) : text }));
}

/** The values that a target carries. Its words only name them. @param {Target} target */
const values = ({ command, http, container, handler }) => [
  ...Object.entries((command ?? container?.command)?.environment ?? {}),
  ...Object.entries(http?.headers ?? {}),
  ["Body", textIn(http, "body")],
  ["Payload", textIn(handler, "payload")],
];
