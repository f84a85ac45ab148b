// Backfills: the dialog that counts and creates one, and the notice that steers an open one.

import { DRY_RUN, change, errorInWords, isTransient, may, read, withQuery } from "./api.js";
import { FORESEEN_MAX, foresee, sightOf, toldIn, unforeseen } from "./consequences.js";
import { NAMED, ask, listed, reason } from "./dialogs.js";
import { h } from "./dom.js";
import { TYPES } from "./fields.js";
import { isStopped, stops } from "./pauses.js";
import { count, now, short } from "./words.js";
import { DAY, brief, wall, zoneName } from "./zone.js";

/** @import { Field, Values } from "./dialogs.js" */
/** @import { Backfill, Schedule } from "./types" */

/** The periods that a backfill takes, by the flag of `belfry backfill create`. @type {Record<string, [string, object]>} */
const SCOPES = {
  missing: ["that never began, also in a pause or a freeze", {}],
  failed: ["that never began or that failed", { include_failed: true }],
  partial: ["that never began, with parts of windows", { include_partial: true }],
  reprocess: ["all, including those that ran", { mode: "REPROCESS" }],
};

/** @type {Field} */
const DOWNSTREAM = {
  name: "downstream", label: "Downstream schedules",
  choices: [["", "are not backfilled"], ["yes", "are backfilled too, each run after its input"]],
};

/**
 * A call takes one schedule or one item. So a schedule with items gets a call for each, as in `belfry backfill create`.
 *
 * @param {Schedule} schedule
 * @param {string | number} [from]
 * @param {string | number} [to] - Not included.
 * @param {string} [scope] - A key of {@link SCOPES}.
 */
export async function backfill(schedule, from = now() - DAY, to = now(), scope = "missing") {
  const { name, status = {} } = schedule;
  const parts = status.items ? await itemsOf(name) : [schedule];
  /** @param {Schedule} part @param {Values} values @param {object} query @returns {Promise<Backfill>} */
  const create = (part, values, query) => {
    // The fields show whole seconds, and an hour may come twice. So a time that was not edited is sent as it was given.
    const [start_time, end_time] = [[values.from, from], [values.to, to]].map(([text, given]) =>
      (wall(given).startsWith(String(text)) && wall(given).slice(String(text).length) <= ":00" ? new Date(given).toISOString() : TYPES.time.read(String(text))));
    const body = { start_time, end_time, ...SCOPES[values.scope][1], reason: values.reason, actor: values.actor };
    return change("POST", withQuery(`v1/${part.name}/backfills`, { ...query, downstream: Boolean(values.downstream) }), body);
  };
  ask({
    title: `Backfill ${short(name)}`,
    button: "Backfill",
    isGrave: [schedule, ...parts].some(isStopped),
    isBarred: parts.length === 0,
    lead: `Runs past instants one at a time, with the current target. Times are in ${zoneName()}.`,
    about: () => [stops(schedule), status.items && aboutItems(schedule, parts)],
    fields: [
      { name: "from", label: "From", value: wall(from), attributes: TYPES.time.attributes },
      { name: "to", label: "Until", value: wall(to), attributes: TYPES.time.attributes },
      { name: "scope", label: "Run the periods", value: scope, choices: Object.entries(SCOPES).map(([key, [text]]) => [key, text]) },
      // The node refuses `downstream` for items.
      ...status.dependents && !schedule.each ? [DOWNSTREAM] : [],
      reason("the warehouse was rebuilt"),
    ],
    async look(values) {
      const answers = await Promise.all(parts.slice(0, FORESEEN_MAX).map((part) => create(part, values, DRY_RUN)));
      const rest = parts.length > FORESEEN_MAX ? [unforeseen(`This forecast covers only the first ${FORESEEN_MAX} items.`)] : [];
      const sight = sightOf([...rest, ...answers.map(toldIn)]);
      return { ...sight, text: [rangeInWords(answers[0]), sight.text.length > 0 ? sight.text : h("p.soft", {}, "No run starts because of this.")] };
    },
    async send(values, id, progress) {
      if (status.items) return createEach(parts, (item) => create(item, values, { request_id: `${id}-${item.uid}` }), progress);
      const { instant_count: many = 0, chain_count: all = 1 } = await create(schedule, values, { request_id: id });
      return [`A backfill of ${count(many, "instant")} has begun${all > 1 ? `, with ${all - 1} more downstream` : ""}`];
    },
  });
}

