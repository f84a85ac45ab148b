// The changes that people make, and the question before each.
//
// - ACT-1: a dialog has one request id. So a double click, or a second try after a lost answer, is carried out once.
// - ACT-2: a change names the version (etag) that its author has seen. After a change by another person it is refused, and
//   the dialog shows the present state for a new decision.
// - ACT-3: the dialog names its schedule, because a list may have moved under the finger.
// - ACT-4: only a red button does work twice, drops work, or passes a pause or a freeze. The node tells the consequences.
// - ACT-5: a pause adds a hold, and a resume lifts the holds of one reason. Other holds stay as they are.

import { Refused, Unanswered, accountName, change, dryRun, hasLevel, isConflict, readLatest, readSchedules, requestId } from "./api.js";
import { h, once, patch } from "./dom.js";
import { away, count, link, now, plain, scheduleOf, short } from "./words.js";
import { dayAndClock, inZone } from "./zone.js";

/** @import { Attention, Child, Consequence, Consequences, Executor, Pause, Period, Pool, Run, Schedule } from "./types" */
/** @typedef {Record<string, string>} Values */

/**
 * @typedef {object} Field
 * @property {string} name
 * @property {string} label
 * @property {string} [hint]
 * @property {string} [value]
 * @property {Record<string, any>} [attributes]
 * @property {[value: string, text: string][]} [choices]
 * @property {boolean} [isOpen] - None of the choices is chosen at first.
 */

/**
 * The node's answer to the question what a change will do.
 *
 * @typedef {object} Sight
 * @property {Child[]} text
 * @property {boolean} [isGrave]
 * @property {boolean} [isBarred]
 * @property {any} [kept] - Passed on to `send`.
 */

/**
 * @typedef {object} Question
 * @property {string} title
 * @property {string} button - What it does, not "OK".
 * @property {boolean | ((values: Values) => boolean)} [isGrave] - Work may be done twice, or is ended.
 * @property {boolean} [isBarred] - It cannot be done now, and `about` says why.
 * @property {boolean} [isUnsigned] - The call takes no name of its author.
 * @property {(values: Values) => Child[]} [about] - What will happen, for the values so far.
 * @property {boolean} [isRepeated] - The call takes no request id, so a second try is carried out again.
 * @property {(values: Values) => Promise<Sight>} [look] - Asks the node what will happen. The button waits for its answer.
 * @property {() => Promise<unknown>} [again] - Asks the question anew after a conflict.
 * @property {Field[]} [fields]
 * @property {(values: Values, id: string, progress: (text: string) => void, kept: any) => Promise<Child[]>} send - Gives what is said when it is done.
 */

/** Sent to the window after a change, so that the page is loaded anew. */
export const CHANGED = "belfry-changed";

const byId = (/** @type {string} */ id) => /** @type {HTMLElement} */ (document.getElementById(id));

/** The time at which the present dialog was opened. */
let askedAt = 0;

/** Pause in typing after which the node is asked, in milliseconds. */
const TYPED = 250;

