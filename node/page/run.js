// A run: why it is in its state, or why it waits, and the end of its output.

import { may, readLatest } from "./api.js";
import { aside } from "./chart.js";
import { concernInWords, doubts, heldUp, quote } from "./concerns.js";
import { about } from "./dialogs.js";
import { h, patch } from "./dom.js";
import { afterGap, outputBox } from "./output.js";
import { TONES, figure, pageHead, panel, scheduleLink, stateBadge } from "./parts.js";
import { cancel, repeat, resolve } from "./run-dialogs.js";
import { button, isAtHand, isButton, sentence } from "./steps.js";
import { LATE, lateness, length } from "./strip.js";
import { away, capital, link, millis, now, plain, scheduleOf, short, span, textIn } from "./words.js";
import { alsoIn, clock, dateInWords, retimed, roundedEnd, when } from "./zone.js";

/** @import { Child, Concern, Explanation, Fact, NextDeadline, Page, Period, Run, Shell, Step } from "./types" */

/** @param {Shell} shell @returns {Page} */
export function runPage({ path: name, redraw, reload }) {
  const schedule = scheduleOf(name);
  /** @type {Run} */
  let run;
  /** @type {Explanation} */
  let why;
  // An explanation has no cards, and no expected end for work that needs a person. The page does not wait for these.
  const attention = aside(() => readLatest(`v1/${schedule}:attention`), 0, redraw);
  const overview = aside(() => readLatest(`v1/${schedule}:overview`), 0, redraw);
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
      if (why.concerns) attention.poll();
      if (timeOf("DEADLINE", why) && !timeOf("EXPECTED_END", why)) overview.poll();
    },
    stream: () => (run.state === "RUNNING" ? { path: `v1/${name}:tail`, receive: tail } : undefined),
    // One node above the output, so that the output is never moved.
    draw: () => [
      h("div.stack", {}, head(run), doubts(why),
        figures(run, why, overview.answer?.next_deadline),
        outcome(run, why, attention.answer?.concerns ?? [])),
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
      ? h("button", { onclick: () => cancel(run) }, "Cancel the run…")
      : h("button", { onclick: () => about(name, repeat) }, "Run it again…"),
    state === "UNKNOWN" && h("button", { onclick: () => resolve(run) }, "Settle it…"),
  ]);
}

/** @param {string} time */
const distance = (time) => h("time", { datetime: time }, away(time));

/** @param {Run} run @param {Explanation} why @param {NextDeadline} [forecast] */
function figures(run, why, forecast) {
  const { nominal_time: due, begin_time: begun, executor_name: executor, attempt = 0 } = run;
  const delay = lateness(run) >= LATE && `${span(lateness(run))} late`;
  const hasLength = begun && !["DUE", "UNKNOWN"].includes(run.state);
  return h("dl.card.figures.run-figures", {},
    figure("Due", when(due), alsoIn(due, why.time_zone) || distance(due)),
    begun
      ? figure("Began", when(begun), attempt > 1 ? `Attempt ${attempt}` : delay || distance(begun))
      : figure("Began", isOpen(run) ? "Not yet" : "Never"),
    hasLength && figure(isOpen(run) ? "Running for" : "Took", span(length(run)), executor && `On ${executor}`),
    deadlineFigures(run, why, forecast));
}

/** The time of a fact about this run. Once it is over, such facts are about the next. @param {string} kind @param {Explanation} why */
const timeOf = (kind, { facts = [] }) => facts.find((fact) => fact.kind === kind && fact.text === "this run")?.time;

