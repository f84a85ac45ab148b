// "Run these again": the periods of a selection that the accounts still owe.
//
// - AGAIN-1: the dialog counts the work first, and only that work is sent. It says which work it leaves out, and why.
// - AGAIN-2: each piece has a request id of its own, and the node refuses a piece that is not owed any more. So a double
//   click, a second try and a second person repeat nothing twice.

import { change, may, readLatest, readSchedules, withQuery } from "./api.js";
import { ask, isStopped, reason, say } from "./dialogs.js";
import { h } from "./dom.js";
import { FAILED, count, scheduleOf, short } from "./words.js";

/** @import { Period, Run } from "./types" */

/** Most pieces that one dialog sends, as for the command line. */
const PIECES_MAX = 1_000;
/** Most pages that are read of each list. */
const PAGES = 12;
/** Schedules that the dialog names. */
const NAMED = 8;
/** Requests at once. A browser opens six connections to a host, and the page needs some. */
const SIDE_BY_SIDE = 4;

/** @param {string} path @param {object} query @returns {Promise<[any[], boolean]>} The items of a list, and whether these are all. */
async function items(path, query) {
  const found = [];
  let token = "";
  for (let pages = 0; pages < PAGES && found.length < PIECES_MAX && (token || !pages); pages++) {
    const page = await readLatest(withQuery(`v1/${path}`, { ...query, page_size: PIECES_MAX, page_token: token }));
    found.push(...page.runs ?? page.periods ?? []);
    token = page.next_page_token ?? "";
  }
  return [found, !token];
}

/** AGAIN-1. @param {string} parent @param {{ states: string[] }} query @param {boolean} isOwed */
async function select(parent, query, isOwed) {
  const states = isOwed ? [] : FAILED.toUpperCase().split(",").filter((state) => !query.states.length || query.states.includes(state));
  /** @type {[[Period[], boolean], [Period[], boolean], [Run[], boolean]]} */
  const [[periods, hasAll], [owed], [runs]] = await Promise.all([
    items(`${parent}:owed`, query),
    query.states.length ? items(`${parent}:owed`, { ...query, states: [] }) : [[], true],
    states.length ? items(`${parent}/runs`, { ...query, states, with_periods: true }) : [[], true],
  ]);
  const allowed = periods.map(({ schedule = "", end_time: time }) => ({ schedule, time })).filter(({ schedule }) => may("RUN", schedule));
  const first = allowed.slice(0, PIECES_MAX);
  const schedules = await readSchedules([...new Set(first.map(({ schedule }) => schedule))], {});
  const stopped = new Set(schedules.filter(isStopped).map(({ name }) => name));
  const pieces = first.filter(({ schedule }) => !stopped.has(schedule)).sort((one, two) => Date.parse(one.time) - Date.parse(two.time));
  // The repeats of a run have its instant.
  const instants = [...new Map(runs.map((run) => [`${scheduleOf(run.name)} ${run.nominal_time}`, run])).values()];
  const left = (/** @type {(string | undefined)[]} */ ...kinds) => instants.filter(({ period }) => kinds.includes(period?.state)).length;
  /** @type {[number, string][]} */
  const leftOut = [
    [left("SERVED"), "made up for already"], [left("OPEN"), "under way"], [left("EXCUSED"), "excused"],
    [left("UNKNOWN", "BLURRED"), "with an unknown outcome (settle those first)"], [left(undefined), "started by hand (repeat each on its own page)"],
    [first.length - pieces.length, `paused or frozen (${[...stopped].slice(0, NAMED).map(short).join(", ")})`],
    [owed.length - periods.length, "owed without such a run (see Still owed)"], [periods.length - allowed.length, "that this account may not run"],
  ];
  return { pieces, leftOut: leftOut.filter(([many]) => many > 0), isWhole: hasAll && allowed.length <= PIECES_MAX };
}

/**
 * @param {string} parent - As in ListRuns.
 * @param {{ states: string[] }} query - The conditions of that list.
 * @param {boolean} isOwed - The page lists owed periods, and not runs.
 */
export async function runAgain(parent, query, isOwed) {
  say(["Counting…"]);
  const selected = await select(parent, query, isOwed).catch((error) => say([error.message]));
  if (!selected) return;
  say([]);
  const { pieces, leftOut, isWhole } = selected;
  /** @type {Map<string, number>} */
  const counts = new Map();
  for (const { schedule } of pieces) counts.set(schedule, (counts.get(schedule) ?? 0) + 1);
  /** The places of the pieces that need no second try, with true for those that this dialog queued. @type {Map<number, boolean>} */
  const done = new Map();
  ask({
    title: pieces.length ? `Start ${count(pieces.length, "run")} again` : "Nothing to run again",
    button: `Start ${count(pieces.length, "run")}`,
    isBarred: !pieces.length,
    about: () => [
      h("ul", {}, [...counts].slice(0, NAMED).map(([schedule, many]) => h("li", {}, h("b", {}, short(schedule)), h("span.soft", {}, ` ${count(many, "run")}`)))),
      counts.size > NAMED && h("p.soft", {}, `and ${count(counts.size - NAMED, "more schedule")}`),
      pieces.length > 0 && h("p", {}, "Each gets a new run for the same period. If an earlier run began, part of the work may already be done."),
      leftOut.length > 0 && h("p.notice", {}, h("b", {}, "Left out: "), leftOut.map(([many, why]) => `${many} ${why}`).join(", "), "."),
      !isWhole && h("p.notice.wait", {}, "The selection is too large to count at once, so this is a part of it. Repeat this afterwards, or choose a shorter range."),
    ],
    fields: [reason("the disk has space again")],
    async send({ reason, actor }, id, progress) {
      const queue = [...pieces.entries()].filter(([index]) => !done.has(index));
      /** @type {string[]} */
      const refused = [];
      const work = async () => {
        for (let next = queue.shift(); next; next = queue.shift()) {
          const [index, { schedule, time }] = next;
          // AGAIN-2
          await change("POST", `v1/${schedule}:makeUp`, { nominal_time: time, reason, actor, request_id: `${id}-${index}` })
            .then(() => done.set(index, true), (error) => {
              if (error.reason === "NOT_OWED") done.set(index, false);
              else if (error.code < 500) refused.push(`${short(schedule)}: ${error.message}`);
              else return Promise.reject(error);
            });
          progress(`${done.size} of ${pieces.length}`);
        }
      };
      // All requests end before the dialog offers a second try.
      for (const end of await Promise.allSettled(Array.from({ length: SIDE_BY_SIDE }, work))) if (end.status === "rejected") throw end.reason;
      const queued = [...done.values()].filter(Boolean).length;
      const told = `${count(queued, "run is", "runs are")} queued${done.size > queued ? `, and ${count(done.size - queued, "was", "were")} not owed any more` : ""}.`;
      if (refused.length) throw new Error(`${told} ${count(refused.length, "was", "were")} refused. ${[...new Set(refused)].slice(0, NAMED).join(". ")}`);
      return [told];
    },
  });
}
