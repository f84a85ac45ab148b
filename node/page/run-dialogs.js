// The dialogs that start, end and settle runs, and the one that gives up owed work.

import { Refused, change, readLatest, readSchedules } from "./api.js";
import { NAMED, OUTCOMES, about, ask, foresee, rangeOf, reason } from "./dialogs.js";
import { h } from "./dom.js";
import { isStopped, stops } from "./pauses.js";
import { away, count, link, plain, scheduleOf, short } from "./words.js";
import { dayAndClock } from "./zone.js";

/** @import { Field, Values } from "./dialogs.js" */
/** @import { Attention, Child, Executor, Period, Run, Schedule } from "./types" */

/** @param {Schedule} schedule */
export async function trigger(schedule) {
  const { name, pool, params = [], status = {} } = schedule;
  /** @type {[Attention, { executors?: Executor[] }, { runs?: Run[] }]} */
  const [{ concerns = [] }, { executors = [] }, { runs = [] }] =
    await Promise.all([readLatest(`v1/${name}:attention`), readLatest("v1/executors"), readLatest(`v1/${name}/runs?page_size=${NAMED}`)]);
  const has = (/** @type {string} */ cause) => concerns.some((concern) => concern.cause === cause);
  const before = runs.find((run) => run.trigger === "MANUAL");
  /** @type {Field[]} */
  const followers = status.dependents ? [{ name: "downstream", label: "Downstream schedules", choices: [["", "get no extra run"], ["yes", "run after it"]] }] : [];
  /** @param {Values} values */
  const bodyOf = ({ actor, downstream, ...given }) => ({
    actor, downstream: downstream ? true : undefined,
    params: params.length ? Object.fromEntries(params.map((one) => [one.name, given[`params.${one.name}`].trim()])) : undefined,
  });
  ask({
    title: `Run ${short(name)} now`,
    fields: followers.concat(params.map(({ name: label, default_value: value = "", required = false, choices = [] }) => ({
      name: `params.${label}`, label, value, isOpen: required, attributes: { required, maxlength: 4096 },
      choices: choices.length ? choices.map((choice) => [choice, choice]) : undefined,
    }))),
    button: has("UNKNOWN_OUTCOME") || isStopped(schedule) ? "Run it anyway" : "Run now",
    isGrave: has("UNKNOWN_OUTCOME") || isStopped(schedule),
    about: () => [
      Boolean(status.running_count) && h("p", {}, "It is running at the moment."),
      params.some(({ required }) => !required) && h("p", {}, "With values other than the defaults, it does not make up for a lost run."),
      before && h("p", {}, "It was run by hand before: ", whoRan(before)),
      stops(schedule),
      concerns.filter(({ can_wait }) => !can_wait).map(({ text }) => h("p.notice.wait", {}, text)),
      !has("NO_EXECUTOR") && !executors.some((one) => one.pool === pool && !one.draining) && h("p.notice.wait", {}, `Pool ${pool} has no executor, so the run will wait.`),
    ],
    look: (values) => foresee([`${name}:trigger`, bodyOf(values)]),
    async send(values, request_id) {
      return started(await change("POST", `v1/${name}:trigger`, { ...bodyOf(values), request_id }));
    },
  });
}

/** @param {Run} run @returns {Child[]} */
function started({ name, item_runs: all = [] }) {
  const group = scheduleOf(name).split("@")[0];
  const [text, page] = all.length > 1 ? [`${count(all.length, "run")} of ${short(group)} are`, group] : [`A run of ${short(scheduleOf(name))} is`, name];
  return [`${text} queued. `, h("a", { href: link(page) }, "See how it goes")];
}

// ---- owed periods

/** The node refuses a period that is not owed, so this does nothing twice. @param {Schedule} schedule @param {string} time */
export const makeUp = (schedule, time) => ask({
  title: `Run ${short(schedule.name)} of ${dayAndClock(time)} again`,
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
  button: "Dismiss it",
  about: () => [h("p", {}, `The work of ${dayAndClock(first)}${first === last ? "" : ` to ${dayAndClock(last)}`} stays undone, and is not reported any more.`)],
  fields: [reason("the customer has left")],
  look: ({ reason, actor }) => foresee([`${name}:dismiss`, { ...rangeOf(first, last), reason, actor }]),
  async send({ reason, actor }, request_id) {
    const { owed_count: owed } = await change("POST", `v1/${name}:dismiss`, { ...rangeOf(first, last), reason, actor, request_id });
    return [`It is dismissed${owed ? `. ${count(owed, "period is", "periods are")} still owed` : ""}`];
  },
});

