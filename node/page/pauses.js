// The dialogs that pause and resume schedules, and the words for a hold.
//
// - ACT-5: a pause adds a hold, and a resume lifts the holds of one reason. Other holds stay as they are.

import { change, isConflict, readSchedules } from "./api.js";
import { foresee } from "./consequences.js";
import { NAMED, about, ask, askedAt, listed, reason, say } from "./dialogs.js";
import { h } from "./dom.js";
import { away, count, short } from "./words.js";
import { dayAndClock, fromWall } from "./zone.js";

/** @import { Field, Values } from "./dialogs.js" */
/** @import { Child, Pause, Schedule } from "./types" */

/** @type {Field} */
const HOW_LONG = {
  name: "hours", label: "For how long?",
  choices: [["1", "an hour"], ["8", "8 hours"], ["24", "a day"], ["168", "a week"], ["time", "until a time"], ["", "until someone resumes it"]],
};
/** @type {Field} */
const UNTIL = { name: "until", label: "Until, in your zone", attributes: { type: "datetime-local" }, when: ({ hours }) => hours === "time" };

/** The end of a pause. A length counts from the time at which the dialog was opened: a second try is the same request (ACT-1). @param {Values} values */
function end({ hours, until }) {
  if (!hours) return undefined;
  return new Date(hours === "time" ? fromWall(until) : askedAt + Number(hours) * 3_600_000).toISOString();
}

/** @param {Schedule} schedule @returns {Pause[]} */
export const holdsOf = ({ status }) => status?.holds ?? [];

/** @param {Partial<Pause>} hold @returns {Child[]} */
export const holdInWords = ({ actor, reason, pause_time: since, until }) => [
  h("b", {}, `Paused${actor ? ` by ${actor}` : ""}${since ? ` ${away(since)}` : ""}: `), h("bdi", {}, reason),
  h("span.soft", {}, ` · ${until ? `ends ${away(until)}` : "until someone resumes it"}`),
];

/** A notice for each hold of a schedule and for its freeze. A run that a person asks for passes them (ACT-4). @param {Schedule} schedule */
export function stops(schedule) {
  const freeze = schedule.status?.freeze;
  const frozen = freeze ? [[h("b", {}, `Frozen by calendar ${freeze.calendar}`), freeze.end_time && ` until ${dayAndClock(freeze.end_time)}`]] : [];
  return [...holdsOf(schedule).map(holdInWords), ...frozen].map((words) => h("p.note.wait", {}, words));
}

/** @param {Schedule} schedule */
export const isStopped = (schedule) => Boolean(schedule.pause || schedule.status?.freeze);

/** Lists the holds that a change leaves alone (ACT-5). @param {Schedule[]} schedules @param {string} [lifted] - The reason of those that go. */
function staying(schedules, lifted) {
  const lines = schedules.flatMap((schedule) => holdsOf(schedule).filter(({ reason }) => reason !== lifted)
    .map((hold) => [schedules.length > 1 && `${short(schedule.name)} · `, holdInWords(hold)]));
  return lines.length > 0 && h("div.note.wait", {}, h("p", {}, lines.length > 1 ? "These pauses stay as they are:" : "This pause stays as it is:"), listed(lines));
}

/** @param {Values} values */
const holdOf = (values) => ({ reason: values.reason, actor: values.actor, until: end(values) });

/** @param {Schedule[]} schedules @param {Values} values */
const foreseePauses = (schedules, values) => foreseeEach("pause", schedules, () => holdOf(values));

/** @param {"pause" | "resume"} verb @param {Schedule[]} schedules @param {(schedule: Schedule) => object} bodyOf */
const foreseeEach = (verb, schedules, bodyOf) => foresee(...schedules.map((schedule) => /** @type {[string, object]} */ ([`${schedule.name}:${verb}`, bodyOf(schedule)])));

/** @param {Schedule} schedule @returns {void} */
export const pause = (schedule) => ask({
  title: `Pause ${short(schedule.name)}`,
  lead: "Instants during a pause are skipped.",
  button: "Pause",
  fields: [reason("storage is being moved"), HOW_LONG, UNTIL],
  about: () => [staying([schedule])],
  look: (values) => foreseePauses([schedule], values),
  again: () => about(schedule.name, pause),
  async send(values, request_id) {
    await change("POST", `v1/${schedule.name}:pause`, { ...holdOf(values), etag: schedule.etag, request_id });
    return [`${short(schedule.name)} is paused`];
  },
});

/** @type {Field} */
const MISSED = {
  name: "missed", label: "The skipped work",
  choices: [
    ["MISSED_UNSPECIFIED", "is left for later"], ["MISSED_SKIP", "is given up"],
    ["MISSED_COALESCE", "gets one run for all of it"], ["MISSED_FIRE_ALL", "gets a run each, one after the other"],
  ],
};

/** @param {Schedule[]} schedules - At least one. @returns {void} */
export const pauseMany = (schedules) => ask({
  title: `Pause ${count(schedules.length, "schedule")}`,
  button: `Pause ${schedules.length === 1 ? "it" : schedules.length}`,
  fields: [reason("storage is being moved"), HOW_LONG, UNTIL],
  about: () => [listed(schedules.map(({ name }) => short(name))), staying(schedules)],
  look: (values) => foreseePauses(schedules, values),
  again: () => aboutAll(schedules, pauseMany),
  async send(values, id, progress) {
    await changeEach("pause", schedules, () => holdOf(values), id, progress);
    return [`${count(schedules.length, "schedule")} paused`];
  },
});