/** @param {Question} question */
export function ask({ title, button, isGrave, isBarred, isUnsigned, isRepeated, about = () => [], look, again, fields = [], send }) {
  const id = requestId();
  askedAt = now();
  const dialog = /** @type {HTMLDialogElement} */ (byId("dialog"));
  const [what, found] = [h("div.about", {}, about({})), h("div.about", { role: "status" })];
  const wrong = h("p.wrong", { role: "alert" });
  const go = h("button", { onclick: once }, button);
  const values = () => /** @type {Values} */ (Object.fromEntries(new FormData(form)));
  let looked = "";
  /** @type {Sight} */
  let sight = { text: [] };
  const paint = () => {
    go.className = sight.isGrave || (typeof isGrave === "function" ? isGrave(values()) : isGrave) ? "grave" : "main";
  };
  const oninput = () => {
    const given = values();
    patch(what, about(given));
    paint();
    const key = JSON.stringify({ ...given, reason: "", actor: "" });
    if (!look || isBarred || key === looked) return;
    const pause = looked ? TYPED : 0;
    [looked, go.disabled] = [key, true];
    setTimeout(async () => {
      if (key !== looked) return;
      const isComplete = !form.querySelector("[name]:invalid:not([name=reason])");
      const answer = isComplete ? await look({ ...given, reason: given.reason?.trim() || "dry run", actor: given.actor || "dashboard" }).catch((error) => error) : { text: [] };
      if (key !== looked) return;
      sight = answer instanceof Error ? { text: [h("p.wrong", {}, inWords(answer, true))], isBarred: true } : answer;
      go.disabled = Boolean(sight.isBarred);
      patch(found, sight.text);
      paint();
      // The next key tries again.
      if (answer instanceof Unanswered) looked = "";
    }, pause);
  };
  const form = h("form", { method: "dialog", oninput },
    h("h2", {}, title), what, !isBarred && [fields.map(control), !accountName() && !isUnsigned && control(ACTOR)], found, wrong,
    h("div.do", {}, h("button", { type: "button", onclick: () => dialog.close() }, "Leave it as it is"), !isBarred && go));
  form.onsubmit = async (/** @type {Event} */ event) => {
    event.preventDefault();
    if (go.disabled) return;
    const given = values();
    if (given.actor !== undefined) localStorage.setItem("actor", given.actor);
    go.disabled = true;
    wrong.textContent = "";
    try {
      const done = await send({ ...given, actor: given.actor || "dashboard" }, id, (text) => { wrong.textContent = text; }, sight.kept);
      if (form.isConnected) dialog.close();
      say(done);
    } catch (error) {
      if (isConflict(error) && dialog.open && form.isConnected) await again?.();
      go.disabled = false;
      if (form.isConnected || !isConflict(error)) wrong.textContent = inWords(error, isRepeated);
      else carryOver(dialog, given);
    }
    dispatchEvent(new Event(CHANGED));
  };
  patch(dialog, []);
  dialog.append(form);
  dialog.close();
  dialog.showModal();
  oninput();
}

/** The consequences of some calls. An older cluster tells none. @param {(Consequences | undefined)[]} all @returns {Sight} */
export function sightOf(all) {
  // A list that is cut must keep the reasons for a red button.
  const known = all.flatMap((one) => one ?? []).sort((one, other) => Number(Boolean(other.needs_confirmation)) - Number(Boolean(one.needs_confirmation)));
  const sentence = (/** @type {Consequence} */ { text = "" }) => inZone(text);
  const lines = known.flatMap(({ effects = [], notes = [] }) => [...effects.map(sentence), ...notes]);
  const isGrave = known.some((one) => one.needs_confirmation);
  return { text: [lines.length > 0 && h(isGrave ? "div.effects.grave" : "div.effects", {}, listed(lines))], isGrave };
}

/** Most calls whose consequences one dialog asks for. */
const FORESEEN_MAX = 20;

/**
 * Asks for the consequences of calls (ACT-4). If they are not known the button is red, but it works: a pause must not
 * depend on a forecast.
 *
 * @param {...[path: string, body: object]} calls
 * @returns {Promise<Sight>}
 */
async function foresee(...calls) {
  try {
    const dry = await dryRun();
    if (!dry.explain) return { text: [] };
    const answers = await Promise.all(calls.slice(0, FORESEEN_MAX).map(([path, body]) => change("POST", `v1/${path}`, { ...body, ...dry })));
    const rest = calls.length > FORESEEN_MAX ? { notes: [`This forecast covers only the first ${FORESEEN_MAX} schedules.`], needs_confirmation: true } : undefined;
    return sightOf([rest, ...answers.map((answer) => answer.consequences ?? answer.status?.consequences)]);
  } catch (error) {
    return { text: [h("p.wrong", {}, inWords(error, true))], isGrave: true };
  }
}

/** ACT-2: the dialog that was opened anew keeps what its reader typed. @param {HTMLDialogElement} dialog @param {Values} given */
function carryOver(dialog, given) {
  for (const one of dialog.querySelectorAll("label:not(.choice) > [name]")) {
    const name = one.getAttribute("name") ?? "";
    if (name in given) Object.assign(one, { value: given[name] }).dispatchEvent(new Event("input", { bubbles: true }));
  }
  dialog.querySelector("[role=alert]")?.append("Someone else changed this first. Check the current state and decide again.");
}

