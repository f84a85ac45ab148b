// A run: why it is in its state, or why it waits, and the end of its output.

import { may, readLatest } from "./api.js";
import { advice, doubts, isAtHand } from "./concerns.js";
import { about } from "./dialogs.js";
import { h } from "./dom.js";
import { afterGap, outputBox } from "./output.js";
import { cancel, periodInWords, repeat, resolve } from "./run-dialogs.js";
import { badge } from "./strip.js";
import { STATES, away, link, now, plain, scheduleOf, short, textIn } from "./words.js";
import { alsoIn, clock, day, moment, retimed } from "./zone.js";

/** @import { Child, Explanation, Fact, Page, Run, Shell } from "./types" */

/** @param {Shell} shell @returns {Page} */
export function runPage({ path: name, redraw, reload }) {
  const schedule = scheduleOf(name);
  /** @type {Run} */
  let run;
  /** @type {Explanation} */
  let why;
  const output = outputBox();
  /** The stored output that the box shows. */
  let stored = "";

  const tail = (/** @type {import("./output.js").Output} */ message) => {
    const wasEmpty = output.isEmpty();
    output.hear(message);
    if (message.state) reload();
    else if (wasEmpty !== output.isEmpty()) redraw();
  };
  const download = (/** @type {Event} */ event) => {
    const anchor = /** @type {HTMLAnchorElement} */ (event.currentTarget);
    URL.revokeObjectURL(anchor.href);
    anchor.href = URL.createObjectURL(new Blob([output.text()], { type: "text/plain" }));
  };

  return {
    get title() { return `${short(schedule)} ${run ? plain(run.state) : ""}`; },
    every: 5_000,
    async load() {
      [run, why] = await Promise.all([readLatest(`v1/${name}`), readLatest(`v1/${name}:explain`)]);
      const text = run.state === "RUNNING" ? "" : textIn(run, "output_tail");
      if (text && text !== stored) output.show(isCut(run) ? afterGap(text) : text);
      stored = text;
    },
    stream: () => (run.state === "RUNNING" ? { path: `v1/${name}:tail`, receive: tail } : undefined),
    draw() {
      const { state, nominal_time: time } = run;
      const isOpen = state === "DUE" || state === "RUNNING";
      const facts = (why.facts ?? []).filter((fact) => isTelling(fact, name));
      const isToCome = (/** @type {Fact} */ fact) => fact.time && Date.parse(fact.time) > now();
      // One node above the output, so that the output is never moved and keeps its place.
      return [h("div.story", {},
        h("div.head", {},
          h("div", {}, h("p.above", {}, h("a", { href: link(schedule) }, short(schedule))),
            h("h1", {}, h("span.soft", {}, day(time)), " ", clock(time), " ", badge(state)),
            h("p.soft", {}, alsoIn(time, why.time_zone))),
          may("RUN", name) && h("div.do", {},
            state === "UNKNOWN" && h("button.main", { onclick: () => resolve(run) }, "Settle it…"),
            isOpen && h("button", { onclick: () => cancel(run) }, state === "RUNNING" ? "End it…" : "Cancel it…"),
            !isOpen && h("button", { onclick: () => about(name, repeat) }, "Run it again…"))),
        (why.concerns ?? []).map(({ text = "" }) => h("p.sentence", {}, retimed(text))),
        run.period && h("p.sentence", {}, periodInWords(run.period)),
        doubts(why),
        h("div.steps", {}, advice((why.steps ?? []).filter((step) => !isAtHand(step, name)))),
        run.progress && h("p.notice", { dir: "auto" }, run.progress),
        run.params && [h("h2", {}, "Parameters"),
          h("dl.ids", {}, Object.entries(run.params).map(([label, value]) => [h("dt", {}, label), h("dd", { dir: "auto" }, value)]))],
        h("h2", {}, "What happened"),
        h("ol.facts", {}, facts.filter((fact) => !isToCome(fact)).map((fact) => line(fact, name)),
          facts.some(isToCome) && h("li.present", {}, h("span", {}, moment(now())), h("span", {}, "now")),
          facts.filter(isToCome).sort(byTime).map((fact) => line(fact, name, "later"))),
        h("h2", {}, isOpen ? "Its output so far" : "The end of its output",
          !output.isEmpty() && h("a.aside", { href: link(name), download: `${short(name).replaceAll("/", "_")}.txt`, onclick: download }, "Download")),
        isCut(run) && h("p.soft", {}, `It wrote ${run.output_bytes?.toLocaleString("en")} bytes. The ledger keeps only the last part.`),
        output.isEmpty() && h("p.soft", {}, run.output_note ?? (state === "DUE" ? "It has not begun." : "None."))),
        !output.isEmpty() && output.node,
        h("dl.ids", {}, ids(run).map(([label, value]) => [h("dt", {}, label), h("dd", {}, value)])),
      ];
    },
  };
}

