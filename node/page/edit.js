// The form for a schedule: the usual fields, and beside them what the change means. The rest is for `belfry schedule set`.

import { change, read, requestId, withQuery } from "./api.js";
import { say } from "./dialogs.js";
import { h } from "./dom.js";
import { difference, editable, fireLine, preview, withRule } from "./timing.js";
import { away, link, short } from "./words.js";

/** @import { Child, Page, Schedule, Shell, Target } from "./types" */

/** Pause in typing after which a preview is asked for, in milliseconds. */
const TYPED = 250;

/** @param {Shell} shell @returns {Page} */
export function editPage({ path, query, redraw }) {
  const isNew = path === "new";
  const name = isNew ? "" : path.replace(/\/edit$/, "");
  /** @type {Schedule | undefined} */
  let schedule;
  /** @type {import("./timing.js").Other} */
  let other = { text: "" };
  let wrong = "";
  let id = requestId();
  let typing = 0;

  /** @param {HTMLFormElement} form */
  const look = async (form) => {
    const { when, zone, name: named } = valuesOf(form);
    const [namespace] = split(named);
    other = { text: when };
    if (when) {
      const timing = { ...withRule(schedule?.timing ?? {}, when), time_zone: zone };
      try {
        other.answer = await preview(name || `namespaces/${namespace}/schedules/`, timing);
      } catch (error) {
        other.wrong = /** @type {Error} */ (error).message;
      }
    }
    redraw();
  };
  const oninput = (/** @type {Event} */ event) => {
    const form = /** @type {HTMLFormElement} */ (event.currentTarget);
    clearTimeout(typing);
    typing = setTimeout(() => look(form), TYPED);
  };
  const onsubmit = async (/** @type {SubmitEvent} */ event) => {
    event.preventDefault();
    const values = valuesOf(/** @type {HTMLFormElement} */ (event.currentTarget));
    wrong = "";
    try {
      const saved = schedule ? await save(schedule, values, id) : await create(values, id);
      say([`${short(saved.name)} is saved`]);
      location.hash = link(saved.name);
    } catch (error) {
      wrong = /** @type {Error} */ (error).message;
      // The same id may not name another request.
      id = requestId();
      redraw();
    }
  };

  return {
    title: isNew ? "New schedule" : `Change ${short(name)}`,
    // A form that changes under the hand of its reader helps no one: the etag tells whether somebody else was faster.
    every: Infinity,
    async load() {
      if (!isNew) schedule ??= await read(`v1/${name}`);
    },
    draw() {
      const { timing = {}, target, description, pool, labels = {} } = schedule ?? {};
      const when = query.get("when") ?? editable(timing.include);
      const zone = timing.time_zone || "UTC";
      return [
        h("h1", {}, isNew ? "New schedule" : ["Change ", h("a", { href: link(name) }, short(name))]),
        h("div.columns", {},
          h("form", { oninput, onsubmit, autocomplete: "off" },
            isNew && field("Name", "name", "", { required: true, placeholder: "billing/invoice-mail", pattern: "[\\w.\\-]+(/[\\w.\\-]+)?" }),
            when || isNew || query.has("when")
              ? field("Fires", "when", when, { required: true, placeholder: "0 9 * * MON-FRI, or 15m" })
              : h("p.soft", {}, "Its timing takes more than a line: ", h("code", {}, `belfry schedule set ${short(name)}`), " changes it."),
            field("By the clocks of", "zone", zone, { required: true, list: "zones" }),
            h("datalist", { id: "zones" }, ["UTC", ...Intl.supportedValuesOf("timeZone")].map((value) => h("option", { value }))),
            targetField(target, name),
            field("Pool", "pool", pool, { required: !isNew, placeholder: isNew && "the default pool" }),
            field("Labels", "labels", labelsInLine(labels), { placeholder: "team=billing tier=1" }),
            field("Description", "description", description, {}),
            wrong && h("p.wrong", { role: "alert" }, wrong),
            h("div.do", {}, h("a.button", { href: isNew ? "#/schedules" : link(name) }, isNew ? "Discard" : "Leave it as it is"), h("button.main", {}, isNew ? "Create" : "Save"))),
          h("section", { role: "status" }, h("h2", {}, "What this means"), meaning(other, zone, isNew))),
      ];
    },
  };
}