/** @param {any} error @param {boolean} [isRepeated] @returns {string} */
function inWords(error, isRepeated) {
  if (error.fields?.length) return error.fields.map((/** @type {{ field: string, message: string }} */ { field, message }) => `${plain(field.split(".").at(-1) ?? "")}: ${message}`).join(". ");
  return error instanceof Unanswered && !isRepeated ? "No response. Try again: the change is applied only once, even if the first try arrived." : error.message;
}

/** @param {Field} field */
function control({ name, label, hint, value: initial, attributes, choices, isOpen }) {
  if (isOpen && choices) {
    return h("fieldset", {}, h("legend", {}, label), choices.map(([value, text], index) =>
      h("label.choice", {}, h("input", { type: "radio", name, value, required: true, autofocus: !index }), text)));
  }
  const isActor = name === ACTOR.name;
  return h("label", {}, label, choices
    ? h("select", { name }, choices.map(([value, text]) => h("option", { value, selected: value === initial }, text)))
    : h("input", {
      name, placeholder: hint, required: !isActor, autofocus: !isActor, maxlength: 500, autocomplete: "off",
      dir: "auto", value: isActor ? localStorage.getItem(name) : initial, ...attributes,
    }));
}

/** @type {Field} */
const ACTOR = { name: "actor", label: "Your name", hint: "so that others can ask you" };
/** @param {string} hint @returns {Field} */
export const reason = (hint) => ({ name: "reason", label: "Why?", hint });

let saidUntil = 0;
/** Shows a short text at the edge of the page. @param {Child[]} text */
export function say(text) {
  patch(byId("said"), text);
  clearTimeout(saidUntil);
  saidUntil = setTimeout(() => patch(byId("said"), []), 8_000);
}

// ---- schedules

/** @type {Field} */
const HOW_LONG = {
  name: "hours", label: "For how long?",
  choices: [["1", "an hour"], ["8", "8 hours"], ["24", "a day"], ["168", "a week"], ["", "until someone resumes it"]],
};
/** The end of a pause, counted from the time at which the dialog was opened: a second try is the same request (ACT-1). @param {string} hours */
const end = (hours) => (hours ? new Date(askedAt + Number(hours) * 3_600_000).toISOString() : undefined);

/** @param {Schedule} schedule @returns {Pause[]} A leader of an older release knows one pause, and no holds. */
export const holdsOf = ({ status, pause }) => status?.holds ?? (pause ? [pause] : []);

/** @param {Partial<Pause>} hold @returns {Child[]} */
export const holdInWords = ({ actor, reason, pause_time: since, until }) => [
  h("b", {}, `Paused${actor ? ` by ${actor}` : ""}${since ? ` ${away(since)}` : ""}: `), h("bdi", {}, reason),
  h("span.soft", {}, ` · ${until ? `ends ${away(until)}` : "until someone resumes it"}`),
];

/** A notice for each hold of a schedule and for its freeze. A run that a person asks for passes them (ACT-4). @param {Schedule} schedule */
export function stops(schedule) {
  const freeze = schedule.status?.freeze;
  const frozen = freeze ? [[h("b", {}, `Frozen by calendar ${freeze.calendar}`), freeze.end_time && ` until ${dayAndClock(freeze.end_time)}`]] : [];
  return [...holdsOf(schedule).map(holdInWords), ...frozen].map((words) => h("p.notice.wait", {}, words));
}

/** @param {Schedule} schedule */
export const isStopped = (schedule) => Boolean(schedule.pause || schedule.status?.freeze);

/** The lines that a dialog lists. */
const NAMED = 10;

/** @param {Child[]} lines */
export const listed = (lines, most = NAMED) => [h("ul.names", {}, lines.slice(0, most).map((line) => h("li", {}, line))),
  lines.length > most && h("p", {}, `and ${lines.length - most} more`)];

/** Lists the holds that a change leaves alone (ACT-5). @param {Schedule[]} schedules @param {string} [lifted] - The reason of those that go. */
function staying(schedules, lifted) {
  const lines = schedules.flatMap((schedule) => holdsOf(schedule).filter(({ reason }) => reason !== lifted)
    .map((hold) => [schedules.length > 1 && `${short(schedule.name)} · `, holdInWords(hold)]));
  return lines.length > 0 && h("div.notice.wait", {}, h("p", {}, lines.length > 1 ? "These pauses stay as they are:" : "This pause stays as it is:"), listed(lines));
}

