// The dialog of a repair. The node selects the work, plans, and has the words.
//
// - PLAN-1: the dialog sends the plan that it shows. Each plan has one request id, so a second try doubles nothing.
// - PLAN-2: an UNKNOWN run gets no verdict unless the reader chooses one.

import { Unanswered, change, isTransient, readLatest, requestId } from "./api.js";
import { ask, beforeNextTry, choice, isShown, lookAgain, reason, shownForm } from "./dialogs.js";
import { h } from "./dom.js";
import { stateBadge } from "./parts.js";
import { excludedRows, repairInWords, sightOfPlans } from "./plan.js";
import { capital, link, scheduleOf, short } from "./words.js";
import { inZone, when } from "./zone.js";

/** @import { Sight } from "./consequences.js" */
/** @import { Choice, Field, Values } from "./dialogs.js" */
/** @import { Child, RepairResponse, RepairResponse_Entry as Entry, RepairResponse_LeftOut as LeftOut, Run, Step } from "./types" */

/**
 * The fields of a request that select work in one namespace, or with `-` in all.
 *
 * @typedef {{ namespace: string, schedules?: string[], filter?: string, from_time?: string, to_time?: string,
 *   possibly_done?: boolean, excluded?: string[] }} Selection
 */
/** A page of a plan, with the request that may have started it, and its answer. @typedef {RepairResponse & { request?: object, started?: RepairResponse }} Plan */

/** Most pages of a plan. Each namespace with work has one. */
const PAGES_MAX = 100;
/** Most UNKNOWN runs that one dialog asks about. */
const VERDICTS_MAX = 20;
/** Tries of a request without an answer. They are a second apart, and so outlast several elections. */
const TRIES_MAX = 30;

/** The verdicts on an UNKNOWN run. @type {Choice[]} */
export const OUTCOMES = [
  ["SUCCEEDED", "Done", "All its work is done"],
  ["FAILED", "Partly done", "It began, and did not finish its work"],
  ["DID_NOT_RUN", "Not done at all", "It did nothing"],
];
/** PLAN-2 @type {Choice} */
const LATER = ["", "Decide later", "Repair only the rest"];

/** The range of a request for the instants from `first` to `last`, both included. @param {string} first @param {string} last */
export const rangeOf = (first, last) => ({ from_time: first, to_time: new Date(Date.parse(last) + 1).toISOString() });

/** @param {string} name - A schedule. `-` stands for all, as in ListRuns. @returns {Selection} */
function selecting(name) {
  const [namespace, id] = short(name).split("/");
  return id === "-" ? { namespace } : { namespace, schedules: [id] };
}

/** Repairs the schedule of a step. @param {Step} step */
export function repairOne({ action, subject = "", first_time: first, time = "" }) {
  const range = first ? rangeOf(first, time) : {};
  open(`Repair ${short(subject)}`, { ...selecting(subject), ...range }, { REPAIR_STALE: "STALE", RECORD_DONE: "DONE" }[String(action)] ?? "RUN");
}

/**
 * Repairs many schedules.
 *
 * @param {string} parent - As in ListRuns.
 * @param {{ filter?: string, from_time?: string, to_time?: string }} [query] - Without a time: the owed periods that need attention.
 */
export function repairAll(parent, { filter, ...range } = {}) {
  const selection = { ...selecting(parent), ...range };
  open("Repair all", selection.schedules ? selection : { ...selection, filter }, "RUN");
}

/**
 * @param {string} title
 * @param {Selection} selection
 * @param {string} mode
 * @param {Map<Entry[], string[]>} excluded - The rows that the reader has left out, each with its names for the request.
 */