// ---- runs

/** @param {Run} run */
const title = ({ name, nominal_time: time }) => `${short(scheduleOf(name))} of ${dayAndClock(time)}`;

/** The verdict DID_NOT_RUN, followed by a repeat. */
const RUN_IT = "RUN_IT";

/** @param {Run} run */
export const resolve = (run) => ask({
  title: `What became of ${title(run)}?`,
  button: "Record the result",
  about: () => [
    h("p", {}, `Check whether its work was done${run.executor_name ? ` on ${run.executor_name}` : ""}. It used this key:`),
    h("p", {}, h("code", {}, run.idempotency_key)),
  ],
  fields: [
    { name: "outcome", label: "The run", isOpen: true, choices: [...OUTCOMES, [RUN_IT, "did nothing at all, so run it now"]] },
    { ...reason("the bank has the transfer"), label: "How do you know?" },
  ],
  // The node forecasts one call, and RUN_IT makes two.
  look: ({ outcome, reason, actor }) => (outcome === RUN_IT ? foresee() : foresee([`${run.name}:resolve`, { outcome, reason, actor }])),
  async send({ outcome, reason, actor }, request_id) {
    await change("POST", `v1/${run.name}:resolve`, { outcome: outcome === RUN_IT ? "DID_NOT_RUN" : outcome, reason, actor, request_id });
    if (outcome !== RUN_IT) return ["The result is recorded"];
    return change("POST", `v1/${run.name}:repeat`, { reason, actor, request_id: `${request_id}-run`, unless_served: true })
      .then(started, (error) => (error instanceof Refused && error.code < 500 ? [`The result is recorded, but no run was started: ${error.message}`] : Promise.reject(error)));
  },
});

/** @param {Run} run */
export const cancel = (run) => ask({
  title: `${run.state === "RUNNING" ? "End" : "Cancel"} ${title(run)}`,
  button: run.state === "RUNNING" ? "End it" : "Cancel it",
  isGrave: run.state === "RUNNING",
  about: () => [h("p", {}, run.state === "RUNNING"
    ? "It is asked to stop, and killed if it does not. Work that it has done is not undone."
    : "It has not begun, and will not.")],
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

/** The node's words name the run that served a period, or holds it. @param {Period} period @returns {Child[]} */
export const periodInWords = ({ text, run, run_time: time }) =>
  ["Its period: ", run ? h("a", { href: link(run) }, text) : text, time && ` (${away(time)})`];

/** ACT-4. @param {Run} run */
export async function repeat(run) {
  const { name, period, begin_time: begun, repeated_by: repeatedBy } = run;
  /** @type {Run | undefined} */
  const before = repeatedBy && repeatedBy !== period?.run ? await readLatest(`v1/${repeatedBy}`) : undefined;
  // A trigger that has done nothing has no period. Neither has any run if the leader is of an older release.
  const isIdleTrigger = run.window_start_time === run.nominal_time && run.state !== "SUCCEEDED" && run.state !== "UNKNOWN" && !before;
  const isUndone = period ? period.state === "OWED" || period.state === "EXCUSED" : isIdleTrigger;
  const stopped = (await readSchedules([scheduleOf(name)], {})).filter(isStopped);
  const isGrave = !isUndone || stopped.length > 0;
  ask({
    title: `Run ${title(run)} again`,
    button: !isGrave ? "Run it again" : period?.state === "SERVED" ? "Do it twice" : "Run it anyway",
    isGrave,
    isBarred: period?.state === "OPEN",
    about: () => [
      period && h(isUndone ? "p" : "p.grave", {}, periodInWords(period)),
      before && h("p", {}, "It was repeated before: ", whoRan(before)),
      stopped.map(stops),
      period?.state !== "OPEN" && h("p", {}, isUndone
        ? (begun || period?.cause === "FAILED") && "An earlier run began, so part of the work may already be done."
        : "Make sure that its work is safe to do twice: the new run has another idempotency key."),
    ],
    fields: [reason("the disk has space again")],
    look: ({ reason, actor }) => foresee([`${name}:repeat`, { reason, actor, unless_served: isUndone || undefined }]),
    async send({ reason, actor }, request_id) {
      try {
        return started(await change("POST", `v1/${name}:repeat`, { reason, actor, request_id, unless_served: isUndone || undefined }));
      } catch (error) {
        // Another person was faster. The new dialog names them.
        if (/** @type {{ reason?: string }} */ (error).reason === "NOT_OWED") await about(name, repeat);
        throw error;
      }
    },
  });
}