/** Reads all items of a schedule. @param {string} name */
async function itemsOf(name) {
  /** @type {Schedule[]} */
  const items = [];
  let token = "";
  do {
    const page = await read(`v1/${name.split("/schedules/")[0]}/schedules`, { filter: `${short(name)}@`, page_size: 1_000, page_token: token });
    items.push(...page.schedules ?? []);
    token = page.next_page_token;
  } while (token);
  // The filter ignores case.
  return items.filter((item) => item.name.startsWith(`${name}@`));
}

/** @param {Schedule} schedule @param {Schedule[]} items */
function aboutItems({ pause, status }, items) {
  if (items.length === 0) return h("p", {}, "It has no items yet.");
  const paused = pause ? [] : items.filter((item) => item.pause);
  return [
    h("p", {}, `Each item gets a backfill of its own, ${items.length.toLocaleString("en")} in all. To backfill one item, open its page.`,
      status?.dependents && " Downstream schedules are not backfilled."),
    paused.length > 0 && h("div.note.wait", {}, h("p", {}, "The backfill also runs these paused items:"), listed(paused.map(({ name }) => short(name)))),
  ];
}

/** @param {Backfill} answer - To a dry run. */
const rangeInWords = ({ instant_count: many = 0, left_out: rests = [], schedules_left_out: stopped = [] }) => [
  h("p", {}, `The range has ${count(many, "instant")}.`),
  rests.map(({ start_time: start = "", end_time: end }) => h("p.soft", {}, `${brief(start)} to ${brief(end)} is only a part of a window, and is left out.`)),
  stopped.length > 0 && h("div.note.wait", {}, listed(stopped)),
];

/**
 * Creates the backfills of items. The refusal of one does not stop the others.
 *
 * @param {Schedule[]} items @param {(item: Schedule) => Promise<Backfill>} create @param {(text: string) => void} progress
 */
async function createEach(items, create, progress) {
  /** @type {string[]} */
  const refused = [];
  for (const [index, item] of items.entries()) {
    progress(`${index + 1} of ${items.length}`);
    await create(item).catch((error) => {
      if (isTransient(error)) throw error;
      const [name, why] = [short(item.name), errorInWords(error)];
      refused.push(why.startsWith(name) ? why : `${name}: ${why}`);
    });
  }
  if (refused.length === 0) return [`${count(items.length, "backfill has", "backfills have")} begun`];
  throw new Error(`${items.length - refused.length} of ${items.length} have begun, and the others were refused. ${refused.slice(0, NAMED).join(". ")}`);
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

/** The instants of a backfill that are over. A run that waits or runs is not among them. @param {Backfill} backfill */
export const overCount = ({ present_count: present = 0, succeeded_count: done = 0, unsuccessful_count: failed = 0, not_started_count: skipped = 0 }) =>
  present + done + failed + skipped;

/** @param {Backfill} backfill - Running or paused. */
export function backfillNotice(backfill) {
  const { name, state, repair, reason, actor, instant_count: all = 0, unsuccessful_count: failed, changed_by: by, change_reason: why } = backfill;
  const isPaused = state === "PAUSED";
  const noun = repair ? "repair" : "backfill";
  return h("div.card.backfill", { "data-key": name },
    h("p", {}, h("b", {}, `A ${noun}${actor ? ` by ${actor}` : ""} ${isPaused ? "is paused" : "is under way"}: `), h("bdi", {}, reason),
      isPaused && h("span.soft", {}, ` · paused${by ? ` by ${by}` : ""}: `, h("bdi", {}, why))),
    h("meter", { min: 0, max: all || 1, value: overCount(backfill), "aria-label": "Finished instants" }),
    h("span", {}, `${overCount(backfill)} of ${count(all, "instant")} finished`, failed && h("span.bad", {}, `, ${failed} failed`)),
    may("RUN", name) && h("div.row", {}, [isPaused ? "Resume" : "Pause", "Cancel"].map((verb) => h("button", { onclick: () => steer(name, verb) }, `${verb} the backfill…`))));
}
