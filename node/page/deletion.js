// The dialog that deletes a schedule.

import { DRY_RUN, change, withQuery } from "./api.js";
import { sightOf, total } from "./consequences.js";
import { about, ask } from "./dialogs.js";
import { h } from "./dom.js";
import { short } from "./words.js";

/** @import { Schedule } from "./types" */

/** @param {Schedule} schedule @returns {void} */
export function remove({ name, etag, status }) {
  const { owner, retire_time: retired } = status?.ownership ?? {};
  ask({
    title: `Delete ${short(name)}`,
    lead: "It never fires again. Its past runs stay for a while, and a running one goes on.",
    button: "Delete it",
    isGrave: true,
    isUnsigned: true,
    about: () => [status?.items && h("p", {}, `Its items go with it: ${status.items.summary}.`), owner && !retired && h("p.note.wait", {}, `${owner} declares it. Remove it from that code, or it comes back.`)],
    async look() {
      // Only the call for several schedules has an answer with consequences.
      const { results: [{ error, consequences }] } = await change("POST", "v1/schedules:batchDelete", { requests: [{ name, dismiss: true, ...DRY_RUN }] });
      if (error) throw new Error(error.message);
      return { ...sightOf([consequences]), kept: total([consequences ?? {}], "EXCUSES") > 0 };
    },
    again: () => about(name, remove),
    // Work that has become owed since a forecast without any makes the node refuse.
    async send(_, request_id, __, dismiss) {
      await change("DELETE", withQuery(`v1/${name}`, { etag, dismiss, request_id }));
      location.hash = "#/schedules";
      return [`${short(name)} is deleted`];
    },
  });
}
