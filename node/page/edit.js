// The form of a schedule. definition.js has its fields.

import { DRY_RUN, change, may, read, readLatest, viewable, withQuery } from "./api.js";
import { SCHEDULE } from "./definition.js";
import { h } from "./dom.js";
import { isSame, set } from "./fields.js";
import { formPage, nameField, split } from "./form.js";
import { consequences, preview, ruleInLine } from "./timing.js";
import { link, short } from "./words.js";

/** @import { Executor, Page, Rule, Shell } from "./types" */

/** @param {Shell} shell @returns {Page} */
export function editPage(shell) {
  const isNew = shell.path === "new";
  const name = shell.path.replace(/\/edit$/, "");
  /** The pools that have an executor. Absent: the leader did not say. @type {string[] | undefined} */
  let pools;
  const options = (/** @type {string} */ id, /** @type {string[]} */ values) => h("datalist", { id }, values.map((value) => h("option", { value })));

  const page = formPage(shell, {
    title: isNew ? "New schedule" : `Change ${short(name)}`,
    back: isNew ? "#/schedules" : link(name),
    isNew,
    isAllowed: may("EDIT", isNew ? undefined : name),
    fields: isNew ? [nameField("billing/invoice-mail"), ...SCHEDULE] : SCHEDULE,
    async read() {
      const [schedule, found] = await Promise.all([
        isNew ? { timing: { include: [{ cron: {} }] }, target: { command: {} } } : readLatest(`v1/${name}`), read("v1/executors").catch(() => undefined),
      ]);
      pools = found && [...new Set((found.executors ?? []).map((/** @type {Executor} */ { pool }) => pool))].sort();
      return { ...schedule, status: undefined };
    },
    async write(draft, stored, query) {
      const [namespace, id] = split(draft.name);
      if (isNew) return change("POST", withQuery(`v1/namespaces/${namespace}/schedules`, { ...query, schedule_id: decodeURIComponent(id) }), { ...draft, name: undefined });
      // The mask leaves the fields alone that were not edited.
      const edited = Object.keys({ ...stored, ...draft }).filter((key) => !isSame(stored[key], draft[key]));
      return change("PATCH", withQuery(`v1/${name}`, { ...(query.validate_only ? DRY_RUN : query), update_mask: edited.join() || "description" }), draft);
    },
    adjust: fitRules,
    done: (saved) => [short(saved.name), link(saved.name)],
    async meaning({ name: typed, timing, after }) {
      if (after && !timing?.include) return [h("h2", {}, "It fires"), h("p", {}, `At the instants of ${after[0].schedule || "the first schedule that it runs after"}.`)];
      // Before the name is typed, the question goes to a namespace that the reader may view.
      const unnamed = viewable()[0] === "-" ? "" : `${viewable()[0]}/`;
      const answer = await preview(isNew ? `namespaces/${split(typed || unnamed).join("/schedules/")}` : name, timing).catch(() => undefined);
      return [h("h2", {}, "It fires"), answer ? consequences(isNew ? { ...answer, added: [], removed: [] } : answer, timing.time_zone || "UTC")
        : h("p.soft", {}, "Its next times appear here when the timing is complete.")];
    },
    warnings: ({ pool }) => ({
      pool: Boolean(pool && pools && !pools.includes(pool)) && `Pool ${pool} has no executor, so runs would wait.${pools?.length ? ` These have one: ${pools.slice(0, 10).join(", ")}.` : ""}`,
    }),
  });
  const zones = options("zones", ["UTC", ...Intl.supportedValuesOf("timeZone")]);
  return { ...page, draw: () => [page.draw(), options("pools", pools ?? []), zones] };
}

/** A schedule that runs after another needs no rule, and any other needs one. @param {any} draft @param {string} edited - A path. */
function fitRules(draft, edited) {
  if (edited !== "after") return;
  /** @type {Rule[]} */
  const rules = draft.timing?.include ?? [];
  const isBlank = rules.every((rule) => rule.cron && !ruleInLine(rule));
  if (isBlank) set(draft, "timing.include", draft.after ? undefined : [{ cron: {} }]);
}
