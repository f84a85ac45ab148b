// The page that creates or changes a document: its fields, and beside them what a save would do.
//
// - FORM-3: a save names the version that its author has seen. After a conflict the draft is applied to the newer version,
//   and its author sees both changes before the next save.
// - FORM-4: a save without an answer keeps its request id, so a second try is carried out once.
// - FORM-5: a save that redoes or drops work needs a press of the red button, below its consequences.

import { Refused, isConflict, requestId } from "./api.js";
import { counted, sightOf } from "./consequences.js";
import { say } from "./dialogs.js";
import { h, once } from "./dom.js";
import { controls, difference, isSame, isWithin, keepKinds, merged, set } from "./fields.js";
import { deadEnd, pageHead, panel } from "./parts.js";

/** @import { Editor, Field } from "./fields.js" */
/** @import { Child, Page, Shell } from "./types" */

/**
 * @typedef {object} Form
 * @property {string} title
 * @property {string} back - The address for leaving without a save.
 * @property {boolean} isNew
 * @property {boolean} isAllowed
 * @property {Field[]} fields
 * @property {() => Promise<any>} read - The stored document, or the beginning of a new one.
 * @property {(draft: any, stored: any, query: { request_id?: string, validate_only?: boolean }) => Promise<any>} write
 * @property {(saved: any) => [name: string, address: string]} done
 * @property {(draft: any, edited: string) => void} [adjust] - Fits the rest of a draft to the edit of a path.
 * @property {(draft: any) => Promise<Child[]>} [meaning] - The consequences of a draft.
 * @property {(draft: any) => Record<string, string | false>} [warnings] - By path.
 */

/** Pause in typing after which the node is asked, in milliseconds. */
const TYPED = 300;

/** The first field of a new document. @param {string} placeholder @returns {Field} */
export const nameField = (placeholder) => ({
  at: "name", label: "Name", hint: "namespace/name", attributes: { required: true, placeholder, pattern: "[\\w.\\-]+(/[\\w.\\-]+)?" },
});

/** @param {string} [name] - `billing/mail`, or `mail` in the namespace `default`. @returns {string[]} Both parts, fit for an address. */
export const split = (name = "") => (name.includes("/") ? name.split(/\/(.*)/, 2) : ["default", name]).map((part) => encodeURIComponent(part).replace(/^\./, "%252E"));

