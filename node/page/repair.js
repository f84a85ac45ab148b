// The dialog of a repair. The node plans, and has the words.
//
// - PLAN-1: the dialog sends the plan that it shows. Each plan has one request id, so a second try doubles nothing.
// - PLAN-2: an UNKNOWN run gets no verdict unless the reader chooses one.

import { change, hasLevel, may, readLatest, requestId, viewable, withQuery } from "./api.js";
import { OUTCOMES, ask, listed, rangeOf, reason, say, sightOf } from "./dialogs.js";
import { h } from "./dom.js";
import { count, short } from "./words.js";
import { brief } from "./zone.js";

/** @import { RepairResponse, RepairResponse_Entry, Step } from "./types" */

/**
 * The fields of a request that select work in one namespace, or with `-` in all.
 *
 * @typedef {{ namespace: string, schedules?: string[], from_time?: string, to_time?: string }} Part
 */
/** @typedef {RepairResponse & { id: string }} Plan */

/** The feature level that has repairs. */
const REPAIR_LEVEL = 8;
/** Most pages that are read of a list or a plan. Each namespace with work has one. */
const PAGES = 100;
/** Most entries in a page of a list, and most names in a request. */
const NAMES_MAX = 1_000;
/** Most UNKNOWN runs that one dialog asks about. */
const VERDICTS_MAX = 20;
/** Most schedules that a plan lists. */
const LISTED = 100;

/** Repairs the schedule of a step. @param {Step} step */
export function repairOne({ action, subject = "", first_time: first, time = "" }) {
  const [namespace, id] = short(subject).split("/");
  const range = first ? rangeOf(first, time) : {};
  return open(`Repair ${short(subject)}`, async () => [{ namespace, schedules: [id], ...range }], action === "REPAIR_STALE" ? "STALE" : "RUN");
}

/**
 * Repairs many schedules, with one call for each namespace.
 *
 * @param {string} parent - As in ListRuns.
 * @param {{ filter?: string, from_time?: string, to_time?: string }} [query] - Without a time: the debts that need attention.
 */
export const repairAll = (parent, { filter, ...range } = {}) => open("Repair all", async () => {
  const [namespace, id] = short(parent).split("/");
  if (id !== "-") return [{ namespace, schedules: [id], ...range }];
  if (!filter) return [{ namespace, ...range }];
  // A repair takes names or labels, and a filter has parts of names, too.
  const lists = (namespace === "-" ? viewable() : [namespace]).map((one) => namesIn(one, filter));
  const names = (await Promise.all(lists)).flat().filter((name) => may("RUN", name)).map((name) => short(name).split("/"));
  return [...new Set(names.map(([one]) => one))].sort().map((one) => ({
    namespace: one, schedules: names.filter(([of]) => of === one).map(([, own]) => own), ...range,
  }));
}, "RUN");

/** Reads all pages of an answer. @param {(token?: string) => Promise<any>} readPage */
async function pagesOf(readPage) {
  const pages = [await readPage()];
  while (pages.at(-1).next_page_token) {
    if (pages.length === PAGES) throw new Error("This is too much for one dialog. Choose one namespace or a shorter range, or use `belfry repair`.");
    pages.push(await readPage(pages.at(-1).next_page_token));
  }
  return pages;
}

/** The schedules that fit a filter. @param {string} namespace @param {string} filter @returns {Promise<string[]>} */
async function namesIn(namespace, filter) {
  const pages = await pagesOf((page_token) => readLatest(withQuery(`v1/namespaces/${namespace}/schedules`, { filter, page_size: NAMES_MAX, page_token })));
  return pages.flatMap((page) => page.schedules ?? []).map(({ name }) => name);
}

