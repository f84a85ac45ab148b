// The fields of a schedule, for its form and for the differences of its versions. A new field of the contract is one line.
// Defaults are not repeated here: the form shows those of the node's answer.

import { TYPES } from "./fields.js";
import { ruleFrom, ruleInLine } from "./timing.js";

/** @import { Field } from "./fields.js" */

const { duration, flag, lines, names, number, numbers, pairs, script, time, words } = TYPES;
const required = (placeholder = "") => ({ required: true, placeholder });

/** Bytes that are not UTF-8 come under another name. @param {string} at @param {string} label @returns {Field[]} */
const bytes = (at, label) => [
  { at, label, type: script, when: (around) => !around[`${at}_base64`] },
  { at: `${at}_base64`, label: `${label}, as base64`, type: script, when: (around) => around[`${at}_base64`] },
];

/** @type {import("./fields.js").Type} */
const weekdays = {
  show: (list) => list.map((/** @type {{ day: string, nth?: number }} */ { day, nth }) => (nth ? `${day}#${nth}` : day)).join(", "),
  read: (text) => words.read(text.toUpperCase()).flatMap(daysOf).map((word) => word.split("#")).map(([day, nth = ""]) => ({ day, nth: numbers.read(nth)[0] })),
};

const WEEK = ["MON", "TUE", "WED", "THU", "FRI", "SAT", "SUN"];

/** The days of a range such as `FRI-MON`. Any other word stays. @param {string} word */
function daysOf(word) {
  const [first, last = -1, further] = word.split("-").map((day) => WEEK.indexOf(day));
  if (first < 0 || last < 0 || further !== undefined) return [word];
  return [...WEEK, ...WEEK].slice(first, last + (last < first ? 8 : 1));
}

/** @type {import("./fields.js").Type} */
const clocks = { ...words, read: (text) => words.read(text).map((word) => word.replace(/^\d:/, "0$&")) };

/** @param {string} dialect @returns {Field} */
const byHand = (dialect) => ({
  at: `${dialect}.allow_never`, label: "It is meant to run only by hand", type: flag,
  when: (rule, errors) => rule[dialect] && (rule[dialect].allow_never || errors.includes("never fires")),
});

/** @param {string} label @returns {Field[]} */
const rule = (label) => [{
  label: "Kind of rule",
  kinds: {
    "cron interval quartz": ["Cron or interval", [
      { label, type: { show: ruleInLine, read: ruleFrom }, attributes: required("0 9 * * MON-FRI, or 1h30m") },
      { at: "interval.phase", label: "Shifted by", type: duration, when: (one) => one.interval },
      byHand("cron"), byHand("quartz"),
    ]],
    calendar: ["Days and times", [
      { at: "calendar.times", label: "Times", type: clocks, attributes: required("09:00, 17:30") },
      { at: "calendar.weekdays", label: "Weekdays", type: weekdays, hint: "MON-FRI, or FRI#2 for the second Friday" },
      { at: "calendar.month_days", label: "Days of the month", type: numbers, hint: "-1 is the last day" },
      { at: "calendar.workdays", label: "Working days of the month", type: numbers, hint: "-1 is the last working day" },
      { at: "calendar.weeks", label: "Every how many weeks", type: number, hint: "2 for every second week. It needs weekdays" },
      { at: "calendar.from_date", label: "First day of those weeks", attributes: { type: "date" } },
      { at: "calendar.months", label: "Months", type: numbers },
      { at: "calendar.years", label: "Years", type: numbers },
    ]],
    at_local_time: ["Once, in the schedule's zone", [{ at: "at_local_time", label: "At", attributes: { ...required(), ...time.attributes } }], ""],
    at_time: ["Once, in your zone", [{ at: "at_time", label: "At", type: time, attributes: required() }], ""],
    fixed_delay: ["A delay after each run", [{ at: "fixed_delay.delay", label: "Delay", type: duration, attributes: required("10m") }]],
  },
}];

/** @param {string} at @returns {Field[]} */
const command = (at) => [
  { at: `${at}.shell`, label: "Command", type: script, isMain: true, attributes: { placeholder: "pg_dump shop > /backup/shop.sql" } },
  { at, label: "More about the command", hint: "arguments, variables, folder, user", when: (one) => one.argv, fold: [
    { at: "argv", label: "Program and arguments", type: lines, hint: "One per line. They run without a shell, in place of the command" },
    { at: "environment", label: "Variables", type: pairs },
    { at: "secrets", label: "Variables from secrets", type: pairs, hint: "Each value names a secret on the executor's host" },
    { at: "working_directory", label: "Folder" },
    { at: "user", label: "User" },
    ...bytes("stdin", "Input"),
  ] },
];

/** The fields that only some policies have. @param {string} at @param {RegExp} policies */
const under = (at, policies) => (/** @type {any} */ around) => policies.test(around[at]);

