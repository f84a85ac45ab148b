// The edits and pauses of a schedule, and the way back to a former definition.

import { DRY_RUN, change, may, read, withQuery } from "./api.js";
import { sightOf, toldIn } from "./consequences.js";
import { SCHEDULE } from "./definition.js";
import { about, ask, say } from "./dialogs.js";
import { h } from "./dom.js";
import { difference, isSame } from "./fields.js";
import { consequences, preview } from "./timing.js";
import { short } from "./words.js";
import { moment } from "./zone.js";

/** @import { Change, Schedule } from "./types" */

/** The calls that change the schedule itself. @type {Record<string, string>} */
const VERBS = { CreateSchedule: "Created", UpdateSchedule: "Changed", DeleteSchedule: "Deleted", PauseSchedule: "Paused", ResumeSchedule: "Resumed" };
/** Changes that are shown at first, and with each press for older ones. */
const SHOWN = 5;
/** Most pages that one look reads. The node searches a part of all changes for each. */
const PAGES = 5;

/** The changes of a schedule, as a part of its page. @param {string} name @param {() => void} redraw */
export function changesOf(name, redraw) {
  /** @type {Change[]} */
  let changes = [];
  let [next, version, wanted] = ["", "", SHOWN];

  /** Reads on behind some changes. @param {Change[]} found @param {string} token */
  const search = async (found, token) => {
    for (let pages = 0; pages < PAGES && found.length < wanted && (token || !pages); pages++) {
      const page = await read(`v1/${name.split("/schedules/")[0]}/changes`, { resource: name, with_former: true, page_size: 20, page_token: token });
      found = [...found, ...(page.changes ?? []).filter((/** @type {Change} */ one) => one.resource === name && one.method in VERBS)];
      token = page.next_page_token ?? "";
    }
    [changes, next] = [found, token];
  };
  const older = async () => {
    wanted += SHOWN;
    if (next) await search(changes, next).catch((error) => say([error.message]));
    redraw();
  };

  return {
    /** Asks the node only if the schedule has changed. @param {Schedule | undefined} schedule */
    async load({ etag = "deleted" } = /** @type {Schedule} */ ({})) {
      if (etag !== version) await search([], "");
      version = etag;
    },
    /** @param {Schedule | undefined} schedule */
    draw(schedule) {
      const lines = withResults(changes, schedule).slice(0, wanted).map(({ one, after, isLast }) => h("li", { "data-key": one.id },
        h("p", {}, h("b", {}, VERBS[one.method]), one.until_time && ` until ${moment(one.until_time)}`, ` by ${authorOf(one)}`, one.reason && [": ", h("bdi", {}, one.reason)], h("span.soft", {}, ` · ${moment(one.change_time)}`)),
        one.method === "UpdateSchedule" && (one.former && after ? difference(SCHEDULE, one.former, after) : h("p.soft", {}, "The details are no longer kept.")),
        one.former && schedule && may("EDIT", name) &&
          h("button.quiet", { onclick: () => about(name, (present) => goBack(present, one)) }, isLast ? "Undo…" : "Revert to before this…")));
      return h("section.changes", {}, h("h2", {}, "What changed?"),
        lines.length ? h("ol", {}, lines) : h("p.soft", {}, next ? "Nothing among the newest changes of the cluster." : "No changes are recorded."),
        (next || changes.length > wanted) && h("p", {}, h("button.quiet", { onclick: older }, "Older changes")));
    },
  };
}

/** Gives each change the definition that it left: the one that the next edit replaced. @param {Change[]} changes - Newest first. @param {Schedule | undefined} present */
export function withResults(changes, present) {
  let [after, isLast] = [present, true];
  return changes.map((one) => {
    const result = { one, after, isLast };
    if (one.method !== "PauseSchedule" && one.method !== "ResumeSchedule") [after, isLast] = [one.former, false];
    return result;
  });
}

/** @param {Change} change */
const authorOf = ({ person, caller, actor, address }) => person || actor || caller || (address ? `a caller at ${address}` : "Belfry");

/** Writes the definition that a change replaced. A pause stays as it is. @param {Schedule} schedule @param {Change} undone */
async function goBack(schedule, undone) {
  const { name, etag, timing } = schedule;
  const former = /** @type {Schedule} */ (undone.former);
  // Two generations that look alike differ in a masked secret.
  const changes = difference(SCHEDULE, schedule, former) || schedule.generation !== former.generation;
  const fires = isSame(timing, former.timing) ? undefined : await preview(name, former.timing).catch(() => undefined);
  ask({
    title: `Revert ${short(name)}`,
    lead: `Restores its definition from before ${moment(undone.change_time)}.`,
    button: "Revert",
    isBarred: !changes,
    isUnsigned: true,
    about: () => (changes ? [difference(SCHEDULE, schedule, former), fires && consequences(fires, former.timing.time_zone), h("p.soft", {}, "Pauses and past runs stay as they are.")]
      : [h("p", {}, "It already has that definition.")]),
    async look() {
      const answer = await change("PATCH", withQuery(`v1/${name}`, { ...DRY_RUN, update_mask: "*" }), { ...former, etag: undefined });
      return sightOf([toldIn(answer)]);
    },
    again: () => about(name, (present) => goBack(present, undone)),
    async send(_, request_id) {
      await change("PATCH", withQuery(`v1/${name}`, { request_id, update_mask: "*" }), { ...former, etag });
      return [`${short(name)} was reverted`];
    },
  });
}

/** Answers whether every run of a schedule matters. @param {string} name @param {"OWES_EACH" | "OWES_LATEST"} owes */
export function stateOwes(name, owes) {
  const isEach = owes === "OWES_EACH";
  const patch = (/** @type {object} */ query) =>
    change("PATCH", withQuery(`v1/${name}`, { ...query, update_mask: "liveness.owes" }), { liveness: { owes } });
  ask({
    title: isEach ? `Every run of ${short(name)} matters` : `The newest run of ${short(name)} is enough`,
    lead: isEach ? "Its undecided periods become owed. Nothing runs before you repair them." : "Its undecided periods are given up, and so are later ones.",
    button: "Save",
    isUnsigned: true,
    about: () => [h("p.soft", {}, "If a file or a service declares it, write ", h("code", {}, `owes: ${isEach ? "each" : "latest"}`), " there, too.")],
    look: async () => sightOf([toldIn(await patch(DRY_RUN))]),
    async send(_, request_id) {
      await patch({ request_id });
      return [`${short(name)} is saved`];
    },
  });
}
