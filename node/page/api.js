// The API of the node that served this page: the same that curl gets. Addresses are relative, so any prefix of a proxy
// works.

/** @import { Caller, Schedule } from "./types" */

/** Longest time for an answer, in milliseconds: somewhat longer than the node gives its own calls. */
const PATIENCE = 12_000;
/** Longest time for the leader's answer, after which the asked node answers itself. An election takes 2 s at most. */
const LEADER_PATIENCE = 4_000;
/** Time after a change in which reads go through the leader, so that its author sees it. */
const OWN_CHANGE = 3_000;
/** Time after which a stream that failed is opened again. */
const DIAL_AGAIN = 2_000;

/** A call that the node refused, with a message for people. */
export class Refused extends Error {
  /** @param {{ code: number, reason?: string, message: string, fields?: { field: string, message: string }[] }} error */
  constructor(error) {
    super(error.message);
    this.code = error.code;
    this.reason = error.reason ?? "";
    this.fields = error.fields ?? [];
  }
}

/** True if a change was refused because another change came first. @param {unknown} error */
export const isConflict = (error) => error instanceof Refused && ["ETAG_MISMATCH", "PLAN_CHANGED", "NOT_OWED", "OWING"].includes(error.reason);

/** A call without an answer of the node: the node, the network or a proxy between them failed. */
export class Unanswered extends Error {}

/** True if a later try may succeed, as after a change of the leader. @param {unknown} error */
export const isTransient = (error) => error instanceof Unanswered || (error instanceof Refused && error.code >= 500);

/** @param {any} error @returns {string} Its message, or those about its fields. */
export function errorInWords(error) {
  if (!(error instanceof Refused) || !error.fields.length) return error.message;
  return error.fields.map(({ field, message }) => `${field.split(".").at(-1)?.replaceAll("_", " ")}: ${message}`).join(". ");
}

const STALE = { "belfry-consistency": "stale" };

let changedAt = -OWN_CHANGE;
/** @type {Caller | undefined} */
let caller;

/**
 * Reads from the node that is asked, as it is: that costs the leader nothing, and works while no node leads.
 *
 * @param {string} path
 * @param {Record<string, any>} [query] - Lists become repeated parameters, and empty values none.
 * @returns {Promise<any>}
 */
export const read = (path, query = {}) => look("GET", withQuery(path, query));

/**
 * Reads from the leader, which alone knows the executors. If no leader answers, the asked node does, and the answer
 * has `is_stale`.
 *
 * @param {string} path
 * @returns {Promise<any>}
 */
export const readLatest = (path) => fromLeader("GET", path);

/** @param {string} method @param {string} path @param {object} [body] */
const look = (method, path, body) =>
  (performance.now() - changedAt < OWN_CHANGE ? fromLeader(method, path, body) : call(method, path, body, STALE));

/** @param {string} method @param {string} path @param {object} [body] */
async function fromLeader(method, path, body) {
  try {
    return await call(method, path, body, {}, LEADER_PATIENCE);
  } catch (error) {
    if (error instanceof Refused && error.code < 500) throw error;
    return { ...await call(method, path, body, STALE), is_stale: true };
  }
}

/** @param {string} path @param {Record<string, any>} query */
export function withQuery(path, query) {
  const pairs = Object.entries(query).flatMap(([key, value]) => [value].flat().map((one) => [key, one]));
  const given = pairs.filter(([, value]) => value || value === 0).map(([key, value]) => [key, String(value)]);
  return given.length ? `${path}?${new URLSearchParams(given)}` : path;
}

/**
 * Asks for something that stores nothing, but needs a body.
 *
 * @param {string} path
 * @param {object} body
 * @returns {Promise<any>}
 */
export const ask = (path, body) => look("POST", path, body);

/**
 * Reads schedules by their names. Deleted ones are left out.
 *
 * @param {string[]} names
 * @param {{ recent_count?: number, with_words?: boolean }} more
 * @returns {Promise<Schedule[]>}
 */
export async function readSchedules(names, more) {
  /** @type {{ results?: { schedule?: Schedule }[] }} */
  const { results = [] } = names.length ? await ask("v1/schedules:batchGet", { names, ...more }) : {};
  return results.flatMap(({ schedule }) => schedule ?? []);
}

/**
 * Reads one page of the schedules that the reader may view. Namespaces follow each other in order of name.
 *
 * @param {Record<string, any>} query
 * @param {string} [place] - A namespace, a slash, and the node's token within it. Empty: the first page.
 * @returns {Promise<{ schedules: Schedule[], next: string }>}
 */
export async function listSchedules(query, place = "") {
  const all = viewable();
  const [namespace, token] = place ? place.split(/\/(.*)/) : all;
  if (!all.includes(namespace)) return { schedules: [], next: "" };
  const { schedules = [], next_page_token: more } = await read(`v1/namespaces/${namespace}/schedules`, { ...query, page_token: place && token });
  const following = all[all.indexOf(namespace) + 1];
  return { schedules, next: more ? `${namespace}/${more}` : following ? `${following}/` : "" };
}

