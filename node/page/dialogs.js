// The frame of every dialog: it asks the node what a change will do, shows that, and sends the change.
//
// - ACT-1: a dialog has one request id. So a double click, or a second try after a lost answer, is carried out once.
// - ACT-2: a change names the version (etag) that its author has seen. After a change by another person it is refused, and
//   the dialog shows the present state for a new decision.
// - ACT-3: the dialog names its schedule, because a list may have moved under the finger.

import { Unanswered, accountName, errorInWords, isConflict, isTransient, readLatest, requestId } from "./api.js";
import { counted } from "./consequences.js";
import { byId, h, once, patch } from "./dom.js";
import { icon } from "./parts.js";
import { now } from "./words.js";

/** @import { Sight } from "./consequences.js" */
/** @import { Child } from "./types" */
/** @typedef {[value: string, text: string, detail?: string]} Choice */
/** @typedef {Record<string, string>} Values */

/**
 * @typedef {object} Field
 * @property {string} name
 * @property {string} label
 * @property {string} [hint]
 * @property {string} [value]
 * @property {Record<string, any>} [attributes]
 * @property {Choice[]} [choices]
 * @property {boolean} [isOpen] - All choices are shown. Without a value, none is chosen at first.
 * @property {(values: Values) => boolean} [when] - The condition for showing it.
 */

/**
 * @typedef {object} Question
 * @property {string} title
 * @property {string} [lead] - A sentence below the title.
 * @property {boolean} [isWide]
 * @property {string | ((sight: Sight, values: Values) => string)} button - A verb, not "OK". A plain text gets the node's counts.
 * @property {boolean} [isGrave] - It passes a pause, or ends something for good. The forecast may add other reasons.
 * @property {boolean} [isBarred] - It cannot be done now, and `about` says why.
 * @property {boolean} [isUnsigned] - The call takes no name of its author.
 * @property {(values: Values) => Child[]} [about] - Facts for the decision, given the values so far.
 * @property {() => Child[]} [below] - Stands below the forecast, and stays if that fails.
 * @property {() => string[]} [chosen] - Choices that no field holds. {@link lookAgain} follows a change of them.
 * @property {boolean} [isRepeated] - The call takes no request id, so a second try is carried out again.
 * @property {(values: Values) => Promise<Sight>} [look] - Asks the node what will happen. The button waits for its answer.
 * @property {() => Promise<unknown>} [again] - Asks the question anew after a conflict.
 * @property {Field[]} [fields]
 * @property {(values: Values, id: string, progress: (text: string) => void, kept: any) => Promise<Child[]>} send - Gives what is said when it is done.
 */

/** Sent to the window after a change, so that the page is loaded anew. */
export const CHANGED = "belfry-changed";

/** The time at which the present dialog was opened. */
export let askedAt = 0;

/** Pause in typing after which the node is asked, in milliseconds. */
const TYPED = 250;

/** Waits a second, which is about the length of an election. */
export const beforeNextTry = () => new Promise((resolve) => { setTimeout(resolve, 1_000); });

const dialog = () => /** @type {HTMLDialogElement} */ (byId("dialog"));

export const shownForm = () => /** @type {HTMLFormElement} */ (dialog().querySelector("form"));

/** Asks for the forecast anew if the reader's choices have changed. */
export const lookAgain = () => shownForm().dispatchEvent(new Event("input"));

/** False once the dialog of a form is closed or replaced. @param {Element} form */
export const isShown = (form) => form.isConnected && dialog().open;

/**
 * Opens a dialog in place of the present one.
 *
 * @param {{ title: string, lead?: string, isWide?: boolean }} head
 * @param {Child} body
 * @param {Child} foot
 * @returns {HTMLFormElement}
 */
export function show({ title, lead, isWide }, body, foot) {
  const heading = h("h2", { id: "dialog-title", tabindex: -1 }, title);
  const form = h(isWide ? "form.framed.broad" : "form.framed", { method: "dialog", onclick: closeAtLink },
    h("header", {}, h("div", {}, heading, lead && h("p.soft", {}, lead)),
      h("button.quiet.end", { type: "button", "aria-label": "Close", onclick: close }, icon("close"))),
    h("div.stack", { tabindex: 0, role: "group", "aria-label": "Details" }, body),
    h("footer", {}, foot));
  dialog().close();
  dialog().replaceChildren(form);
  dialog().showModal();
  // The keyboard of a phone would cover the consequences.
  const field = matchMedia("(pointer: coarse)").matches ? null : form.querySelector("input:not([name=actor])");
  (field ?? heading).focus();
  return form;
}