/** The feature level from which on a second pause leaves the first one alone. */
const HOLDS_LEVEL = 7;

/** ACT-5, during an upgrade. @param {Schedule[]} schedules */
async function mayAddHolds(schedules) {
  if (!schedules.some(({ pause }) => pause) || await hasLevel(HOLDS_LEVEL)) return;
  throw new Error("Until all nodes are upgraded, a second pause would replace the first. Leave out the schedules that are paused.");
}

/** @param {Schedule[]} schedules @param {Values} values */
const foreseePauses = (schedules, { reason, actor, hours }) => foreseeEach("pause", schedules, () => ({ reason, actor, until: end(hours) }));

/** @param {"pause" | "resume"} verb @param {Schedule[]} schedules @param {(schedule: Schedule) => object} bodyOf */
const foreseeEach = (verb, schedules, bodyOf) => foresee(...schedules.map((schedule) => /** @type {[string, object]} */ ([`${schedule.name}:${verb}`, bodyOf(schedule)])));

/** @param {Schedule} schedule @returns {void} */
export const pause = (schedule) => ask({
  title: `Pause ${short(schedule.name)}`,
  button: "Pause",
  fields: [reason("storage is being moved"), HOW_LONG],
  about({ hours = "1" }) {
    const until = end(hours);
    return [h("p", {}, `Skips every instant until ${until ? dayAndClock(until) : "someone resumes it"}.`), staying([schedule])];
  },
  look: (values) => foreseePauses([schedule], values),
  again: () => about(schedule.name, pause),
  async send({ reason, actor, hours }, request_id) {
    await mayAddHolds([schedule]);
    await change("POST", `v1/${schedule.name}:pause`, { reason, actor, until: end(hours), etag: schedule.etag, request_id });
    return [`${short(schedule.name)} is paused`];
  },
});

/** @type {Field} */
const MISSED = {
  name: "missed", label: "The skipped work",
  choices: [["MISSED_SKIP", "stays skipped"], ["MISSED_COALESCE", "gets one run for all of it"], ["MISSED_FIRE_ALL", "gets a run each, one after the other"]],
};