/** @param {Run} run @param {Explanation} why @param {NextDeadline} [forecast] @returns {Child} */
function deadlineFigures({ name, missed_deadline: missed }, why, forecast = {}) {
  if (missed?.due_time) {
    return figure("Deadline", when(missed.due_time), h("span.bad", {}, `Missed by ${span(millis(missed.lateness))}`));
  }
  const due = timeOf("DEADLINE", why);
  if (!due) return undefined;
  const deadline = figure("Deadline", when(due), distance(due));
  const end = timeOf("EXPECTED_END", why);
  if (end) return [endFigure(end, due, "By the usual durations"), deadline];
  const isOfThisRun = forecast.schedule === scheduleOf(name) && forecast.due_time === due;
  if (!isOfThisRun || !forecast.expected_end_time || !forecast.blockers) return deadline;
  return [endFigure(forecast.expected_end_time, due, "If the blocked work begins now"), deadline];
}

/** @param {string} end @param {string} due @param {string} note */
function endFigure(end, due, note) {
  const isLate = Date.parse(end) > Date.parse(due);
  return figure("Expected end", when(roundedEnd(end, due)), [isLate && h("span.bad", {}, "Too late. "), note]);
}

/**
 * The state of the run's work, its own message, and the next steps.
 *
 * @param {Run} run @param {Explanation} why @param {Concern[]} withCards - The concerns of its schedule.
 */
function outcome(run, why, withCards) {
  const { name, state, period, message } = run;
  const concerns = (why.concerns ?? []).map((one) =>
    withCards.find(({ cause, subject }) => cause === one.cause && subject === one.subject) ?? one);
  const steps = (why.steps ?? []).filter((step) => !isAtHand(step, name));
  const isEvident = period?.run === name && period.cause !== "STALE" && (isOpen(run) || state === "SUCCEEDED");
  const isQuoted = concerns.some(({ card }) => card?.quote === message || card?.quote_label === message);
  const footer = [heldUp(concerns.find(({ card }) => card?.held_up)?.card ?? {}), actions(steps, scheduleOf(name))];
  const parts = [
    period && !isEvident && periodTitle(period, name),
    ...concerns.map((concern) => [h("p", {}, concernInWords(concern)), quote(concern.card ?? {})]),
    !isQuoted && quote({ quote_label: "message", quote: message }),
    quote({ quote_label: "progress", quote: run.progress }),
    ...steps.filter((step) => !isButton(step)).map(sentence),
    footer.some(Boolean) && h("footer", {}, footer),
  ];
  return parts.some(Boolean) && h(`div.card.concern.run-outcome.${TONES[state]}`, {}, parts);
}

/** @param {Period} period @param {string} name */
const periodTitle = ({ text = "", run, run_time: time }, name) => h("div.row", {},
  h("h2", {}, capital(text)),
  run && run !== name && h("a.link", { href: link(run) }, "Open that run"),
  time && h("small.end", {}, distance(time)));

/** Quiet buttons, and then the repairs. @param {Step[]} steps @param {string} schedule */
function actions(steps, schedule) {
  const all = steps.filter(isButton);
  const repairs = all.filter(({ action }) => action === "REPAIR" || action === "REPAIR_STALE");
  const others = all.filter((step) => !repairs.includes(step));
  return all.length > 0 && h("div.actions", {}, [...others, ...repairs].map((step) =>
    button(step, { look: step === repairs[0] ? "primary" : "quiet", isApart: step.subject !== schedule })));
}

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
function ids({ output_file: file, period_key: period, idempotency_key: key, fencing_token: token, repeats, repeated_by: repeat, merged_into: into, name }) {
  const run = (/** @type {string} */ other) => h("a", { href: link(other) }, short(other));
  /** @type {[string, Child][]} */
  const all = [
    ["Repeats", repeats && run(repeats)],
    ["Repeated by", repeat && run(repeat)],
    ["Part of", into && run(into)],
    ["Name", name],
    ["Whole output", file && `${file.host}:${file.path}`],
    ["Period key", period],
    ["Idempotency key", key !== period && key],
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
function linked({ kind, sentence: text = plain(kind), run = "" }, name) {
  const named = run && run !== name && [short(run), run.split("/runs/")[1]].find((one) => text.includes(one));
  if (!named) return [retimed(text)];
  const at = text.indexOf(named);
  return [text.slice(0, at), h("a", { href: link(run) }, named), text.slice(at + named.length)];
}
