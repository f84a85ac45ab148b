// The fields of a document as a table. The controls of a form and the difference of two versions both follow from it.
//
// - FORM-1: a control writes its own field, and only when it is used. The rest of the document stays as the node sent it.
// - FORM-2: the node checks all values. A text that cannot be converted is sent as it is.

import { choice } from "./dialogs.js";
import { h } from "./dom.js";
import { icon } from "./parts.js";
import { exact } from "./words.js";
import { fromWall, wall } from "./zone.js";

/** @import { Child } from "./types" */

/**
 * @typedef {object} Type - The text of a value in a control, and back.
 * @property {(value: any) => string} show
 * @property {(text: string, former?: any, stored?: any) => any} read
 * @property {(text: string) => string} [fault] - A mistake that the value would not show, so that the node could not refuse it.
 * @property {boolean} [isSet] - The text lists names, and a difference has only those that go and come.
 * @property {Record<string, any>} [attributes] - With `rows`, the control has several lines.
 *
 * @typedef {object} Field - A value, or with `kinds`, `item` or `fold` a group of them.
 * @property {string} label
 * @property {string} [at] - The path within the group around it. Absent: the value of that group itself.
 * @property {Type} [type] - Absent: text.
 * @property {string} [hint]
 * @property {Record<string, any>} [attributes]
 * @property {Record<string, string>} [choices] - One of these values.
 * @property {Record<string, string>} [details] - The meaning of each choice. All choices are then shown at once.
 * @property {Record<string, string>} [flags] - A list of any of these values.
 * @property {Record<string, [label: string, fields: Field[], initial?: any]>} [kinds] - A oneof. Members that share their
 *   fields share a key, with spaces between them.
 * @property {[fields: Field[], initial: any, add: string]} [item] - A list of messages.
 * @property {{ at: string, means: string, add: string }} [unless] - A field of the document with which a required list
 *   may be empty, and the words for the empty list.
 * @property {string} [heading] - In a form, a card with this title begins here.
 * @property {Field[]} [fold] - Fields that are folded away.
 * @property {string[]} [clears] - Fields beside it that depend on its value.
 * @property {(around: any, errors: string) => unknown} [when] - The condition for showing it, or for opening a fold.
 * @property {boolean} [isMain] - It shows the errors of the message around it, too.
 * @property {boolean} [isSecret] - A difference does not show its value.
 * @property {boolean} [keepsEmpty] - An empty text is sent.
 *
 * @typedef {object} Editor
 * @property {any} draft
 * @property {any} stored - The version that the draft began from.
 * @property {any} checked - The draft with the node's defaults.
 * @property {{ field: string, message: string }[]} errors - Each is taken out by the field that shows it.
 * @property {Record<string, string | false>} warnings - By path.
 * @property {(path: string, value: any) => void} write
 */