/** @param {Schedule[]} schedules - At least one. @returns {void} */
export const pauseMany = (schedules) => ask({
  title: `Pause ${count(schedules.length, "schedule")}`,
  button: `Pause ${schedules.length === 1 ? "it" : schedules.length}`,
  fields: [reason("storage is being moved"), HOW_LONG],
  about: () => [listed(schedules.map(({ name }) => short(name))), staying(schedules)],
  look: (values) => foreseePauses(schedules, values),
  again: () => aboutAll(schedules, pauseMany),
  async send({ reason, actor, hours }, id, progress) {
    await mayAddHolds(schedules);
    await changeEach("pause", schedules, () => ({ reason, actor, until: end(hours) }), id, progress);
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
    about: ({ hold = only, missed = "MISSED_SKIP" }) => [
      !holds.length && h("p", {}, "Nothing here is paused."),
      only !== undefined && holds.map((hold) => h("p", {}, holdInWords(hold))),
      schedules.length === 1 && one.pause && h("p", {}, `${count(one.pause.skipped_count ?? 0, "instant was", "instants were")} skipped.`),
      hold !== undefined && staying(schedules, hold),
      missed !== "MISSED_SKIP" && reasons.length > 1 && h("p", {}, "A schedule that stays paused makes up for nothing yet."),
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

/** Reads a resource from the leader, and asks about it. @param {string} name @param {(resource: any) => unknown} question */
export const about = async (name, question) => {
  try {
    await question(await readLatest(`v1/${name}`));
  } catch (error) {
    say([/** @type {Error} */ (error).message]);
  }
};

/** {@link about} for many schedules. @param {Schedule[]} schedules @param {(schedules: Schedule[]) => void} question */
const aboutAll = (schedules, question) => readSchedules(schedules.map(({ name }) => name), {})
  .then((present) => present.length && question(present), (error) => say([error.message]));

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

/** The range of a request for the instants from `first` to `last`, both included. @param {string} first @param {string} last */
export const rangeOf = (first, last) => ({ from_time: first, to_time: new Date(Date.parse(last) + 1).toISOString() });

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

/** The verdicts on an UNKNOWN run. @type {[string, string][]} */
export const OUTCOMES = [["SUCCEEDED", "did its work"], ["FAILED", "began, and did not do its work"], ["DID_NOT_RUN", "did nothing at all"]];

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

// ---- executors and pools

/** @param {Executor} executor @param {Executor[]} members - All executors of its pool. */
export function drain(executor, members) {
  const { executor_id, display_name: name = executor_id, pool, running, handlers = [] } = executor;
  const others = members.filter((one) => one.executor_id !== executor_id && !one.draining);
  const lost = handlers.filter((handler) => !others.some((one) => one.handlers?.includes(handler)));
  ask({
    title: `Drain ${name}`,
    button: "Drain it",
    isGrave: lost.length > 0,
    isUnsigned: true,
    about: () => [
      h("p", {}, running ? `It takes no more runs, and exits when it has finished its ${count(running, "run")}.` : "It takes no more runs, and exits."),
      lost.length > 0 && h("p.grave", {}, `It is the last executor of pool ${pool}${others.length ? ` with ${lost.join(", ")}` : ""}. Runs will wait until another one is started.`),
    ],
    async send() {
      await change("POST", "v1/executors:drain", { executor_id });
      return [`${name} takes no more runs`];
    },
  });
}

/** {@link about} for a pool. One that is not declared has no limits. @param {string} id @param {(pool: Pool) => void} question */
export const aboutPool = (id, question) => readLatest(`v1/pools/${id}`)
  .then(question, (error) => (error.reason === "POOL_NOT_FOUND" ? question({ name: `pools/${id}` }) : say([error.message])));

/**
 * Asks before a change of a pool. The call replaces the whole pool.
 *
 * @param {Pool} pool
 * @param {(pool: Pool) => void} asker
 * @param {Omit<Question, "send">} question - Its title gets the name of the pool.
 * @param {(values: Values) => Partial<Pool>} edit
 * @param {string} done
 */
function changePool(pool, asker, question, edit, done) {
  const id = pool.name.replace("pools/", "");
  ask({
    ...question,
    title: `${question.title} pool ${id}`,
    again: () => aboutPool(id, asker),
    async send(values, request_id) {
      await change("PUT", `v1/${pool.name}?request_id=${request_id}`, { ...pool, ...edit(values) });
      return [`Pool ${id} ${done}`];
    },
  });
}

/** @param {Pool} pool */
const poolsHold = ({ pause }) => pause && h("p", {}, holdInWords({ ...pause, pause_time: pause.time }));

/** A pool has one pause, so a second one would replace it. @param {Pool} pool @returns {void} */
export const pausePool = (pool) => changePool(pool, pausePool, {
  title: "Pause", button: "Pause the pool", isBarred: Boolean(pool.pause), fields: [reason("the database is being moved")],
  about: () => [poolsHold(pool) || h("p", {}, "No run of any namespace begins in it until someone resumes it. Runs in progress continue. Due runs wait, up to their start deadlines.")],
}, ({ reason, actor }) => ({ pause: { reason, actor } }), "is paused");

/** @param {Pool} pool @returns {void} */
export const resumePool = (pool) => changePool(pool, resumePool, {
  title: "Resume", button: "Resume", isUnsigned: true, isBarred: !pool.pause,
  about: () => [poolsHold(pool), h("p", {}, pool.pause ? "The runs that wait for it begin." : "It is not paused.")],
}, () => ({ pause: undefined }), "is resumed");

/** @param {Pool} pool @returns {void} */
export const limitPool = (pool) => changePool(pool, limitPool, {
  title: "Set the slots of", button: "Set the slots", isUnsigned: true,
  about: () => [h("p", {}, pool.slots ? `It has ${count(pool.slots, "slot")} now. ` : "It has no limit now. ", h("bdi", {}, pool.description))],
  fields: [{ name: "slots", label: "Maximum runs at once (0: no limit)", value: String(pool.slots ?? 0), attributes: { type: "number", min: 0 } }],
}, ({ slots }) => ({ slots: Number(slots) }), "has its new limit");
