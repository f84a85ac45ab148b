// The four figures with which a schedule opens.

import { h } from "./dom.js";
import { own } from "./overview.js";
import { figure } from "./parts.js";
import { away, coming, count, exact, link, millis, now, span } from "./words.js";
import { day, roundedEnd, timeOfDay, when } from "./zone.js";

/** @import { NextDeadline, Overview, Schedule } from "./types" */

/** @param {Schedule} schedule @param {Overview | undefined} overview */
export const figures = (schedule, overview) => h("dl.card.figures", { "data-key": "figures" },
  lastSuccess(schedule), nextRun(schedule), usualDuration(schedule, overview), deadline(schedule, overview));

const absent = (/** @type {string} */ word) => h("span.soft", {}, word);
const minuteOf = (/** @type {string} */ time) => new Date(time).setUTCSeconds(0);

/** @param {Schedule} schedule */
function lastSuccess({ status: { last_success_time: time, items } = {} }) {
  if (!time) return figure("Last success", absent("None yet"));
  return figure("Last success", when(minuteOf(time)), items && "Of any item, ", h("time", { datetime: time }, away(time)));
}

/** @param {Schedule} schedule */
function nextRun(schedule) {
  const { next_times: [time] = [], by_hand: isByHand } = schedule.status ?? {};
  const until = schedule.pause?.until;
  if (schedule.state === "PAUSED") return figure("Next run", absent("Paused"), until && `Ends: ${when(until)}`);
  if (!time) return figure("Next run", absent(isByHand ? "By hand" : "None"));
  return figure("Next run", when(time), h("time", { datetime: time, "data-coming": true }, coming(time)),
    schedule.after && ", once its links are met");
}

/** @param {Schedule} schedule @param {Overview | undefined} overview */
function usualDuration({ status, policies }, overview) {
  const usual = overview?.usual_duration;
  if (!usual) return figure("Usual duration", absent("Not known"), overview && "Too few scheduled successes");
  const timeout = policies?.attempt_timeout;
  return figure("Usual duration", span(millis(usual)), status?.items ? "For one item" : timeout && `Timeout ${exact(timeout)}`);
}

/** @param {Schedule} schedule @param {Overview | undefined} overview */
function deadline({ name, status, liveness }, overview) {
  const { due_time: ownDue, missed_count: missed } = status?.deadline ?? {};
  const hasPassed = Date.parse(ownDue ?? "") < now();
  /** @type {NextDeadline} */
  const next = (hasPassed ? status?.deadline : overview?.next_deadline ?? status?.deadline) ?? {};
  const { due_time: due, schedule: owner } = next;
  if (!due && liveness?.done_within) return figure("Deadline", exact(liveness.done_within), "After each instant");
  if (!due) return figure("Deadline", absent(overview ? "None" : "Not known"));
  if (owner && owner !== name.split("@")[0]) {
    return figure(["Deadline of ", h("a", { href: link(owner) }, own(owner))], when(due), expectedEnd(next, due));
  }
  return figure("Deadline", when(due), hasPassed && [h("b.is-late", {}, "Passed"), " · "], expectedEnd(next, due),
    missed && ` · missed ${count(missed, "time")}`);
}

/** @param {NextDeadline} deadline @param {string} due */
function expectedEnd({ expected_end_time: end, blockers }, due) {
  if (!end) return "No expected end yet";
  const minute = roundedEnd(end, due);
  const time = day(minute) === day(due) ? timeOfDay(minute) : when(minute);
  const isLate = Date.parse(end) > Date.parse(due);
  return [h(isLate ? "b.is-late" : "b", {}, `Expected end ${time}`), blockers && " if repaired now"];
}
