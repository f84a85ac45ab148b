// The dialogs that start, end and settle runs, and the one that gives up owed work.

import { DRY_RUN, change, isTransient, readLatest, readSchedules } from "./api.js";
import { concernInWords } from "./concerns.js";
import { foresee, sightOf, toldIn } from "./consequences.js";
import { NAMED, about, ask, reason } from "./dialogs.js";
import { h } from "./dom.js";
import { isStopped, stops } from "./pauses.js";
import { times } from "./plan.js";
import { OUTCOMES, clues, rangeOf, repairOne } from "./repair.js";
import { away, count, link, plain, scheduleOf, short } from "./words.js";
import { when } from "./zone.js";

/** @import { Field, Values } from "./dialogs.js" */
/** @import { Attention, Child, Executor, Period, Run, Schedule, Step } from "./types" */

/** @param {Schedule} schedule */
export async function trigger(schedule) {
  const { name, pool, params = [], status = {} } = schedule;
  /** @type {[Attention, { executors?: Executor[] }, { runs?: Run[] }]} */
  const [{ concerns = [] }, { executors = [] }, { runs = [] }] =
    await Promise.all([readLatest(`v1/${name}:attention`), readLatest("v1/executors"), readLatest(`v1/${name}/runs?page_size=${NAMED}`)]);
  const has = (/** @type {string} */ cause) => concerns.some((concern) => concern.cause === cause);
  const hasExecutor = executors.some((one) => one.pool === pool && !one.draining);
  const urgent = concerns.filter(({ can_wait, cause }) => !can_wait && (hasExecutor || cause !== "NO_EXECUTOR"));
  const repair = concerns.flatMap(({ steps = [] }) => steps).find(({ action }) => action === "REPAIR");
  const before = runs.find((run) => run.trigger === "MANUAL");
  /** @type {Field[]} */
  const choiceFields = status.dependents ? [{ name: "downstream", label: "Downstream schedules", choices: [["", "get no extra run"], ["yes", "run after it"]] }] : [];
  if (!status.by_hand) {
    choiceFields.unshift({ name: "extra", label: "Work that waits or is owed", choices: [["", "goes first"], ["yes", "stays: start an extra run"]] });
  }
  // A downstream schedule keeps the freezes of the one that times it.
  if (schedule.after?.length || schedule.timing?.calendars?.some(({ mode }) => mode === "FREEZE")) {
    choiceFields.push({ name: "ignore_freeze", label: "Inside a freeze", choices: [["", "do not run"], ["yes", "run all the same"]] });
  }
  /** @param {Values} values */
  const bodyOf = ({ actor, downstream, extra, ignore_freeze: ignoresFreeze, ...given }) => ({
    actor, downstream: downstream ? true : undefined, extra: extra ? true : undefined, ignore_freeze: ignoresFreeze ? true : undefined,
    params: params.length ? Object.fromEntries(params.map((one) => [one.name, given[`params.${one.name}`].trim()])) : undefined,
  });
  ask({
    title: `Run ${short(name)} now`,
    fields: choiceFields.concat(params.map(({ name: label, default_value: value = "", required = false, choices = [] }) => ({
      name: `params.${label}`, label, value, isOpen: required, attributes: { required, maxlength: 4096 },
      choices: choices.length ? choices.map((choice) => [choice, choice]) : undefined,
    }))),
    button: has("UNKNOWN_OUTCOME") || isStopped(schedule) ? "Run it anyway" : "Run now",
    isGrave: has("UNKNOWN_OUTCOME") || isStopped(schedule),
    about: () => [
      repair && repairInstead(repair),
      Boolean(status.running_count) && h("p", {}, "It is running at the moment."),
      before && h("p", {}, "It was run by hand before: ", whoRan(before)),
      stops(schedule),
      urgent.map((concern) => h("p.note.wait", {}, concernInWords(concern))),
      !hasExecutor && h("p.note.wait", {}, `Pool ${pool} has no executor.`),
    ],
    look: (values) => foresee([`${name}:trigger`, bodyOf(values)]),
    async send(values, request_id) {
      return started(await change("POST", `v1/${name}:trigger`, { ...bodyOf(values), request_id }));
    },
  });
}

/** @param {Step} step */
const repairInstead = (step) => h("div.note.run.row", {}, "A repair runs only the work that is missing.",
  h("button.end", { type: "button", onclick: () => repairOne(step) }, "Repair instead…"));

/** @param {Run} run @returns {Child[]} */
function started({ name, item_runs: all = [] }) {
  const group = scheduleOf(name).split("@")[0];
  const [text, page] = all.length > 1 ? [`${count(all.length, "run")} of ${short(group)} are`, group] : [`A run of ${short(scheduleOf(name))} is`, name];
  return [`${text} queued. `, h("a", { href: link(page) }, "See how it goes")];
}

// ---- owed periods

/** The node refuses a period that is not owed, so this does nothing twice. @param {Schedule} schedule @param {string} time */
export const makeUp = (schedule, time) => ask({
  title: `Run ${short(schedule.name)} again`,
  lead: when(time),
  button: isStopped(schedule) ? "Run it anyway" : "Run it again",
  isGrave: isStopped(schedule),
  about: () => [h("p", {}, "If an earlier run began, part of the work may already be done."), stops(schedule)],
  look: ({ reason, actor }) => foresee([`${schedule.name}:makeUp`, { nominal_time: time, reason, actor }]),
  fields: [reason("the disk has space again")],
  async send({ reason, actor }, request_id) {
    return started(await change("POST", `v1/${schedule.name}:makeUp`, { nominal_time: time, reason, actor, request_id }));
  },
});