function open(title, selection, mode, excluded = new Map()) {
  /** The runs of all plans so far: a verdict takes its run out of the next plan. @type {Map<string, Run>} */
  const unknown = new Map();
  /** The facts that the node gives about each of them. @type {Record<string, string>} */
  const notes = {};
  /** The work that plans so far have left out, by kind: an answer takes it into the next plan. @type {Map<string, LeftOut[]>} */
  const offers = new Map();
  let hasMore = false;
  const excludedNames = () => [...excluded.values()].flat();
  /** A schedule that is left out gets no verdict. */
  const asked = () => [...unknown].filter(([run]) => !excludedNames().some((name) => run.startsWith(`${name}/`) || run.startsWith(`${name}@`)));
  const leaveOut = (/** @type {Entry[]} */ row, /** @type {string[]} */ names) => {
    // The row stays on the screen until the next plan has come.
    if (!excludedNames().includes(names[0])) excluded.set(row, names);
    lookAgain();
  };
  const takeBack = (/** @type {Entry[]} */ row) => {
    excluded.delete(row);
    lookAgain();
  };
  ask({
    title,
    lead: "The plan assumes that every run succeeds. A schedule stops at its first failure.",
    isWide: true,
    button: (sight, values) => repairInWords(sight, values.mode),
    about: (values) => [
      asked().map(([name, run]) => question(name, run, notes[name], values[name])),
      [...offers].map(([kind, all]) => offer(kind, all, values[kind])),
      hasMore && h("p.note.wait", {}, "More runs are unknown. The next repair asks about them."),
    ],
    below: () => [excludedRows([...excluded.keys()], takeBack)],
    chosen: excludedNames,
    fields: [modeField(selection, mode), reason("the database is back")],
    async look(values) {
      const verdicts = asked().filter(([run]) => values[run]).map(([run]) => ({ run, outcome: values[run] }));
      const narrowed = excluded.size > 0 ? { ...selection, excluded: excludedNames() } : selection;
      const plans = await plansFor(widened(narrowed, offers, values), values.mode, verdicts);
      noteOffers(offers, plans, values);
      Object.assign(notes, ...plans.map((plan) => plan.unknown_notes));
      hasMore = await addUnknown(unknown, plans);
      const sight = sightOfPlans(plans, values.mode, leaveOut);
      if (isUnderWay(plans)) return { ...sight, summary: h("a.button.primary", { href: "#/repairs" }, "See the repairs") };
      const runsAgain = values.mode !== "DONE" && verdicts.some(({ outcome }) => outcome !== "SUCCEEDED");
      return runsAgain ? withRisk(sight) : sight;
    },
    again: async () => open(title, selection, mode, excluded),
    send: (values, _, report, plans) => start(plans, values, report),
  });
}

/**
 * Notes the work that plans leave out. The field for the mode offers stale work.
 *
 * @param {Map<string, LeftOut[]>} offers @param {Plan[]} plans @param {Values} values
 */
function noteOffers(offers, plans, values) {
  for (const kind of ["OVERTAKEN", "POSSIBLY_DONE"]) {
    const all = plans.flatMap((plan) => plan.left_out ?? []).filter((one) => one.kind === kind);
    if (all.length > 0) offers.set(kind, all);
    else if (!values[kind]) offers.delete(kind);
  }
}

/**
 * A selection with the work that the reader has taken along.
 *
 * @param {Selection} selection @param {Map<string, LeftOut[]>} offers @param {Values} values @returns {Selection}
 */
function widened(selection, offers, values) {
  if (values.mode === "DONE") return selection;
  const oldest = Math.min(...(offers.get("OVERTAKEN") ?? []).map((one) => Date.parse(one.first_time ?? "")));
  return {
    ...selection,
    ...values.OVERTAKEN && { from_time: new Date(oldest).toISOString() },
    ...values.POSSIBLY_DONE && { possibly_done: true },
  };
}

/** Asks whether to take some work along. @param {string} kind @param {LeftOut[]} all */
function offer(kind, all, answer = "") {
  const text = capital(all.map((one) => one.step?.text).join("; "));
  /** @type {Choice[]} */
  const choices = [["", "Leave it out"], ["yes", "Run it too"]];
  return h("section.question", { "data-key": kind },
    h("h3", {}, text),
    h("p", {}, all[0].question),
    h("div.choices", { role: "radiogroup", "aria-label": text },
      choices.map((one) => choice(one, { name: kind, checked: one[0] === answer }))));
}

/** True if an earlier repair has all the work of a plan. @param {Plan[]} plans */
const isUnderWay = (plans) =>
  !plans.some((plan) => plan.has_work) && plans.some(({ entries = [] }) => entries.some((entry) => entry.stage));

/** @param {Selection} selection @param {string} mode @returns {Field} */
function modeField(selection, mode) {
  /** @type {Choice[]} */
  const choices = [["RUN", "Run it"], ["STALE", "Run it, and redo stale work"]];
  if (selection.schedules) choices.push(["DONE", "Record it as done by hand"]);
  return { name: "mode", label: "Owed work", value: mode, choices, isOpen: true };
}