/** Lifts the holds of one reason (ACT-5). @param {Schedule[]} schedules - At least one. */
export function resume(schedules) {
  const holds = schedules.flatMap(holdsOf);
  /** @type {Map<string, Pause[]>} */
  const byReason = new Map();
  for (const hold of holds) byReason.set(hold.reason ?? "", [...byReason.get(hold.reason ?? "") ?? [], hold]);
  const reasons = [...byReason].sort((one, other) => other[1].length - one[1].length);
  // Nothing is chosen for the reader, unless there is one schedule with one reason.
  const only = schedules.length === 1 && reasons.length === 1 ? reasons[0][0] : undefined;
  /** @type {[string, string][]} */
  const choices = reasons.slice(0, NAMED).map(([reason, alike]) => [reason,
    `${reason} (by ${[...new Set(alike.map(({ actor }) => actor || "Belfry"))].slice(0, NAMED).join(", ")}${schedules.length > 1 ? `, ${count(alike.length, "schedule")}` : ""})`]);
  const [one] = schedules;
  /** @param {Partial<Values>} values */
  const lifting = ({ hold = only, missed, actor }) => {
    const held = schedules.filter((schedule) => holdsOf(schedule).some(({ reason = "" }) => reason === hold));
    const stays = (/** @type {Schedule} */ schedule) => holdsOf(schedule).some(({ reason = "" }) => reason !== hold);
    // Skipped instants are made up for when the last hold goes. The etag says that no other one has come.
    return { held, stays, bodyOf: (/** @type {Schedule} */ schedule) => (stays(schedule) ? { actor, reason: hold } : { actor, missed }) };
  };
  ask({
    title: `Resume ${schedules.length > 1 ? count(schedules.length, "schedule") : short(one.name)}`,
    button: "Resume",
    isBarred: !holds.length,
    fields: only === undefined ? [{ name: "hold", label: "Which pause is over?", isOpen: true, choices }, MISSED] : [MISSED],
    about: ({ hold = only }) => [
      !holds.length && h("p", {}, "Nothing here is paused."),
      only !== undefined && holds.map((hold) => h("p", {}, holdInWords(hold))),
      schedules.length === 1 && one.pause && h("p", {}, `${count(one.pause.skipped_count ?? 0, "instant was", "instants were")} skipped.`),
      hold !== undefined && staying(schedules, hold),
    ],
    again: () => aboutAll(schedules, resume),
    look(values) {
      const { held, bodyOf } = lifting(values);
      return foreseeEach("resume", held, bodyOf);
    },
    async send(values, id, progress) {
      const { held, stays, bodyOf } = lifting(values);
      await changeEach("resume", held, bodyOf, id, progress);
      const [free, left] = [held.filter((schedule) => !stays(schedule)).length, schedules.filter(stays).length];
      return [[free && `${count(free, "schedule")} resumed`, left && `${count(left, "schedule stays", "schedules stay")} paused`].filter(Boolean).join(", ")];
    },
  });
}

/** Calls under way at once for a change of many schedules. */
const SIDE_BY_SIDE = 4;

/**
 * Sorts schedules into rounds, each after those that it names. If `daily` were resumed before `hourly`, it would run
 * without the hours that are made up for a moment later.
 *
 * @param {Schedule[]} schedules
 * @returns {Schedule[][]}
 */
export function upstreamFirst(schedules) {
  const names = new Set(schedules.map(({ name }) => name.split("@")[0]));
  const waits = (/** @type {Schedule} */ { name, after = [] }) => after.some(({ schedule }) => names.has(name.replace(/[^/]+$/, schedule ?? "")));
  const later = schedules.filter(waits);
  if (!later.length || later.length === schedules.length) return [[...schedules]];
  return [schedules.filter((one) => !waits(one)), ...upstreamFirst(later)];
}

/**
 * Changes schedules one by one: each has its own result.
 *
 * @param {"pause" | "resume"} verb
 * @param {Schedule[]} schedules
 * @param {(schedule: Schedule) => object} bodyOf
 * @param {string} id
 * @param {(text: string) => void} progress
 */
async function changeEach(verb, schedules, bodyOf, id, progress) {
  /** @type {string[]} */
  const refused = [];
  let conflict;
  let begun = 0;
  const work = async (/** @type {Schedule[]} */ queue) => {
    for (let next = queue.shift(); next; next = queue.shift()) {
      const schedule = next;
      const index = begun++;
      if (schedules.length > 1) progress(`${begun} of ${schedules.length}`);
      await change("POST", `v1/${schedule.name}:${verb}`, { ...bodyOf(schedule), etag: schedule.etag, request_id: `${id}-${index}` })
        .catch((error) => (schedules.length === 1 ? Promise.reject(error) : isConflict(error) ? conflict = error : refused.push(`${short(schedule.name)}: ${error.message}`)));
    }
  };
  for (const round of upstreamFirst(schedules)) await Promise.all(Array.from({ length: SIDE_BY_SIDE }, () => work(round)));
  if (conflict) throw conflict;
  if (refused.length) throw new Error(`${refused.length} of ${schedules.length} were refused. ${refused.slice(0, NAMED).join(". ")}`);
}

/** {@link about} for many schedules. @param {Schedule[]} schedules @param {(schedules: Schedule[]) => void} question */
const aboutAll = (schedules, question) => readSchedules(schedules.map(({ name }) => name), {})
  .then((present) => present.length && question(present), (error) => say([error.message]));
