// Nodes of the document: building them, and turning shown ones into newly built ones.
//
// - MARKUP-1: text becomes text nodes, never markup. So names and outputs of users stay text.

/** @import { Child } from "./types" */

const DRAWN = new Set(["svg", "path", "rect", "line", "g", "circle", "text", "use", "foreignObject"]);
const SVG = "http://www.w3.org/2000/svg";
/** Properties of nodes, beside the attributes. {@link patch} takes them over. */
const PROPERTIES = /** @type {const} */ ([
  "onclick", "onsubmit", "oninput", "onchange", "onkeydown", "onpointermove", "onpointerdown", "checked",
]);

/**
 * Builds a node. `h("p.bad", { id: "x", onclick }, "text")` has a class, an attribute, a handler and a text.
 *
 * @param {string} tag
 * @param {Record<string, any>} [attributes] - `false`, `null` and `undefined` leave an attribute out.
 * @param {...Child} children
 * @returns {any}
 */
export function h(tag, attributes = {}, ...children) {
  const [name, ...classes] = tag.split(".");
  const node = DRAWN.has(name) ? document.createElementNS(SVG, name) : document.createElement(name);
  if (classes.length) node.setAttribute("class", classes.join(" "));
  for (const [key, value] of Object.entries(attributes)) {
    if (key.startsWith("on") || key === "checked") Object.assign(node, { [key]: value });
    else if (value !== undefined && value !== null && value !== false) node.setAttribute(key, value === true ? "" : value);
  }
  node.append(...flat(children));
  return node;
}

/** An element of index.html. @param {string} id */
export const byId = (id) => /** @type {HTMLElement} */ (document.getElementById(id));

/** A text of a user, with its addresses of http and https as links. @param {string} text @returns {Child[]} */
export const withLinks = (text) => text.split(/\b(https?:\/\/[^\s\p{C}<>"]*[^\s\p{C}<>".,;:!?)\]'])/u)
  .map((part, index) => (index % 2 ? h("a", { href: part, rel: "noopener noreferrer", dir: "ltr" }, part) : part));

/** Ignores the second click of a double click, which may hit a button that means something else by then. @param {MouseEvent} event */
export function once(event) {
  if (event.detail > 1) event.preventDefault();
}

/** @param {Child[]} children @returns {(Node | string)[]} */
function flat(children) {
  const all = /** @type {Child[]} */ (children.flat(9));
  return all.filter((child) => child || child === 0).map((child) => (child instanceof Node ? child : String(child)));
}

/** @param {Node} node */
const keyOf = (node) => (node instanceof Element ? node.getAttribute("data-key") : null);
/** @param {Node} one @param {Node} other */
const alike = (one, other) => one.nodeName === other.nodeName && keyOf(one) === keyOf(other);

/**
 * Makes the children of a shown node look like new ones. Nodes that stay keep focus, selection and scroll position.
 * `data-key` tells items of a list apart.
 *
 * @param {Element} parent
 * @param {Child[]} children
 */
export function patch(parent, children) {
  const next = flat(children).map((child) => (child instanceof Node ? child : document.createTextNode(child)));
  const keys = new Set(next.map(keyOf));
  const keyed = new Map();
  for (const old of [...parent.childNodes]) {
    const key = keyOf(old);
    // Remove first: moving a node would take its focus away.
    if (key !== null && !keys.has(key)) old.remove();
    else if (key !== null) keyed.set(key, old);
  }
  let at = parent.firstChild;
  for (const fresh of next) {
    const key = keyOf(fresh);
    const old = key === null ? at : keyed.get(key);
    if (!old || !alike(old, fresh)) {
      parent.insertBefore(fresh, at);
      continue;
    }
    if (old === at) at = old.nextSibling;
    else parent.insertBefore(old, at);
    update(old, fresh);
  }
  while (at) {
    const gone = at;
    at = at.nextSibling;
    gone.remove();
  }
}

/** @param {any} old @param {any} fresh */
function update(old, fresh) {
  if (old === fresh) return;
  if (!(old instanceof Element)) {
    if (old.data !== fresh.data) old.data = fresh.data;
    return;
  }
  for (const { name } of [...old.attributes]) {
    // Opening a <details> is up to its reader.
    if (!fresh.hasAttribute(name) && name !== "open") old.removeAttribute(name);
  }
  for (const { name, value } of fresh.attributes) if (old.getAttribute(name) !== value) old.setAttribute(name, value);
  for (const name of PROPERTIES) {
    const [now, then] = [/** @type {any} */ (old)[name], fresh[name]];
    if (now !== then) Object.assign(old, { [name]: then });
  }
  // A control with `data-bound` shows the value of its page, except while its reader types in it.
  const value = fresh.hasAttribute("data-bound") && old !== document.activeElement ? fresh.value : undefined;
  patch(old, [...fresh.childNodes]);
  if (value !== undefined && /** @type {any} */ (old).value !== value) Object.assign(old, { value });
}