/** @param {Part[]} parts @param {Record<string, string>} values - The mode, and a verdict under the name of each run. @param {boolean} explain */
async function plansFor(parts, values, explain) {
  /** @type {Plan[]} */
  const plans = [];
  for (const { namespace, ...selection } of parts) {
    const prefix = namespace === "-" ? "namespaces/" : `namespaces/${namespace}/`;
    const verdicts = Object.entries(values).filter(([run, outcome]) => outcome && run.startsWith(prefix)).map(([run, outcome]) => ({ run, outcome }));
    const body = { ...selection, mode: values.mode, verdicts, validate_only: true, explain };
    const pages = await pagesOf((page_token) => change("POST", `v1/namespaces/${namespace}:repair`, { ...body, page_token }));
    plans.push(...pages.map((page) => ({ ...page, id: requestId() })));
  }
  return plans;
}

/** @param {string} title @param {() => Promise<Part[]>} select @param {string} mode */
async function open(title, select, mode) {
  say(["Planning…"]);
  try {
    if (!await hasLevel(REPAIR_LEVEL)) throw new Error("A repair needs all nodes upgraded. Until then, use the buttons of each schedule.");
    const parts = await select();
    const unknown = (await plansFor(parts, { mode }, false)).flatMap((plan) => plan.unknown_runs ?? []);
    say([]);
    askAbout(title, parts, mode, unknown);
  } catch (error) {
    say([/** @type {Error} */ (error).message]);
  }
}

/** @param {string} title @param {Part[]} parts @param {string} mode @param {string[]} unknown - The names of UNKNOWN runs. */
function askAbout(title, parts, mode, unknown) {
  /** @type {[string, string][]} */
  const modes = [["RUN", "runs now"], ["STALE", "runs now, and stale work runs again"]];
  if (parts.length === 1 && parts[0].schedules?.length === 1) modes.push(["DONE", "was done by hand"]);
  /** PLAN-2 @type {[string, string][]} */
  const verdicts = [["", "stays unknown"], ...OUTCOMES];
  ask({
    title,
    button: "Repair",
    about: () => [unknown.length > VERDICTS_MAX && h("p.notice.wait", {}, `${count(unknown.length, "run")} are UNKNOWN. The next repair asks about those that are not listed here.`)],
    fields: [
      { name: "mode", label: "The owed work", value: mode, choices: modes },
      ...unknown.slice(0, VERDICTS_MAX).map((name) => ({ name, label: `The UNKNOWN run ${short(name)}`, choices: verdicts })),
      reason("the database is back"),
    ],
    async look(values) {
      const plans = await plansFor(parts, values, true);
      const working = plans.filter((plan) => plan.has_work);
      const { text, isGrave } = sightOf(working.map((plan) => plan.consequences));
      const entries = h("div.plan", {}, listed(plans.flatMap((plan) => plan.entries ?? []).map(entry), LISTED));
      return { text: [entries, working.length ? text : h("p", {}, h("b", {}, "Nothing to repair."))], isGrave, isBarred: !working.length, kept: working };
    },
    again: () => open(title, async () => parts, mode),
    async send({ reason, actor }, _, progress, /** @type {Plan[]} */ plans) {
      for (const [index, { parent, plan, plan_base64, id }] of plans.entries()) {
        if (plans.length > 1) progress(`${index + 1} of ${plans.length}`);
        // PLAN-1
        await change("POST", `v1/${parent}:repair`, { plan, plan_base64, reason, actor, request_id: id });
      }
      return ["The repair has begun. ", h("a", { href: "#/runs" }, "See how it goes")];
    },
  });
}

/** @param {RepairResponse_Entry} entry */
const entry = ({ schedule = "", first_time: first, last_time: last = "", text = "", steps = [] }) => [
  h("b", {}, short(schedule)), first && h("span.soft", {}, ` ${brief(first)}${first === last ? "" : ` to ${brief(last)}`}`),
  h("p", {}, text),
  // The dialog asks for verdicts itself.
  steps.filter(({ action }) => action !== "SETTLE").map((step) => h("p.soft", {}, step.text, step.command && [": ", h("code", {}, step.command)])),
];