/** @param {Shell} shell @param {Form} form @returns {Page} */
export function formPage({ redraw }, { title, back, isNew, isAllowed, fields, read, write, done, adjust, meaning, warnings }) {
  /** The version that the draft began from, the draft, and the draft with the node's defaults. @type {any} */
  let stored, /** @type {any} */ draft, /** @type {any} */ checked;
  /** @type {Error | undefined} */
  let refusal;
  let [means, conflict] = /** @type {Child[][]} */ ([[], []]);
  /** The paths that were edited. Others show no error before a save is tried. @type {Set<string>} */
  const touched = new Set();
  let [id, typing, edits, isTried, isSaving] = [requestId(), 0, 0, false, false];
  let sight = sightOf([]);
  /** The draft is saved, or its author has given it up. */
  let isOver = false;
  /** The number of edits that `sight` takes into account. */
  let foreseen = 0;

  const check = async () => {
    const asked = edits;
    const [answer, said = []] = await Promise.all([
      draft.name && write(draft, stored, { validate_only: true }).catch((error) => error), meaning?.(draft),
    ]);
    if (asked !== edits) return;
    // A conflict is resolved at the save.
    refusal = answer instanceof Refused && !isConflict(answer) ? answer : undefined;
    if (!(answer instanceof Error)) checked = answer;
    means = said;
    sight = sightOf([answer?.status?.consequences]);
    foreseen = asked;
    redraw();
  };
  /** @param {string} path @param {any} value */
  const edit = (path, value) => {
    set(draft, path, value);
    adjust?.(draft, path);
    touched.add(path);
    [id, edits] = [requestId(), edits + 1];
    clearTimeout(typing);
    typing = setTimeout(check, TYPED);
    redraw();
  };
  /** FORM-3 */
  const catchUp = async () => {
    const newer = await read();
    const both = structuredClone(merged(stored, draft, newer));
    keepKinds(fields, both, draft);
    const theirs = difference(fields, stored, newer);
    conflict = [h("p", {}, h("b", {}, "Not saved: someone else changed it first. "), "Your changes now apply to their version. Check them, and save again.", theirs && " They changed:"), theirs];
    [stored, draft, refusal] = [newer, both, undefined];
    check();
  };
  const onsubmit = async (/** @type {SubmitEvent} */ event) => {
    event.preventDefault();
    if (isSaving) return;
    clearTimeout(typing);
    // FORM-5: the reader may be faster than the check.
    if (!isNew && foreseen !== edits) {
      isSaving = true;
      await check();
      isSaving = false;
      if (sight.isGrave || foreseen !== edits) return;
    }
    [isSaving, isTried, edits] = [true, true, edits + 1];
    foreseen = edits;
    const here = location.hash;
    try {
      const [name, address] = done(!isNew && isSame(stored, draft) ? stored : await write(draft, stored, { request_id: id }));
      isOver = true;
      say([`${name} is saved`]);
      if (location.hash === here) location.hash = address;
      return;
    } catch (error) {
      refusal = /** @type {Error} */ (error);
      // FORM-4
      if (error instanceof Refused && error.code < 500) id = requestId();
      if (isConflict(error)) await catchUp().catch((other) => { refusal = other; });
    }
    isSaving = false;
    redraw();
    /** @type {HTMLElement | null} */ (document.querySelector("[aria-invalid]"))?.focus();
  };

  return {
    title,
    // A form must not change under the hand of its reader.
    every: Infinity,
    hasDraft: () => !isOver && !isSame(stored, draft),
    async load() {
      if (stored || !isAllowed) return;
      stored = await read();
      draft = structuredClone(stored);
      check();
    },
    draw() {
      if (!isAllowed) return [deadEnd("person", title, "Your account may not do this.", h("a.button", { href: back }, "Go back"))];
      const named = refusal instanceof Refused ? errorsOf(refusal) : [];
      const errors = named.filter(({ field }) => isTried || !isNew || [...touched].some((path) => isWithin(field, path)));
      const editor = { draft, stored, checked, errors, warnings: warnings?.(draft) ?? {}, write: edit };
      const inputs = cards(fields, editor);
      const wrong = [
        ...editor.errors.map(({ field, message }) => `${field}: ${message}`),
        named.length ? isTried && editor.errors.length < errors.length && "Correct the marked fields." : refusal?.message,
      ];
      return [
        pageHead(title),
        h("form.editor", { onsubmit, autocomplete: "off" },
          h("div.stack", {}, inputs),
          h("section.card.preview", { "aria-label": "Preview" },
            h("div", { role: "alert" }, conflict.length > 0 && h("div.note.wait", {}, conflict)),
            h("div", {}, !isNew && [h("h2", {}, "Your changes"), difference(fields, stored, draft) ?? h("p.soft", {}, "None so far.")]),
            h("div", {}, means),
            h("footer.row", {},
              h("div", { role: "status" }, sight.text),
              h("p.wrong", { role: "alert" }, wrong.filter(Boolean).join(" ")),
              h("a.button", { href: back, onclick: () => { isOver = true; } }, isNew ? "Discard" : "Cancel"),
              h(sight.isGrave ? "button.solid.danger" : "button.solid", { onclick: once }, isNew ? "Create" : saveInWords(sight))))),
      ];
    },
  };
}

/** A red button differs by more than its colour. @param {import("./consequences.js").Sight} sight */
const saveInWords = (sight) => (sight.isGrave && !sight.tally ? "Save anyway" : counted("Save", sight));

/** The controls, in a card for each heading. @param {Field[]} fields @param {Editor} editor */
function cards(fields, editor) {
  /** @type {Field[][]} */
  const groups = [];
  for (const field of fields) {
    if (field.heading || !groups.length) groups.push([]);
    groups[groups.length - 1].push(field);
  }
  return groups.map((group) => {
    const [{ heading }] = group;
    const body = h("div.group.pad", {}, controls(group, "", editor));
    return heading ? panel(heading, {}, body) : h("div.card", {}, body);
  });
}

/** The errors of a refusal, with their paths within the document. @param {Refused} refusal */
const errorsOf = ({ fields, reason, message }) => (reason.endsWith("_EXISTS") ? [{ field: "name", message }] : fields)
  .map(({ field, message }) => ({ field: field.replace(/^(schedule|channel)\./, "").replace(/^(schedule_id|parent)$/, "name"), message }));
