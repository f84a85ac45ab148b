// The dialogs about pools and their executors.

import { change, readLatest } from "./api.js";
import { ask, reason, say } from "./dialogs.js";
import { h } from "./dom.js";
import { holdInWords } from "./pauses.js";
import { count } from "./words.js";

/** @import { Question, Values } from "./dialogs.js" */
/** @import { Executor, Pool } from "./types" */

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
      lost.length > 0 && h("p.note.bad", {}, `It is the last executor of pool ${pool}${others.length ? ` with ${lost.join(", ")}` : ""}.`),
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
 * Asks before a change of a pool.
 *
 * @param {Pool} pool
 * @param {(pool: Pool) => void} asker
 * @param {Omit<Question, "send">} question - Its title gets the name of the pool.
 * @param {(values: Values, query: string) => Promise<unknown>} call
 * @param {string} done
 */
function changePool(pool, asker, question, call, done) {
  const id = pool.name.replace("pools/", "");
  ask({
    ...question,
    title: `${question.title} pool ${id}`,
    again: () => aboutPool(id, asker),
    async send(values, request_id) {
      await call(values, `?request_id=${request_id}`);
      return [`Pool ${id} ${done}`];
    },
  });
}

/** Replaces the whole pool. @param {Pool} pool @param {string} query */
const put = (pool, query) => change("PUT", `v1/${pool.name}${query}`, pool);

/** @param {Pool} pool */
const poolsHold = ({ pause }) => pause && h("p", {}, holdInWords({ ...pause, pause_time: pause.time }));

/** A pool has one pause, so a second one would replace it. @param {Pool} pool @returns {void} */
export const pausePool = (pool) => changePool(pool, pausePool, {
  title: "Pause", button: "Pause the pool", isBarred: Boolean(pool.pause), fields: [reason("the database is being moved")],
  about: () => [poolsHold(pool) || h("p", {}, "No run of any namespace begins in it until someone resumes it. Runs in progress continue. Due runs wait, up to their start deadlines.")],
}, ({ reason, actor }, query) => put({ ...pool, pause: { reason, actor } }, query), "is paused");

/** @param {Pool} pool @returns {void} */
export const resumePool = (pool) => changePool(pool, resumePool, {
  title: "Resume", button: "Resume", isUnsigned: true, isBarred: !pool.pause,
  about: () => [poolsHold(pool), h("p", {}, pool.pause ? "Runs may begin in it again." : "It is not paused.")],
}, (_, query) => change("POST", `v1/${pool.name}:resume${query}`, { etag: pool.etag }), "is resumed");

/** @param {Pool} pool @returns {void} */
export const limitPool = (pool) => changePool(pool, limitPool, {
  title: "Set the slots of", button: "Set the slots", isUnsigned: true,
  about: () => [h("p", {}, pool.slots ? `It has ${count(pool.slots, "slot")} now. ` : "It has no limit now. ", h("bdi", {}, pool.description))],
  fields: [{ name: "slots", label: "Maximum runs at once (0: no limit)", value: String(pool.slots ?? 0), attributes: { type: "number", min: 0 } }],
}, ({ slots }, query) => put({ ...pool, slots: Number(slots) }, query), "has its new limit");