/** Gives up the owed periods from `first` to `last`, both included. @param {string} name @param {string} first @param {string} last */
export const dismiss = (name, first, last) => ask({
  title: `Dismiss the owed work of ${short(name)}`,
  lead: times(first, last),
  button: "Dismiss",
  fields: [reason("the customer has left")],
  look: ({ reason, actor }) => foresee([`${name}:dismiss`, { ...rangeOf(first, last), reason, actor }]),
  async send({ reason, actor }, request_id) {
    const { owed_count: owed } = await change("POST", `v1/${name}:dismiss`, { ...rangeOf(first, last), reason, actor, request_id });
    return [`It is dismissed${owed ? `. ${count(owed, "period is", "periods are")} still owed` : ""}`];
  },
});

// ---- runs

/** @param {Run} run */
const title = ({ name }) => short(scheduleOf(name));

/** Records a verdict. Unlike a repair, it runs no work that is missing. @param {Run} run @returns {void} */
export const resolve = (run) => ask({
  title: `Did ${title(run)} run?`,
  lead: when(run.nominal_time),
  button: "Record the result",
  about: () => [h("p", {}, clues(run))],
  fields: [
    { name: "outcome", label: "Its outcome", isOpen: true, choices: OUTCOMES },
    { ...reason("the bank has the transfer"), label: "How do you know?" },
  ],
  look: ({ outcome, reason, actor }) => foresee([`${run.name}:resolve`, { outcome, reason, actor }]),
  again: () => about(run.name, resolve),
  async send({ outcome, reason, actor }, request_id) {
    await change("POST", `v1/${run.name}:resolve`, { outcome, reason, actor, request_id });
    return ["The result is recorded"];
  },
});

/** @param {Run} run */
export const cancel = (run) => ask({
  title: `Cancel the run of ${title(run)}`,
  lead: when(run.nominal_time),
  button: "Cancel the run",
  isGrave: run.state === "RUNNING",
  about: () => [run.state === "RUNNING" && h("p", {}, "It is asked to stop, and killed if it does not. Work that it has done is not undone.")],
  fields: [reason("it works on the wrong data")],
  look: ({ reason, actor }) => foresee([`${run.name}:cancel`, { reason, actor }]),
  async send({ reason, actor }, request_id) {
    await change("POST", `v1/${run.name}:cancel`, { reason, actor, request_id });
    return ["It was asked to stop"];
  },
});

/** @param {Run} run @returns {Child[]} As in: `anna started a run 5 min ago (succeeded).` */
const whoRan = ({ name, actor, create_time: time, state }) =>
  [`${actor || "Belfry"} started `, h("a", { href: link(name) }, "a run"), time && ` ${away(time)}`, ` (${plain(state)}).`];

/** The node's words name the run that did the work of a period, or holds it. @param {Period} period @returns {Child[]} */
const periodInWords = ({ text, run, run_time: time }) =>
  ["Its period: ", run ? h("a", { href: link(run) }, text) : text, time && ` (${away(time)})`];

/** ACT-4. @param {Run} run */
export async function repeat(run) {
  const { name, period, begin_time: begun, repeated_by: repeatedBy } = run;
  /** @type {Run | undefined} */
  const before = repeatedBy && repeatedBy !== period?.run ? await readLatest(`v1/${repeatedBy}`) : undefined;
  const stopped = (await readSchedules([scheduleOf(name)], {})).filter(isStopped);
  ask({
    title: `Run ${title(run)} again`,
    lead: when(run.nominal_time),
    button: stopped.length ? "Run it anyway" : "Run it again",
    isGrave: stopped.length > 0,
    isBarred: period?.state === "OPEN",
    about: () => [
      period && h("p", {}, periodInWords(period)),
      before && h("p", {}, "It was repeated before: ", whoRan(before)),
      stopped.map(stops),
      begun && run.state !== "SUCCEEDED" && h("p", {}, "This run began, so part of the work may already be done."),
    ],
    fields: [reason("the disk has space again")],
    look: ({ reason, actor }) => foreseeRepeat(name, { reason, actor }),
    again: () => about(name, repeat),
    async send({ reason, actor }, request_id, _, guard) {
      return started(await change("POST", `v1/${name}:repeat`, { reason, actor, request_id, ...guard }));
    },
  });
}

/**
 * Tries the repeat that the node refuses once the work is done. Only the red button sends one without that guard.
 *
 * @param {string} name
 * @param {object} body
 */
async function foreseeRepeat(name, body) {
  const guard = { unless_served: true, unless_unknown: true };
  try {
    const answer = await change("POST", `v1/${name}:repeat`, { ...body, ...guard, ...DRY_RUN });
    return { ...sightOf([toldIn(answer)]), kept: guard };
  } catch (error) {
    if (isTransient(error)) throw error;
    // The node refuses this one too, unless the run has succeeded.
    const sight = sightOf([toldIn(await change("POST", `v1/${name}:repeat`, { ...body, ...DRY_RUN }))]);
    const warning = h("p", {}, "Make sure that its work is safe to do twice: a run for work that is done has other keys.");
    return { ...sight, text: [sight.text, warning], isGrave: true };
  }
}
