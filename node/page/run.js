// A run: why it is in its state, or why it waits, and the end of its output.

import { may, readLatest } from "./api.js";
import { doubts } from "./concerns.js";
import { about } from "./dialogs.js";
import { h, patch } from "./dom.js";
import { afterGap, outputBox } from "./output.js";
import { TONES, pageHead, panel, scheduleLink, stateBadge } from "./parts.js";
import { cancel, periodInWords, repeat, resolve } from "./run-dialogs.js";
import { LATE, lateness, length } from "./strip.js";
import { advice, isAtHand } from "./steps.js";
import { away, link, millis, now, plain, scheduleOf, short, span, textIn } from "./words.js";
import { alsoIn, clock, dateInWords, retimed, when } from "./zone.js";

/** @import { Child, Explanation, Fact, Page, Run, Shell } from "./types" */

/** @param {Shell} shell @returns {Page} */
export function runPage({ path: name, redraw, reload }) {
  const schedule = scheduleOf(name);
  /** @type {Run} */
  let run;
  /** @type {Explanation} */
  let why;
  const output = outputBox();
  /** The node outlasts each drawing, so that the output in it keeps its scroll position. */
  const outputPanel = h("section.card.panel.run-output", { "data-key": "output" });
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

  function drawOutput() {
    const file = `${short(name).replaceAll("/", "_")}.txt`;
    const size = run.output_bytes?.toLocaleString("en");
    patch(outputPanel, [
      h("header", {}, h("h2", {}, isOpen(run) ? "Output so far" : "Output"),
        isCut(run) && h("small", {}, `It wrote ${size} bytes. The ledger keeps only the last part.`),
        output.isEmpty()
          ? h("span.soft", {}, run.output_note ?? (run.state === "DUE" ? "It has not begun." : "None."))
          : h("a.link.end", { href: link(name), download: file, onclick: download }, "Download")),
      !output.isEmpty() && output.node,
    ]);
    return outputPanel;
  }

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
    // One node above the output, so that the output is never moved.
    draw: () => [
      h("div.stack", {}, head(run), doubts(why), figures(run, why), outcome(run, why)),
      drawOutput(),
      h("div.split.story", {},
        panel("What happened", {}, history(why.facts ?? [], name)),
        h("div.stack", {},
          run.params && panel("Parameters", {}, pairs(Object.entries(run.params))),
          panel("Details", {}, pairs(ids(run))))),
    ],
  };
}

/** @param {Run} run */
const isOpen = ({ state }) => state === "DUE" || state === "RUNNING";

/** @param {Run} run */
function head(run) {
  const { name, state } = run;
  const title = h("span.row", {}, scheduleLink(scheduleOf(name)), stateBadge(state));
  return pageHead(title, `Run ${name.split("/runs/")[1]}`, may("RUN", name) && [
    isOpen(run)
      ? h("button", { onclick: () => cancel(run) }, state === "RUNNING" ? "End it…" : "Cancel it…")
      : h("button", { onclick: () => about(name, repeat) }, "Run it again…"),
    state === "UNKNOWN" && h("button.solid", { onclick: () => resolve(run) }, "Settle it…"),
  ]);
}

/** @param {string} label @param {Child} value @param {Child} [note] */
const figure = (label, value, note) => h("div", {}, h("dt", {}, label), h("dd.figure", {}, value), note && h("dd", {}, note));

/** @param {string} time */
const distance = (time) => h("time", { datetime: time }, away(time));

/** @param {Run} run @param {Explanation} why */
function figures(run, { facts = [], time_zone: zone }) {
  const { nominal_time: due, begin_time: begun, executor_name: executor, attempt = 0 } = run;
  const delay = lateness(run) >= LATE && `${span(lateness(run))} late`;
  const hasLength = begun && !["DUE", "UNKNOWN"].includes(run.state);
  return h("dl.card.figures.run-figures", {},
    figure("Due", when(due), alsoIn(due, zone) || distance(due)),
    begun
      ? figure("Began", when(begun), attempt > 1 ? `Attempt ${attempt}` : delay || distance(begun))
      : figure("Began", isOpen(run) ? "Not yet" : "Never"),
    hasLength && figure(isOpen(run) ? "Running for" : "Took", span(length(run)), executor && `On ${executor}`),
    deadlineFigures(run, facts));
}