/** @type {Field[]} */
export const SCHEDULE = [
  { heading: "When it runs", at: "timing.include", label: "Fires", item: [rule("Fires"), { cron: {} }, "Another rule"], attributes: required(), unless: {
    at: "after", means: "It has the instants of the first schedule that it runs after.", add: "A rule of its own",
  } },
  { at: "timing.time_zone", label: "In the time zone", attributes: { list: "zones", placeholder: "UTC" } },
  { at: "timing", label: "Exceptions", hint: "calendars, working days, start and end, spread", when: (timing) => timing.exclude || timing.calendars || timing.on_holiday, fold: [
    { at: "exclude", label: "Does not fire", item: [rule("Does not fire"), { cron: {} }, "A rule for times to leave out"] },
    { at: "calendars", label: "Calendars", item: [[
      { at: "calendar", label: "Calendar", attributes: required("holidays") },
      { at: "mode", label: "Its days", choices: { EXCLUDE: "are left out", INCLUDE: "are the only ones", FREEZE: "are a freeze" } },
    ], { mode: "EXCLUDE" }, "A calendar"] },
    { at: "on_holiday", label: "Instants on weekends and holidays", choices: {
      ON_HOLIDAY_UNSPECIFIED: "fire, unless a calendar leaves them out", ON_HOLIDAY_SKIP: "are left out",
      ON_HOLIDAY_NEXT: "move to the next working day", ON_HOLIDAY_PREVIOUS: "move to the previous working day",
    } },
    { at: "workweek", label: "Workweek", attributes: { placeholder: "MON-FRI" } },
    { at: "start_time", label: "Not before", type: time, hint: "In your zone" },
    { at: "end_time", label: "Only before", type: time, hint: "In your zone" },
    { at: "spread", label: "Spread", type: duration, hint: "Runs begin up to this much later" },
  ] },
  { label: "After other schedules", hint: "wait for their runs", when: (schedule) => schedule.after, fold: [
    { at: "after", label: "Runs after", item: [[
      { at: "schedule", label: "Schedule", attributes: required("extract"), hint: "In the same namespace" },
      { at: "when", label: "Once it has", choices: { SUCCEEDED: "succeeded", ENDED: "ended with any result", FAILED: "failed" } },
    ], { when: "SUCCEEDED" }, "A schedule"] },
  ] },
  { heading: "If a run fails or is missed", at: "liveness.owes", label: "Does each period have work of its own?", choices: {
    OWES_UNSPECIFIED: "Ask me when it matters", OWES_LATEST: "No, as for a backup", OWES_EACH: "Yes, as for an export or a payout",
  }, details: {
    OWES_UNSPECIFIED: "One run makes up for all missed periods. Belfry asks before it gives up the older ones.",
    OWES_LATEST: "One run makes up for all missed periods. An alert lasts until a later run succeeds.",
    OWES_EACH: "Each period gets its own run. An alert lasts until each period is repaired or dismissed.",
  } },
  { heading: "What it runs", at: "target", label: "Runs", kinds: {
    command: ["A command", command("command")],
    container: ["A container", [
      { at: "container.image", label: "Image", attributes: required("registry.example/backup:3") },
      ...command("container.command"),
      { at: "container", label: "More about the container", hint: "volumes, network, limits", fold: [
        { at: "volumes", label: "Volumes", type: lines, hint: "One per line, as in /srv/backup:/backup or /srv/in:/in:ro" },
        { at: "network", label: "Network" },
        { at: "memory", label: "Memory limit", hint: "As in 512MiB" },
        { at: "cpus", label: "CPU limit", hint: "As in 0.5" },
        { at: "pull", label: "Pull the image for each attempt", type: flag },
      ] },
    ]],
    http: ["An HTTP request", [
      { at: "http.url", label: "URL", attributes: required("https://example.org/hook") },
      { at: "http", label: "More about the request", hint: "method, headers, body", fold: [
        { at: "method", label: "Method" },
        { at: "success_codes", label: "Success status codes", type: numbers },
        { at: "headers", label: "Headers", type: pairs },
        { at: "secret_headers", label: "Headers from secrets", type: pairs, hint: "Each value names a secret on the executor's host" },
        ...bytes("body", "Body"),
      ] },
    ]],
    handler: ["An SDK handler", [{ at: "handler.handler", label: "Handler", attributes: required("send-invoices") }, { at: "handler", label: "More about the handler", hint: "payload", fold: bytes("payload", "Payload") }]],
  } },
  { at: "pool", label: "Pool", attributes: { list: "pools" } },
  { heading: "About it", at: "description", label: "Description", attributes: { class: "full", placeholder: "Its purpose, and a link to its runbook" } },
  { at: "labels", label: "Labels", type: pairs },
  { heading: "More settings", label: "Parameters", hint: "values that a run by hand may set", when: (schedule) => schedule.params, fold: [
    { at: "params", label: "Parameters", item: [[
      { at: "name", label: "Name", attributes: required("region") },
      { at: "default_value", label: "Default" },
      { at: "choices", label: "Allowed values", type: lines, hint: "One per line. Empty: any" },
      { at: "required", label: "It has no default", type: flag },
    ], {}, "A parameter"] },
  ] },
  { at: "policies", label: "Failures", hint: "timeout, retries, lost executors", fold: [
    { at: "attempt_timeout", label: "Timeout", type: duration, hint: "Of each attempt, as in 1h30m" },
    { at: "retry.max_attempts", label: "Attempts", type: number },
    { at: "retry.initial_backoff", label: "First retry delay", type: duration },
    { at: "retry.max_backoff", label: "Maximum retry delay", type: duration },
    { at: "retry.non_retryable_codes", label: "Non-retryable codes", type: numbers },
    { at: "pause_after_failures", label: "Pause after failures in a row", type: number },
    { at: "unknown_outcome_policy", label: "If the result is unknown", choices: {
      UNKNOWN_OUTCOME_POLICY_HOLD: "wait until it is settled", UNKNOWN_OUTCOME_POLICY_PAUSE: "also pause the schedule",
      UNKNOWN_OUTCOME_POLICY_FAIL: "count it as failed", UNKNOWN_OUTCOME_POLICY_RETRY: "retry, even if work may be done twice",
    } },
    { at: "lease_duration", label: "Lease", type: duration, hint: "How long an executor may be silent" },
    { at: "cancel_grace", label: "Time between cancel and kill", type: duration },
  ] },
  { at: "policies", label: "Late runs", hint: "overlap, missed instants, deadline, window", fold: [
    { at: "overlap_policy", label: "While a run is running", clears: ["overlap_limit"], choices: {
      OVERLAP_POLICY_HOLD_ONE: "the newest instant waits", OVERLAP_POLICY_SKIP: "instants are skipped", OVERLAP_POLICY_BUFFER_ALL: "all instants wait",
      OVERLAP_POLICY_ALLOW: "runs may overlap", OVERLAP_POLICY_CANCEL_RUNNING: "a new instant cancels it",
    } },
    { at: "overlap_limit", label: "Maximum overlapping runs", type: number, when: under("overlap_policy", /_ALL/) },
    { at: "misfire_policy", label: "Missed instants", clears: ["misfire_window", "misfire_limit"], choices: {
      MISFIRE_POLICY_COALESCE: "get one run for all", MISFIRE_POLICY_SKIP: "are skipped", MISFIRE_POLICY_FIRE_ALL: "get a run each",
    } },
    { at: "misfire_window", label: "Skip instants older than", type: duration, when: under("misfire_policy", /SKIP|_ALL/) },
    { at: "misfire_limit", label: "Maximum missed instants to run", type: number, when: under("misfire_policy", /_ALL/) },
    { at: "start_deadline", label: "Start deadline", type: duration, hint: "A run that has not begun by then expires" },
    { at: "window_policy", label: "A run covers the time since", choices: { WINDOW_POLICY_SINCE_INSTANT: "the instant before", WINDOW_POLICY_SINCE_SUCCESS: "the last success" } },
  ] },
  { at: "liveness", label: "Alerts", hint: "overdue, slow, deadline", fold: [
    { at: "start_grace", label: "A run is overdue after", type: duration },
    { at: "warn_after", label: "A run is slow after", type: duration },
    { at: "done_within", label: "A run must be done within", type: duration, hint: "From its instant. The warning comes early" },
    { at: "success_within", label: "A success is expected within", type: duration },
    { at: "disabled", label: "Turn these alerts off", type: flag },
  ] },
  { at: "each", label: "One run for each", hint: "shards, tenants, hosts", when: (each) => each.items || each.executors, fold: [
    { at: "items", label: "Items", type: names, hint: "Each gets a run at every instant" },
    { at: "executors", label: "Run on each executor with a fixed name", type: flag },
    { at: "forget_after", label: "Forget an executor that is away for", type: duration, when: (each) => each.executors },
    { at: "max_running", label: "Maximum items at once", type: number },
  ] },
  { label: "Executors and lifetime", hint: "labels, priority, number of runs, history", fold: [
    { at: "executor_labels", label: "Labels of its executors", type: pairs },
    { at: "priority", label: "Priority", type: number, hint: "1 to 9, and 9 goes first" },
    { at: "max_runs", label: "Maximum total runs", type: number },
    { at: "completion_action", label: "After its last run it is", choices: { COMPLETION_ACTION_KEEP: "kept", COMPLETION_ACTION_DELETE: "deleted" } },
    { at: "history.keep_for", label: "Keep runs for", type: duration },
    { at: "history.keep_count", label: "Maximum runs to keep", type: number },
  ] },
];