/** @param {Fact} one @param {Fact} other */
const byTime = (one, other) => Date.parse(one.time ?? "") - Date.parse(other.time ?? "");

/** True for a fact that says more than that all is as usual. Another run adds only how it went on. @param {Fact} fact @param {string} name */
function isTelling({ kind, duration, run }, name) {
  const isOfOther = run && run !== name;
  return kind === "RECORDED" ? Boolean(duration) : !(isOfOther && (kind === "NOMINAL" || kind === "STANDS_FOR"));
}

/** True if the stored output is only the end of the whole. @param {Run} run */
function isCut(run) {
  const kept = run.output_tail ? new TextEncoder().encode(run.output_tail).length : atob(run.output_tail_base64 ?? "").length;
  return kept > 0 && (run.output_bytes ?? 0) > kept;
}

/** @param {Run} run @returns {[string, Child][]} */
function ids({ output_file: file, idempotency_key: key, fencing_token: token, repeats, repeated_by: repeat, merged_into: into, name }) {
  const run = (/** @type {string} */ other) => h("a", { href: link(other) }, short(other));
  /** @type {[string, Child][]} */
  const all = [
    ["Repeats", repeats && run(repeats)],
    ["Repeated by", repeat && run(repeat)],
    ["Part of", into && run(into)],
    ["Name", name],
    ["Whole output", file && `${file.host}:${file.path}`],
    ["Idempotency key", key],
    ["Fencing token", token],
  ];
  return all.filter(([, value]) => value);
}

/** The facts that answer the question "why?". */
const KEY = new Set(["WAITS_FOR", "NEEDS_VERDICT", "HELD", "PAUSED", "ENDED", "ATTEMPT_ENDED", "MERGED"]);

/** @param {Fact} fact @param {string} name @param {string} [when] */
function line(fact, name, when = "") {
  const tone = fact.state ? STATES[fact.state].tone : KEY.has(fact.kind) ? "wait" : "";
  return h(`li.${KEY.has(fact.kind) ? "key" : "fact"}.${tone || "well"}${when && `.${when}`}`, {},
    // That sentence has its time.
    h("span.soft", {}, fact.time && fact.kind !== "STANDS_FOR" ? moment(fact.time) : ""),
    h("span", {}, linked(fact, name), when && [" ", h("time", { datetime: fact.time }, away(fact.time ?? 0))]));
}

/** The sentence of a fact, with a link where it names another run. @param {Fact} fact @param {string} name @returns {Child[]} */
function linked({ kind, sentence = plain(kind), run = "" }, name) {
  const named = run && run !== name && [short(run), run.split("/runs/")[1]].find((one) => sentence.includes(one));
  if (!named) return [retimed(sentence)];
  const at = sentence.indexOf(named);
  return [sentence.slice(0, at), h("a", { href: link(run) }, named), sentence.slice(at + named.length)];
}