/** The double click that opened a dialog does not close it. @param {MouseEvent} event */
function close(event) {
  if (event.detail <= 1) dialog().close();
}

/** A link to the page behind the dialog changes no address, and would seem dead. @param {MouseEvent} event */
function closeAtLink(event) {
  if (/** @type {Element} */ (event.target).closest("a:not([target])")) close(event);
}

/** @param {Question} question */
export function ask(question) {
  askedAt = now();
  new Asking(question).onInput();
}

/** One open question. */
class Asking {
  /** ACT-1 */
  id = requestId();
  /** @type {Sight} */
  sight = { text: [] };
  /** The values that the node was last asked about, and the number of that look. An answer to an older one is dropped. */
  looked = "";
  looks = 0;
  isLooking = false;
  isSending = false;
  /** A try got no clear answer. A new forecast might count that try's own work. */
  mayHaveArrived = false;

  facts = h("div.about");
  forecast = h("div.about", { role: "status" });
  below = h("div.about");
  summary = h("p", { role: "status" });
  wrong = h("p.wrong", { role: "alert" });
  go = h("button.solid", { onclick: once });

  /** @param {Question} question */
  constructor(question) {
    const { button, isBarred, isUnsigned } = question;
    const fields = isBarred ? [] : question.fields ?? [];
    const options = fields.filter(({ name }) => name !== "reason");
    const signature = fields.filter(({ name }) => name === "reason");
    if (!isBarred && !isUnsigned && !accountName()) signature.push(actorField());
    const leave = typeof button === "string" && button.startsWith("Cancel") ? "Keep it" : "Cancel";
    this.question = question;
    this.form = show(question, [this.facts, h("div.options", {}, options.map(control)), this.forecast, this.below], [
      h("div.signature", {}, signature.map(control)),
      this.wrong,
      h("div.row", {}, this.summary, h("button.end", { type: "button", onclick: close }, leave), !isBarred && this.go),
    ]);
    this.form.oninput = () => this.onInput();
    this.form.onsubmit = (event) => {
      event.preventDefault();
      if (!this.go.disabled) this.send();
    };
  }

  values() {
    return /** @type {Values} */ (Object.fromEntries(new FormData(this.form)));
  }

  isGrave() {
    return Boolean(this.question.isGrave || this.sight.isGrave);
  }

  draw() {
    const { about, below, button } = this.question;
    const { sight, go } = this;
    patch(this.facts, about?.(this.values()) ?? []);
    patch(this.below, below?.() ?? []);
    patch(this.summary, [this.isLooking ? "Checking…" : sight.summary]);
    go.textContent = typeof button === "string" ? counted(button, sight) : button(sight, this.values());
    go.classList.toggle("danger", this.isGrave());
    go.disabled = Boolean(this.isLooking || this.isSending || sight.isBarred);
    for (const part of this.form.querySelectorAll(".stack, .signature")) part.toggleAttribute("inert", this.isSending);
  }

  onInput() {
    for (const { name, when } of this.question.fields ?? []) {
      const input = /** @type {HTMLInputElement | null} */ (when ? this.form.querySelector(`[name=${name}]`) : null);
      if (input) input.disabled = /** @type {HTMLElement} */ (input.parentElement).hidden = !when?.(this.values());
    }
    const deciding = Object.entries(this.values()).filter(([name, value]) => value && name !== "reason" && name !== "actor");
    const key = JSON.stringify([deciding, this.question.chosen?.()]);
    if (this.question.look && !this.question.isBarred && key !== this.looked) {
      const number = ++this.looks;
      setTimeout(() => this.look(number), this.looked ? TYPED : 0);
      this.looked = key;
      this.isLooking = true;
    }
    this.draw();
  }