/** Quotes a text that a line cannot show as it is. @param {string} text */
const quoted = (text) => (/^$|^["\s]|\s$|[\r\n]/.test(text) ? JSON.stringify(text) : text);
/** @param {string} text @returns {string} */
function unquoted(text) {
  try {
    return text.startsWith('"') ? JSON.parse(text) : text;
  } catch {
    return text;
  }
}
const linesOf = (/** @type {string} */ text) => text.split("\n").map((line) => line.trim()).filter(Boolean);
const wordsOf = (/** @type {string} */ text) => text.split(/[\s,]+/).filter(Boolean);
const number = (/** @type {string} */ text) => (/^-?\d{1,15}$/.test(text) ? Number(text) : text);

/** @satisfies {Record<string, Type>} */
export const TYPES = {
  text: { show: String, read: (text) => text.trim() },
  script: { show: String, read: (text) => text, attributes: { rows: 3 } },
  number: { show: String, read: (text) => number(text.trim()), attributes: { inputmode: "numeric" } },
  duration: { show: exact, read: (text) => text.replace(/\s/g, "") },
  flag: { show: (value) => (value ? "yes" : ""), read: Boolean },
  time: {
    show: (at) => (Date.parse(at) ? wall(at) : at),
    read: (text) => (fromWall(text) ? new Date(fromWall(text)).toISOString() : text),
    attributes: { type: "datetime-local", step: 1 },
  },
  words: { show: (list) => list.join(", "), read: wordsOf },
  names: { show: (list) => list.join(", "), read: wordsOf, isSet: true, attributes: { rows: 2 } },
  numbers: { show: (list) => list.join(", "), read: (text) => wordsOf(text).map(number) },
  lines: { show: (list) => list.map(quoted).join("\n"), read: (text) => linesOf(text).map(unquoted), attributes: { rows: 2 } },
  pairs: {
    show: (map) => Object.entries(map).map(([key, value]) => `${key}=${value && quoted(value)}`).join("\n"),
    read: (text) => Object.fromEntries(linesOf(text).map((line) => line.split(/\s*=\s*(.*)/s)).map(([key, value = ""]) => [key, unquoted(value)])),
    fault(text) {
      const names = linesOf(text).map((line) => line.split(/\s*=/)[0]);
      const bare = linesOf(text).find((line) => !line.includes("="));
      const twice = names.find((name, index) => names.indexOf(name) < index);
      return bare ? `${bare} has no value: write name=value` : twice ? `${twice} stands twice: remove one` : "";
    },
    attributes: { rows: 2, placeholder: "name=value, one per line" },
  },
};

const keysOf = (/** @type {string} */ path) => path.split(/[.[\]]/).filter(Boolean);
const joined = (/** @type {string} */ path, at = "") => [path, at].filter(Boolean).join(".");
/** @param {any} document @param {string} path @returns {any} */
export const get = (document, path) => keysOf(path).reduce((value, key) => value?.[key], document);

/** @param {any} document @param {string} path @param {any} value - `undefined` removes the field. */
export function set(document, path, value) {
  const keys = keysOf(path);
  const last = keys.pop() ?? "";
  const around = keys.reduce((within, key) => (within[key] ??= {}), document);
  if (value === undefined) delete around[last];
  else around[last] = value;
}

/** True if a path is another one, or lies within it. The empty path has none within it. @param {string} path @param {string} outer */
export const isWithin = (path, outer) => path === outer || (path.startsWith(outer) && ".[".includes(path[outer.length]));

/** @param {Field} field @param {any} value @returns {string} */
const kindOf = ({ kinds = {} }, value) =>
  Object.keys(kinds).find((members) => members.split(" ").some((member) => value?.[member] !== undefined)) ?? Object.keys(kinds)[0];

/** @param {Field} field @param {any} value @returns {string} */
function textOf({ type = TYPES.text, choices, flags }, value) {
  if (value === undefined) return "";
  return flags ? value.map((/** @type {string} */ one) => flags[one] ?? one).join("\n") : choices?.[value] ?? type.show(value);
}

// ---- controls

/** The controls of some fields. @param {Field[]} fields @param {string} around - The path of their group. @param {Editor} editor @returns {Child[]} */
export function controls(fields, around, editor) {
  const errors = editor.errors.filter(({ field }) => isWithin(field, around)).map(({ message }) => message).join();
  const shown = fields.filter(({ when, fold }) => fold || !when || when(get(editor.draft, around) ?? {}, errors));
  // Later fields choose their errors first: a field for the whole group stands first, and takes the rest.
  return shown.reverse().map((field) => {
    const path = joined(around, field.at);
    const node = (field.fold ? folded : field.kinds ? oneOf : field.item ? list : single)(field, path, editor, around);
    node.dataset.key = `${path} ${field.label}`;
    return node;
  }).reverse();
}

/** Takes the errors of a field, and of those within it. @param {string} path @param {Editor} editor */
function errorsOf(path, editor) {
  const own = editor.errors.filter(({ field }) => isWithin(field, path));
  editor.errors = editor.errors.filter((error) => !own.includes(error));
  return own.map(({ message }) => h("span.wrong", {}, forPeople(message)));
}

/** The node's message follows the path of its field, and may name a flag of the command line. @param {string} message */
const forPeople = (message) => message.replace(/[,;] (or pass --allow-never|to run a one-off of the past).*/, "").replaceAll("`", "")
  .replace("argv or shell", "a command, or a program with arguments").replace("--quartz", "a rule that begins with the word quartz")
  .replace(/^(is|has|must|applies|means|lies|may|needs|cannot) /, "This $1 ").replace(/^[a-z]+ /, (word) => word[0].toUpperCase() + word.slice(1));

/** @param {Field} field @param {string} path @param {Editor} editor @param {string} around */
function single(field, path, editor, around) {
  const { label, hint, choices, details, flags, clears = [], keepsEmpty } = field;
  /** @type {Type} */
  const type = field.type ?? TYPES.text;
  const value = get(editor.draft, path);
  const errors = errorsOf(field.isMain ? path.replace(/\.\w+$/, "") : path, editor);
  const notes = [hint && h("span.hint", {}, hint), errors, editor.warnings[path] && h("span.wait", {}, editor.warnings[path])];
  const write = (/** @type {any} */ next) => {
    for (const other of clears) editor.write(joined(around, other), undefined);
    editor.write(path, next);
  };
  const box = (/** @type {string} */ text, /** @type {boolean} */ checked, /** @type {() => void} */ onchange) =>
    h("label.choice", {}, h("input", { type: "checkbox", name: path, checked, onchange }), text);
  if (type === TYPES.flag) return h("div", {}, box(label, Boolean(value), () => write(!value || undefined)), notes);
  if (flags) {
    const has = (/** @type {string} */ one) => (value ?? []).includes(one);
    const toggle = (/** @type {string} */ one) => () => write(has(one) ? value.filter((/** @type {string} */ other) => other !== one) : [...value ?? [], one]);
    return h("fieldset", {}, h("legend", {}, label), Object.entries(flags).map(([one, text]) => box(text, has(one), toggle(one))), notes);
  }
  // A default may depend on another field, as the overlap policy does on `owes`.
  const chosen = choices && (value ?? get(editor.checked, path) ?? Object.keys(choices)[0]);
  if (choices && details) {
    const tile = (/** @type {string} */ one) =>
      choice([one, choices[one], details[one]], { name: path, checked: one === chosen, onchange: () => write(one) });
    return h("fieldset", {}, h("legend", {}, label), h("div.choices", {}, Object.keys(choices).map(tile)), notes);
  }
  if (choices) return h("label", {}, label, select({ name: path }, choices, chosen, write), notes);
  const text = textOf(field, value);
  const attributes = {
    name: path, "data-bound": true, dir: "auto", spellcheck: "false", autocapitalize: "off", "aria-invalid": errors.length > 0 && "true",
    placeholder: !text && !field.isSecret && textOf(field, get(editor.checked, path)), ...type.attributes, ...field.attributes,
    oninput: (/** @type {any} */ { target }) => {
      target.setCustomValidity(type.fault?.(target.value) ?? "");
      write(target.value || keepsEmpty || field.attributes?.required ? type.read(target.value, get(editor.draft, path), get(editor.stored, path)) : undefined);
    },
    // A browser cannot point at a field that is folded away.
    oninvalid: (/** @type {any} */ { target }) => target.closest("details")?.setAttribute("open", ""),
  };
  // FORM-1: an <input> drops line breaks.
  const isLong = "rows" in attributes || textOf(field, field.at && get(editor.stored, path)).includes("\n");
  return h(isLong ? "label.full" : "label", {}, label, isLong ? h("textarea", attributes, text) : h("input", { ...attributes, value: text }), notes);
}

/** @param {object} attributes @param {Record<string, string>} choices @param {string | undefined} value @param {(value: string) => void} choose */
const select = (attributes, choices, value, choose) =>
  h("select", { ...attributes, "data-bound": true, onchange: (/** @type {any} */ { target }) => choose(target.value) },
    Object.entries(value && !(value in choices) ? { ...choices, [value]: value } : choices).map(([one, text]) => h("option", { value: one, selected: one === value }, text)));

/** @param {Field} field @param {string} path @param {Editor} editor */
function oneOf(field, path, editor) {
  const { label, kinds = {} } = field;
  const kind = kindOf(field, get(editor.draft, path));
  const choose = (/** @type {string} */ next) => {
    for (const member of kind.split(" ")) set(editor.draft, joined(path, member), undefined);
    // Going back to the stored kind brings its values back.
    const members = next.split(" ").map((member) => joined(path, member));
    const member = members.find((one) => get(editor.stored, one) !== undefined) ?? members[0];
    set(editor.draft, member, structuredClone(get(editor.stored, member) ?? kinds[next][2] ?? {}));
    editor.write(member, get(editor.draft, member));
  };
  const choices = Object.fromEntries(Object.entries(kinds).map(([key, [text]]) => [key, text]));
  return h("div.group", {}, h("label", {}, label, select({ name: joined(path, "kind") }, choices, kind, choose)), controls(kinds[kind][1], path, editor), errorsOf(path, editor));
}

/** @param {Field} field @param {string} path @param {Editor} editor */
function list({ label, item: [fields, initial, add] = [[], {}, ""], attributes, unless }, path, editor) {
  /** @type {any[]} */
  const items = get(editor.draft, path) ?? [];
  const write = (/** @type {any[]} */ next) => () => editor.write(path, next.length ? next : undefined);
  const mayRemove = items.length > 1 || !attributes?.required || (unless && editor.draft[unless.at]);
  const remove = (/** @type {number} */ index) => h("button.quiet",
    { type: "button", "aria-label": `Remove ${index + 1} of ${label}`, onclick: write(items.toSpliced(index, 1)) }, "Remove");
  const instead = items.length ? undefined : unless;
  return h("div.entries", { role: "group", "aria-label": label },
    instead && h("p.note", {}, instead.means),
    items.map((_, index) =>
      h("div.entry", { "data-key": index }, controls(fields, `${path}[${index}]`, editor), mayRemove && remove(index))),
    errorsOf(path, editor),
    h("button.quiet", { type: "button", "data-key": "add", onclick: write([...items, structuredClone(initial)]) },
      `+ ${instead?.add ?? add}`));
}

/** @param {Field} field @param {string} path @param {Editor} editor */
function folded({ label, hint, fold = [], when }, path, editor) {
  const before = editor.errors.length;
  const inner = controls(fold, path, editor);
  const open = editor.errors.length < before || Boolean(when?.(get(editor.draft, path) ?? {}, ""));
  return h("details.fold", { open }, h("summary", {}, icon("right"), label, hint && h("span.hint", {}, hint)), h("div.group", {}, inner));
}

// ---- differences

/** The text of each value, by its path and label. @param {Field[]} fields @param {any} around @returns {[key: string, field: Field, text: string][]} */
function rowsOf(fields, around, path = "") {
  return fields.flatMap((field) => {
    const [own, value] = [joined(path, field.at), get(around, field.at ?? "")];
    const row = (/** @type {string} */ text) => /** @type {[string, Field, string]} */ ([`${own} ${field.label}`, field, text]);
    if (field.fold) return rowsOf(field.fold, value, own);
    if (field.kinds) {
      const kind = kindOf(field, value);
      return [row(kind === kindOf(field, undefined) ? "" : field.kinds[kind][0]), ...rowsOf(field.kinds[kind][1], value, own)];
    }
    if (!field.item) return [row(textOf(field, value))];
    const [inner] = field.item;
    const line = (/** @type {any} */ item) => rowsOf(inner, item).filter(([, , text]) => text).map(([, { label }, text], index) => (index ? `${label}: ${text}` : text)).join(" · ");
    return [row((value ?? []).map(line).join("\n"))];
  });
}

/** The values in which two versions differ, with the lines that go and come. @param {Field[]} fields @param {any} before @param {any} after */
export function differences(fields, before, after) {
  const [old, next] = [before, after].map((version) => new Map(rowsOf(fields, version).map(([key, field, text]) => [key, { field, text }])));
  return [...new Map([...old, ...next])].flatMap(([key, { field }]) => {
    const [was, is] = [old, next].map((rows) => rows.get(key)?.text ?? "");
    if (was === is) return [];
    if (field.isSecret) return [{ label: field.label, gone: was ? ["the stored value"] : [], come: is ? ["a new value"] : [] }];
    if (field.type?.isSet) return [{ label: field.label, ...changedNames(wordsOf(was), wordsOf(is)) }];
    const [from, to] = [was, is].map((text) => (text ? text.split("\n") : []));
    const [gone, come] = [[from, to], [to, from]].map(([lines, others]) => lines.filter((line) => !others.includes(line)));
    // Lines that moved or are repeated make sense only together with the others.
    const isPlain = from.filter((line) => !gone.includes(line)).join("\n") === to.filter((line) => !come.includes(line)).join("\n");
    return [{ label: field.label, gone: isPlain ? gone : from, come: isPlain ? come : to }];
  });
}

/** Most names in a line of a difference. */
const NAMED = 20;

/** @param {string[]} before @param {string[]} after */
function changedNames(before, after) {
  const gone = lineOfMissing(before, new Set(after));
  const come = lineOfMissing(after, new Set(before));
  return gone.length || come.length ? { gone, come } : { gone, come: ["the same names, listed differently"] };
}

/** The names that a set lacks, as one line or none. @param {string[]} names @param {Set<string>} others */
function lineOfMissing(names, others) {
  const missing = names.filter((name) => !others.has(name));
  if (!missing.length) return [];
  const line = missing.slice(0, NAMED).join(", ");
  return [missing.length > NAMED ? `${line} and ${missing.length - NAMED} more` : line];
}

/** {@link differences} as a list. `null` if there are none. @param {Field[]} fields @param {any} before @param {any} after */
export function difference(fields, before, after) {
  const rows = differences(fields, before, after).map(({ label, gone, come }) =>
    [h("dt", {}, label), h("dd", {}, gone.map((line) => h("del", {}, h("bdi", {}, line))), come.map((line) => h("ins", {}, h("bdi", {}, line))))]);
  return rows.length ? h("dl.diff", {}, rows) : null;
}

const isMessage = (/** @type {any} */ value) => typeof value === "object" && !Array.isArray(value);
/** @param {any} one @param {any} other @returns {boolean} */
export const isSame = (one, other) => (typeof one === "object" && typeof other === "object"
  ? Object.keys({ ...one, ...other }).every((key) => isSame(one[key], other[key])) : one === other);

/**
 * Applies the changes of a draft to a newer version. Where both changed one value or one list, the draft wins.
 *
 * @param {any} stored - The version that both began from.
 * @param {any} draft
 * @param {any} newer
 * @returns {any}
 */
export function merged(stored, draft, newer) {
  if (isSame(stored, draft)) return newer;
  if (!isMessage(draft) || !isMessage(newer)) return draft;
  const pairs = Object.keys({ ...draft, ...newer }).map((key) => [key, merged(stored?.[key], draft[key], newer[key])]);
  return Object.fromEntries(pairs.filter(([, value]) => value !== undefined));
}

/** Leaves each oneof of a merged version with the kind that the draft shows. @param {Field[]} fields @param {any} version @param {any} draft */
export function keepKinds(fields, version, draft) {
  for (const field of fields) {
    const [value, kinds] = [get(version, field.at ?? ""), Object.keys(field.kinds ?? {})];
    const present = kinds.filter((kind) => value?.[kind] !== undefined);
    if (present.length > 1) for (const kind of present) if (kind !== kindOf(field, get(draft, field.at ?? ""))) delete value[kind];
  }
}
