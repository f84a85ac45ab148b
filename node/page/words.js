// States, names and lengths of time in words. zone.js has the times of day.

/** @import { Attention, Run, Schedule, State } from "./types" */

/** @type {Record<State, { letter: string, tone: "" | "bad" | "unknown" | "wait" | "run", means: string }>} */
export const STATES = {
  DUE: { letter: "D", tone: "wait", means: "waits to begin" },
  RUNNING: { letter: "R", tone: "run", means: "runs now" },
  SUCCEEDED: { letter: "S", tone: "", means: "did its work" },
  FAILED: { letter: "F", tone: "bad", means: "ran, and did not do its work" },
  TIMED_OUT: { letter: "T", tone: "bad", means: "took too long, and was killed" },
  UNKNOWN: { letter: "U", tone: "unknown", means: "may or may not have done its work" },
  SKIPPED: { letter: "K", tone: "", means: "never began, because of its schedule's policies" },
  MERGED: { letter: "M", tone: "", means: "never began, and a newer run covers it" },
  EXPIRED: { letter: "E", tone: "bad", means: "never began, because no executor took it before its deadline" },
  CANCELLED: { letter: "C", tone: "", means: "was cancelled" },
};

/** The states that count as failed, as the address of the page Runs has them. */
export const FAILED = "failed,timed_out,expired,unknown";

/** @param {string} name - As in `TIMED_OUT`. */
export const plain = (name) => name.toLowerCase().replaceAll("_", " ");

/** @param {string} text */
export const capital = (text) => text.charAt(0).toUpperCase() + text.slice(1);

/** The timing of a schedule that was read `with_words`. @param {Schedule} schedule */
export const timingInWords = ({ status }) => status?.words?.timing_phrase ?? "";

/** @param {Run} run @returns {string} The reason for its state, in words. Empty if there is nothing to add. */
export function why({ state, reason_text: reason = "", message, cancel, missed_deadline: missed }) {
  if (state === "CANCELLED" && cancel?.reason) return `${cancel.actor || "a person"} said: ${cancel.reason}`;
  if (missed?.lateness) return [`deadline missed by ${exact(missed.lateness)}`, message || reason].filter(Boolean).join("; ");
  return message || reason;
}

/** The colour of each tone of health, and its icon if that is another. @type {Record<string, string[]>} */
const LOOKS = { GOOD: ["ok"], RUNNING: ["run"], WAITING: ["wait"], HELD: ["idle"], IDLE: ["idle", "ok"], UNKNOWN: ["unknown"], BAD: ["bad"] };

/**
 * The node's words on the health of a schedule that was read `with_words`.
 *
 * @param {Schedule} schedule
 * @returns {[tone: string, word: string, shape?: string][]}
 */
export function health({ status }) {
  return (status?.words?.health ?? []).map(({ tone = "", text = "" }) => {
    const [colour, shape] = LOOKS[tone] ?? LOOKS.WAITING;
    return [colour, text, shape];
  });
}

/** The number of urgent cards, as the headline has it. @param {Attention} attention */
export const urgentCount = ({ urgent_count: urgent = 0, concerns = [] }) =>
  urgent - concerns.filter(({ card, can_wait: canWait }) => card?.redundant && !canWait).length;

/** @param {string} base64 @returns {string} */
const fromBase64 = (base64) => new TextDecoder().decode(Uint8Array.from(atob(base64), (letter) => letter.charCodeAt(0)));

/**
 * The text in a field of bytes. What is no UTF-8 comes as base64, under another name.
 *
 * @param {Record<string, any> | undefined} message
 * @param {string} field
 * @returns {string}
 */
export const textIn = (message, field) => message?.[field] ?? fromBase64(message?.[`${field}_base64`] ?? "");

// ---- names

/** @param {string} name - `namespaces/a/schedules/b` becomes `a/b`. */
export const short = (name) => name.replace("namespaces/", "").replace("/schedules/", "/").replace("/runs/", "/");
/** @param {string} name */
export const scheduleOf = (name) => name.split("/runs/")[0];
/** @param {string} name */
export const link = (name) => `#/${name}`;

/** @param {number} number @param {string} one @param {string} [many] */
export const count = (number, one, many = `${one}s`) => `${number.toLocaleString("en")} ${number === 1 ? one : many}`;

// ---- times

/** The cluster's clock minus that of this machine, in milliseconds. */
let ahead = 0;
/** @param {string} now - The clock of the node that answered just now. */
export function setClock(now) {
  const difference = Date.parse(now) - Date.now();
  // The way of the answer takes time, too: smaller differences mean nothing.
  ahead = Math.abs(difference) < 1_000 ? 0 : difference;
}
/** The present by the clocks of the cluster, whatever this machine thinks. */
export const now = () => Date.now() + ahead;

const UNITS = /** @type {const} */ ([["d", 86_400_000, 2], ["h", 3_600_000, 2], ["min", 60_000, 2], ["s", 1_000, 1]]);

/** @param {number} ms @returns {string} A length of time, as exact as people need it: `4.2 s`, `95 s`, `23 min`. */
export function span(ms) {
  const length = Math.abs(ms);
  const [unit, size] = UNITS.find(([, size, least]) => length >= size * least) ?? ["ms", 1];
  const number = length / size;
  return `${unit === "s" && number < 10 ? Math.floor(number * 10) / 10 : Math.round(number)} ${unit}`;
}

/** @param {string | undefined} duration - As in `3600s`. @returns {number} Milliseconds. */
export const millis = (duration) => Number.parseFloat(duration ?? "0") * 1000;

/** @param {string} duration - As in `5400s`. @returns {string} `1h30m`. Any other text stays as it is. */
export function exact(duration) {
  if (!/^\d+(\.\d{1,3})?s$/.test(duration)) return duration;
  const ms = Math.round(millis(duration));
  const parts = /** @type {const} */ ([["d", 86_400_000, Infinity], ["h", 3_600_000, 24], ["m", 60_000, 60], ["s", 1_000, 60], ["ms", 1, 1_000]])
    .map(([unit, size, next]) => `${Math.floor(ms / size) % next}${unit}`);
  return parts.filter((part) => !part.startsWith("0")).join("") || "0s";
}

/** @param {string | number} at */
export function away(at) {
  const distance = new Date(at).getTime() - now();
  if (Math.abs(distance) < 1_000) return "now";
  return distance > 0 ? `in ${span(Math.ceil(distance / 1_000) * 1_000)}` : `${span(Math.floor(-distance / 1_000) * 1_000)} ago`;
}

/** @param {string | number} at - To come, or so near that the page has not heard of what came after it. */
export const coming = (at) => away(Math.max(new Date(at).getTime(), now()));

/** @param {string | number} at - In the past. */
export const lasting = (at) => `for ${span(Math.max(0, Math.floor((now() - new Date(at).getTime()) / 1_000) * 1_000))}`;

/** The resource name of a schedule or a run that was pasted whole, or nothing. @param {string} text */
export function pasted(text) {
  const [, namespace, id, run] = /^namespaces\/([\w.-]+)\/schedules\/([\w.@-]+)(?:\/runs\/([\w.-]+))?$/.exec(text) ?? /^([\w.-]+)\/([\w.@-]+)\/(\d{8}T[\w.-]+)$/.exec(text) ?? [];
  return id && `namespaces/${namespace}/schedules/${id}${run ? `/runs/${run}` : ""}`;
}