/** The forecast believes a verdict, but a person can be wrong. @param {Sight} sight @returns {Sight} */
const withRisk = (sight) =>
  ({ ...sight, isGrave: true, summary: [sight.summary, " ", h("b", {}, "If the unknown run did work, that is done twice.")] });

/** @param {Selection} selection @param {string} mode @param {object[]} verdicts */
async function plansFor({ namespace, ...selection }, mode, verdicts) {
  const body = { ...selection, mode, verdicts, validate_only: true, explain: true };
  /** @type {Plan[]} */
  const pages = [];
  while (pages.length < PAGES_MAX) {
    const page = await change("POST", `v1/namespaces/${namespace}:repair`, { ...body, page_token: pages.at(-1)?.next_page_token });
    pages.push(page);
    if (!page.next_page_token) return pages.filter((one) => one.has_work || one.entries || one.left_out);
  }
  throw new Error("This is too much for one dialog. Choose one namespace or a shorter range, or use `belfry repair`.");
}

/** Reads the UNKNOWN runs of plans. Returns true if some found no room. @param {Map<string, Run>} known @param {Plan[]} plans */
async function addUnknown(known, plans) {
  const names = plans.flatMap((plan) => plan.unknown_runs ?? []).filter((name) => !known.has(name));
  const room = Math.max(0, VERDICTS_MAX - known.size);
  const runs = await Promise.all(names.slice(0, room).map((name) => readLatest(`v1/${name}`)));
  runs.forEach((run, index) => known.set(names[index], run));
  return names.length > room;
}

/** @param {string} name @param {Run} run */
function question(name, run, note = "", verdict = "") {
  const text = `Did ${short(scheduleOf(name))} run?`;
  const time = when(run.nominal_time);
  return h("section.question.unknown", { "data-key": name },
    h("div.row", {}, h("h3", {}, text), stateBadge("UNKNOWN"), h("small.end", {}, time)),
    h("p", {}, note && `${inZone(note)} `, clues(run), " ", h("a", { href: link(name), target: "_blank" }, "Open the run")),
    h("div.choices", { role: "radiogroup", "aria-label": `${text} ${time}` },
      [...OUTCOMES, LATER].map((one) => choice(one, { name, checked: one[0] === verdict }))));
}

/** The facts with which a person can find out the outcome of a run. @param {Run} run @returns {Child[]} */
export const clues = ({ executor_name: executor, idempotency_key: key }) =>
  [`Check whether its work was done${executor ? ` on ${executor}` : ""} or is still running. It used this key: `, h("code", {}, key)];

/**
 * Starts the pages of a plan, and leads to their repairs.
 *
 * @param {Plan[]} pages
 * @param {Values} values
 * @param {(text: string) => void} report
 * @returns {Promise<Child[]>}
 */
async function start(pages, { reason, actor, mode }, report) {
  const form = shownForm();
  const plans = pages.filter((page) => page.has_work);
  for (const page of plans) {
    // PLAN-1: a second try is the same request, even if the reason was edited in between.
    page.request ??= { plan: page.plan, plan_base64: page.plan_base64, reason, actor, request_id: requestId() };
    page.started ??= await startPage(page, form, report);
  }
  const names = [...new Set(plans.flatMap(({ started }) => started?.repairs ?? []))];
  // A plan may only record verdicts or release runs.
  if (names.length === 0) return [mode === "DONE" ? "The work is recorded as done. " : "The plan is applied. ", h("a", { href: "#/runs" }, "See the runs")];
  const href = names.length === 1 ? link(names[0]) : "#/repairs";
  if (!isShown(form)) return ["The repair has begun. ", h("a", { href }, "See how it goes")];
  location.hash = href;
  return [];
}

/** Tries again while the dialog is open. @param {Plan} page @param {Element} form @param {(text: string) => void} report */
async function startPage(page, form, report) {
  for (let tries = 0; tries < TRIES_MAX; tries++) {
    try {
      return await change("POST", `v1/${page.parent}:repair`, page.request);
    } catch (error) {
      if (!isTransient(error)) {
        page.request = undefined;
        throw error;
      }
    }
    report("No response. Trying again; nothing runs twice.");
    await beforeNextTry();
    if (!isShown(form)) break;
  }
  throw new Unanswered("No response. The repair may have begun.");
}
