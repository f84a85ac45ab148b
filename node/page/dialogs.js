// The changes that people make, and the question before each.
//
// - ACT-1: a dialog has one request id. So a double click, or a second try after a lost answer, is carried out once.
// - ACT-2: a change names the version (etag) that its author has seen. After a change by another person it is refused, and
//   the dialog shows the present state for a new decision.
// - ACT-3: the dialog names its schedule, because a list may have moved under the finger.
// - ACT-4: only a red button does work twice, drops work, or passes a pause or a freeze. The node tells the consequences.

import { Unanswered, accountName, change, dryRun, isConflict, readLatest, requestId } from "./api.js";
import { h, once, patch } from "./dom.js";
import { now, plain } from "./words.js";
import { inZone } from "./zone.js";

/** @import { Child, Consequence, Consequences } from "./types" */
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
export let askedAt = 0;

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
export async function foresee(...calls) {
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

/** Reads a resource from the leader, and asks about it. @param {string} name @param {(resource: any) => unknown} question */
export const about = async (name, question) => {
  try {
    await question(await readLatest(`v1/${name}`));
  } catch (error) {
    say([/** @type {Error} */ (error).message]);
  }
};

/** The lines that a dialog lists. */
export const NAMED = 10;

/** @param {Child[]} lines */
export const listed = (lines, most = NAMED) => [h("ul.names", {}, lines.slice(0, most).map((line) => h("li", {}, line))),
  lines.length > most && h("p", {}, `and ${lines.length - most} more`)];

/** The range of a request for the instants from `first` to `last`, both included. @param {string} first @param {string} last */
export const rangeOf = (first, last) => ({ from_time: first, to_time: new Date(Date.parse(last) + 1).toISOString() });

/** The verdicts on an UNKNOWN run. @type {[string, string][]} */
export const OUTCOMES = [["SUCCEEDED", "did its work"], ["FAILED", "began, and did not do its work"], ["DID_NOT_RUN", "did nothing at all"]];