/** @typedef {Record<"name" | "when" | "zone" | "command" | "url" | "pool" | "labels" | "description", string>} Values */

/** @param {HTMLFormElement} form @returns {Values} */
const valuesOf = (form) => /** @type {Values} */ (Object.fromEntries([...new FormData(form)].map(([key, value]) => [key, String(value).trim()])));

/** @param {string} [name] - `billing/mail`, or `mail` in the namespace `default`. */
const split = (name = "") => (name.includes("/") ? name.split("/") : ["default", name]);

/** @param {string} label @param {string} name @param {string | undefined} value @param {Record<string, any>} more */
const field = (label, name, value, more) =>
  h("label", {}, label, h("input", { name, value, spellcheck: "false", maxlength: 1_000, ...more }));

/** @param {Target | undefined} target @param {string} name */
function targetField(target, name) {
  if (target?.http) return field("Asks for", "url", target.http.url, { type: "url", required: true });
  if (!target || target.command?.shell) return h("label", {}, "Runs", h("textarea", { name: "command", rows: 4, required: true, spellcheck: "false", placeholder: "pg_dump shop > /backup/shop.sql" }, target?.command?.shell));
  return h("p.soft", {}, h("code", {}, `belfry schedule set ${short(name)}`), " changes what it runs.");
}

/** @param {import("./timing.js").Other} other @param {string} zone @param {boolean} isNew @returns {Child[]} */
function meaning(other, zone, isNew) {
  if (!other.text) return [h("p.soft", {}, isNew ? "Its next times stand here as soon as you say when it fires." : "If you change when it fires, the times that come and go stand here.")];
  if (!isNew || other.wrong) return difference(other, zone);
  const { description, warnings = [], fires = [] } = other.answer ?? {};
  return [h("p", {}, description), warnings.map((text) => h("p.wait", {}, text)), h("ol.fires", {}, fires.map((fire) => fireLine(fire, zone, away(fire.time))))];
}

/** The fields that the form has, as parts of a schedule. @param {Values} values @param {Partial<Schedule>} schedule */
function partsOf({ when, zone, command, url, pool, labels, description }, { timing = {}, target = {} }) {
  return {
    timing: { ...(when && when !== editable(timing.include) ? withRule(timing, when) : timing), time_zone: zone },
    target: url ? { http: { ...target.http, url } } : command ? { command: { ...target.command, shell: command } } : target,
    pool,
    labels: Object.fromEntries(labels.split(/[\s,]+/).filter(Boolean).map((label) => [label.split("=")[0], label.split("=").slice(1).join("=")])),
    description,
  };
}

/** The text that a field shows for a value: browsers drop line breaks there. */
const asShown = (/** @type {string | undefined} */ text = "") => text.replace(/[\r\n]+/g, "").trim();

/** @param {Record<string, string>} [labels] */
const labelsInLine = (labels = {}) => Object.entries(labels).map((pair) => pair.join("=")).join(" ");

/** Sends what has changed. A field that was not touched stays as it is, also if the form cannot show all of it. @param {Schedule} schedule @param {Values} values @param {string} request_id */
function save(schedule, values, request_id) {
  const parts = Object.entries(partsOf(values, schedule));
  const was = /** @type {Record<string, any>} */ ({ labels: {}, description: "", ...schedule });
  const { labels, description, target } = schedule;
  const work = values.command ?? values.url;
  /** @type {Record<string, boolean>} */
  const untouched = {
    labels: values.labels === asShown(labelsInLine(labels)),
    description: values.description === asShown(description),
    target: work === undefined || work === (target.command?.shell ?? target.http?.url ?? "").trim(),
  };
  const changed = Object.fromEntries(parts.filter(([key, value]) => !untouched[key] && JSON.stringify(value) !== JSON.stringify(was[key])));
  if (!Object.keys(changed).length) return schedule;
  return change("PATCH", withQuery(`v1/${schedule.name}`, { request_id }), { ...changed, etag: schedule.etag });
}

/** @param {Values} values @param {string} request_id */
function create(values, request_id) {
  const [namespace, schedule_id] = split(values.name);
  return change("POST", withQuery(`v1/namespaces/${namespace}/schedules`, { schedule_id, request_id }), partsOf(values, {}));
}