/**
 * Changes something.
 *
 * @param {string} method
 * @param {string} path
 * @param {object} [body]
 * @returns {Promise<any>}
 */
export async function change(method, path, body) {
  try {
    // The node does not know the mark that `readLatest` may have put on a resource.
    return await call(method, path, body && { ...body, is_stale: undefined });
  } finally {
    // After a conflict its author needs the change of the other person.
    changedAt = performance.now();
  }
}

/** The fields of a request that changes nothing, and asks for its consequences. */
export const DRY_RUN = { validate_only: true, explain: true };

/** The feature level of the contract that this page knows. A test compares it with the node's. */
const LEVEL = "11";

/** @param {string} method @param {string} path @param {object} [body] @param {Record<string, string>} [headers] */
async function call(method, path, body, headers = {}, patience = PATIENCE) {
  const response = await fetch(path, {
    method,
    headers: { ...headers, "belfry-level": LEVEL, ...(body && { "content-type": "application/json" }) },
    body: body && JSON.stringify(body),
    signal: AbortSignal.timeout(patience),
  }).catch(() => Promise.reject(new Unanswered("The node does not answer")));
  // A proxy answers with a page of its own, also with the status 200. That must not pass for an empty answer.
  const answer = await response.json().catch(() => undefined);
  if (response.ok && answer) return answer;
  if (answer?.error?.message) throw new Refused(answer.error);
  throw new Unanswered(`The answer did not come from a node (status ${response.status})`);
}

/** An id for a request that may be sent twice and is carried out once. `randomUUID` exists on https and localhost only. */
export const requestId = () =>
  Array.from(crypto.getRandomValues(new Uint8Array(12)), (byte) => byte.toString(16).padStart(2, "0")).join("");

/** Finds out who reads this page. Refused with the code 401 if the node wants a token. */
export async function identify() {
  caller = await read("v1/whoami");
}

/** The namespaces that the reader may list. `-` stands for all of them together. @returns {string[]} */
export function viewable() {
  const own = Object.keys(caller?.account?.namespaces ?? {});
  return isAdmin() || own.includes("*") ? ["-"] : own.sort();
}

/** @returns {string} The name of the person, or else of the account. Empty if the cluster asks nobody who they are. */
export const accountName = () => caller?.person || (caller?.account?.name.replace("accounts/", "") ?? "");

/** Says whether the reader has a session that can give out tokens. */
export const hasSession = () => caller?.session_kind === "BROWSER";

/** Says whether the reader may change the cluster itself. The API judges again. */
export const isAdmin = () => caller?.kind !== "ACCOUNT" || Boolean(caller.account?.admin);

/**
 * Says whether the reader has a right in the namespace of a resource. The API judges again.
 *
 * @param {"RUN" | "EDIT"} right
 * @param {string} [name] - The name of the resource. Absent: any namespace will do.
 */
export function may(right, name) {
  if (isAdmin()) return true;
  const rights = caller?.account?.namespaces ?? {};
  const given = name ? [rights["*"], rights[name.split("/")[1]]] : Object.values(rights);
  return given.includes("EDIT") || (right === "RUN" && given.includes("RUN"));
}

/**
 * Follows a stream of changes until the returned function is called. It is closed while the page is hidden, because
 * browsers open six connections to a host for all of their tabs.
 *
 * @param {string} path
 * @param {(message: any) => void} receive
 * @param {number} [revision] - Changes after this one are wanted. Absent: from now on.
 */
export function follow(path, receive, revision) {
  /** @type {EventSource | undefined} */
  let source;
  let last = revision ? String(revision) : "";
  let again = 0;
  const open = () => {
    source = new EventSource(withQuery(path, { start_revision: last }));
    // A proxy may answer with an error while the node restarts. The browser gives up then.
    source.onerror = () => {
      if (source?.readyState !== EventSource.CLOSED) return;
      close();
      again = setTimeout(seen, DIAL_AGAIN);
    };
    source.onmessage = (event) => {
      last = event.lastEventId;
      receive(JSON.parse(event.data));
    };
    source.addEventListener("end", close);
    // The node may have dropped the changes after the last revision. The next load of the page has them.
    source.addEventListener("failed", () => {
      close();
      last = "";
      again = setTimeout(seen, DIAL_AGAIN);
    });
  };
  const close = () => {
    source?.close();
    source = undefined;
  };
  const seen = () => (document.hidden ? close() : source ?? open());
  document.addEventListener("visibilitychange", seen);
  seen();
  return () => {
    document.removeEventListener("visibilitychange", seen);
    clearTimeout(again);
    close();
  };
}