/** @param {Run} run @param {Fact[]} facts @returns {Child} */
function deadlineFigures({ missed_deadline: missed }, facts) {
  if (missed?.due_time) {
    return figure("Deadline", when(missed.due_time), h("span.bad", {}, `Missed by ${span(millis(missed.lateness))}`));
  }
  // Once the run is over, these facts are about the next run.
  const timeOf = (/** @type {string} */ kind) => facts.find((fact) => fact.kind === kind && fact.text === "this run")?.time;
  const due = timeOf("DEADLINE");
  if (!due) return undefined;
  const end = timeOf("EXPECTED_END");
  const isLate = end && Date.parse(end) > Date.parse(due);
  const note = isLate ? h("span.bad", {}, "After the deadline") : "By the usual durations";
  return [end && figure("Expected end", when(end), note), figure("Deadline", when(due), distance(due))];
}

/** The run's own message, the state of its work, and the next steps. @param {Run} run @param {Explanation} why */
function outcome(run, { concerns = [], steps = [] }) {
  const { name, state, period } = run;
  const toDo = steps.filter((step) => !isAtHand(step, name));
  const isEvident = period?.run === name && period.cause !== "STALE" && (isOpen(run) || state === "SUCCEEDED");
  const parts = [
    ...concerns.map(({ text = "" }) => h("p", {}, retimed(text))),
    period && !isEvident && h("p", {}, periodInWords(period)),
    toDo.length > 0 && advice(toDo),
    run.message && quote("message", run.message),
    run.progress && quote("progress", run.progress),
  ];
  return parts.some(Boolean) && h(`div.card.run-outcome.${TONES[state]}`, {}, parts);
}

/** @param {string} label @param {string} text */
const quote = (label, text) => h("pre.error", {}, h("b", {}, label), " ", h("samp", { dir: "auto" }, text));

/** @param {[string, Child][]} all */
const pairs = (all) =>
  h("dl.ids", {}, all.map(([label, value]) => h("div", {}, h("dt", {}, label), h("dd", { dir: "auto" }, value))));

/** @param {Fact[]} all @param {string} name */
function history(all, name) {
  const facts = all.filter((fact) => isTelling(fact, name));
  const toCome = facts.filter(({ time }) => time && Date.parse(time) > now()).sort(byTime);
  return h("ol.pad.facts", {},
    facts.filter((fact) => !toCome.includes(fact)).map((fact) => line(fact, name, false)),
    toCome.length > 0 && h("li.present.run", {}, h("span", {}, exactly(now())), h("span", {}, "Now")),
    toCome.map((fact) => line(fact, name, true)));
}

/** @param {string | number} at */
const exactly = (at) => `${dateInWords(at)}, ${clock(at)}`;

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

/** @param {Fact} fact @param {string} name @param {boolean} isToCome */
function line(fact, name, isToCome) {
  const tag = KEY.has(fact.kind) ? `li.key.${TONES[fact.state ?? "DUE"]}` : "li";
  return h(isToCome ? `${tag}.to-come` : tag, {},
    // That sentence has its time.
    h("span.soft", {}, fact.time && fact.kind !== "STANDS_FOR" && exactly(fact.time)),
    h("span", {}, linked(fact, name), isToCome && fact.time && [" (", distance(fact.time), ")"]));
}

/** The sentence of a fact, with a link where it names another run. @param {Fact} fact @param {string} name @returns {Child[]} */
function linked({ kind, sentence = plain(kind), run = "" }, name) {
  const named = run && run !== name && [short(run), run.split("/runs/")[1]].find((one) => sentence.includes(one));
  if (!named) return [retimed(sentence)];
  const at = sentence.indexOf(named);
  return [sentence.slice(0, at), h("a", { href: link(run) }, named), sentence.slice(at + named.length)];
}
