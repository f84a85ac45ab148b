// Backfills: the dialog that counts and creates one, and the notice that steers an open one.

import { change, dryRun, may, withQuery } from "./api.js";
import { foresee, sightOf, toldIn } from "./consequences.js";
import { ask, reason } from "./dialogs.js";
import { h } from "./dom.js";
import { TYPES } from "./fields.js";
import { isStopped, stops } from "./pauses.js";
import { count, now, short } from "./words.js";
import { DAY, brief, wall, zoneName } from "./zone.js";

/** @import { Backfill, Schedule } from "./types" */

/** The periods that a backfill takes, by the flag of `belfry backfill create`. @type {Record<string, [string, object]>} */
const SCOPES = {
  missing: ["that never began, also in a pause or a freeze", {}],
  failed: ["that never began or that failed", { include_failed: true }],
  partial: ["that never began, with parts of windows", { include_partial: true }],
  reprocess: ["all, including those that ran", { mode: "REPROCESS" }],
};

/**
 * @param {Schedule} schedule
 * @param {string | number} [from]
 * @param {string | number} [to] - Not included.
 * @param {string} [scope] - A key of {@link SCOPES}.
 */
export function backfill(schedule, from = now() - DAY, to = now(), scope = "missing") {
  const { name } = schedule;
  /** @param {Record<string, string>} values @param {object} query @returns {Promise<Backfill>} */
  const create = (values, query) => {
    // The fields show whole seconds, and an hour may come twice. So a time that was not edited is sent as it was given.
    const [start_time, end_time] = [[values.from, from], [values.to, to]].map(([text, given]) =>
      (wall(given).startsWith(String(text)) && wall(given).slice(String(text).length) <= ":00" ? new Date(given).toISOString() : TYPES.time.read(String(text))));
    return change("POST", withQuery(`v1/${name}/backfills`, query), { start_time, end_time, ...SCOPES[values.scope][1], reason: values.reason, actor: values.actor });
  };
  ask({
    title: `Backfill ${short(name)}`,
    button: "Backfill",
    isGrave: isStopped(schedule),
    lead: `Runs past instants one at a time, with the current target. Times are in ${zoneName()}.`,
    about: () => [stops(schedule)],
    fields: [
      { name: "from", label: "From", value: wall(from), attributes: TYPES.time.attributes },
      { name: "to", label: "Until", value: wall(to), attributes: TYPES.time.attributes },
      { name: "scope", label: "Run the periods", value: scope, choices: Object.entries(SCOPES).map(([key, [text]]) => [key, text]) },
      reason("the warehouse was rebuilt"),
    ],
    async look(values) {
      const answer = await create(values, await dryRun());
      const { instant_count: many = 0, left_out: rests = [] } = answer;
      const sight = sightOf([toldIn(answer)]);
      const text = [
        h("p", {}, `The range has ${count(many, "instant")}.`),
        rests.map(({ start_time: start = "", end_time: end }) => h("p.soft", {}, `${brief(start)} to ${brief(end)} is only a part of a window, and is left out.`)),
      ];
      return { ...sight, text: [text, sight.text] };
    },
    async send(values, request_id) {
      const { instant_count: many = 0 } = await create(values, { request_id });
      return [`A backfill of ${count(many, "instant")} has begun`];
    },
  });
}

/** The meaning of each verb. @type {Record<string, string>} */
const VERBS = {
  Pause: "It creates no more runs until it is resumed.",
  Resume: "It continues with its next instant.",
  Cancel: "It ends for good, and creates no more runs.",
};

/** @param {string} name - The backfill. @param {string} verb */
const steer = (name, verb) => ask({
  title: `${verb} the backfill of ${short(name.split("/backfills/")[0])}`,
  button: `${verb} the backfill`,
  isGrave: verb === "Cancel",
  lead: VERBS[verb],
  fields: verb === "Resume" ? [] : [reason("it slows the database down")],
  look: ({ reason, actor }) => foresee([`${name}:${verb.toLowerCase()}`, { reason, actor }]),
  async send({ reason, actor }, request_id) {
    const { state = "" } = await change("POST", `v1/${name}:${verb.toLowerCase()}`, { reason, actor, request_id });
    return [`The backfill is ${state.toLowerCase()}`];
  },
});

/** @param {Backfill} backfill - Running or paused. */
export function backfillNotice({ name, state, reason, actor, instant_count: all = 0, created_count: made = 0, present_count: present = 0, unsuccessful_count: failed, changed_by: by, change_reason: why }) {
  const isPaused = state === "PAUSED";
  return h("div.card.backfill", { "data-key": name },
    h("p", {}, h("b", {}, `A backfill${actor ? ` by ${actor}` : ""} ${isPaused ? "is paused" : "runs"}: `), h("bdi", {}, reason),
      isPaused && h("span.soft", {}, ` · paused${by ? ` by ${by}` : ""}: `, h("bdi", {}, why))),
    h("meter", { min: 0, max: all || 1, value: made + present, "aria-label": "Instants handled" }),
    h("span", {}, `${made + present} of ${count(all, "instant")}`, failed && h("span.bad", {}, `, ${failed} failed`)),
    may("RUN", name) && h("div.row", {}, [isPaused ? "Resume" : "Pause", "Cancel"].map((verb) => h("button", { onclick: () => steer(name, verb) }, `${verb} the backfill…`))));
}