  /** Asks the node what the change will do, and again while it does not answer. @param {number} number */
  async look(number) {
    if (number !== this.looks || !isShown(this.form)) return;
    const given = this.values();
    const signed = { ...given, reason: given.reason?.trim() || "dry run", actor: given.actor || "dashboard" };
    const isComplete = !this.form.querySelector("[name]:enabled:invalid:not([name=reason])");
    const answer = isComplete ? await this.question.look?.(signed).catch((error) => error) : { text: [] };
    if (number !== this.looks) return;
    this.sight = answer instanceof Error ? { text: [h("p.wrong", {}, errorInWords(answer))], isBarred: true } : answer;
    this.isLooking = false;
    patch(this.forecast, this.sight.text);
    this.draw();
    if (isTransient(answer)) beforeNextTry().then(() => this.look(number));
  }

  /**
   * Upholds ACT-4 for a change that the node cannot refuse as a conflict. "Run now" opens at 08:00 and is blue, since the
   * night's run failed. A colleague repairs that at 08:02. The click at 08:05 starts nothing, and turns the button red.
   */
  async checkForecast() {
    const { look, again } = this.question;
    if (!look || again || this.isGrave() || this.mayHaveArrived) return;
    await this.look(++this.looks);
    if (this.isGrave() || this.sight.isBarred) throw new Error("Nothing was done: the forecast has changed. Decide again.");
  }

  async send() {
    const given = this.values();
    if (given.actor !== undefined) localStorage.setItem("actor", given.actor);
    const report = (/** @type {string} */ text) => patch(this.wrong, [text]);
    this.isSending = true;
    this.draw();
    report("");
    try {
      await this.checkForecast();
      const done = await this.question.send({ ...given, actor: given.actor || "dashboard" }, this.id, report, this.sight.kept);
      if (isShown(this.form)) dialog().close();
      say(done);
    } catch (error) {
      this.mayHaveArrived ||= isTransient(error);
      await this.fail(error, given);
    }
    dispatchEvent(new Event(CHANGED));
  }

  /** @param {unknown} error @param {Values} given */
  async fail(error, given) {
    if (!isShown(this.form)) return say([errorInWords(error)]);
    if (isConflict(error)) await this.question.again?.();
    if (!this.form.isConnected) return carryOver(given);
    const isSafeToRetry = error instanceof Unanswered && !this.question.isRepeated;
    this.wrong.textContent = isSafeToRetry
      ? "No response. Try again: the change is applied only once, even if the first try arrived."
      : errorInWords(error);
    this.isSending = false;
    this.draw();
    this.go.focus();
  }
}

/** ACT-2: the dialog that was opened anew keeps what its reader typed. @param {Values} given */
function carryOver(given) {
  for (const one of dialog().querySelectorAll("[name]:not([type=radio])")) {
    const name = one.getAttribute("name") ?? "";
    if (name in given) Object.assign(one, { value: given[name] }).dispatchEvent(new Event("input", { bubbles: true }));
  }
  dialog().querySelector("[role=alert]")?.append("Someone else changed this first. Check the current state and decide again.");
}

/** @param {Field} field */
function control({ name, label, hint, value: initial, attributes, choices, isOpen }) {
  if (isOpen && choices) {
    return h("fieldset", {}, h("legend", {}, label), h("div.choices", {}, choices.map((one) => choice(one, { name, required: true, checked: one[0] === initial }))));
  }
  return h("label", {}, label, choices
    ? h("select", { name }, choices.map(([value, text]) => h("option", { value, selected: value === initial }, text)))
    : h("input", { name, placeholder: hint, required: true, maxlength: 500, autocomplete: "off", dir: "auto", value: initial, ...attributes }));
}

/** A radio button as a tile. @param {Choice} choice @param {Record<string, any>} attributes */
export const choice = ([value, text, detail], attributes) =>
  h("label", {}, h("input", { type: "radio", value, ...attributes }), h("b", {}, text), detail && h("small", {}, detail));

/** @returns {Field} */
const actorField = () =>
  ({ name: "actor", label: "Your name", hint: "optional", value: localStorage.getItem("actor") ?? "", attributes: { required: false } });

/** @param {string} hint @returns {Field} */
export const reason = (hint) => ({ name: "reason", label: "Reason", hint: `e.g. ${hint}` });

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

/**
 * Stands in for a function that opens a dialog, so that the first drawing of a page does not wait for its module.
 *
 * @template {any[]} Given
 * @param {() => Promise<(...given: Given) => unknown>} load
 * @returns {(...given: Given) => Promise<unknown>}
 */
export const deferred = (load) => (...given) =>
  load().then((open) => open(...given), () => say(["A part of the dashboard did not load. Reload the page."]));
