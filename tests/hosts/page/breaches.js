// The body of a function that lists the breaches of PAGE-6 on the open page. The page must have axe-core.

/** An open dialog makes the rest of the page inert. */
const dialog = document.querySelector("dialog[open]");
const CONTROLS = "a, button, input, select, textarea, summary, [role=button], [role=slider]";

const hasHand = (node) => getComputedStyle(node).cursor === "pointer";
const isOffered = (node) => node.checkVisibility({ visibilityProperty: true }) && !(node.control ?? node).matches(":disabled");

/** Reports whether a node reacts to a pointer, or looks as if it did. */
function isControl(node) {
  return node.matches(CONTROLS) || node.onclick || node.onpointerdown || (hasHand(node) && !hasHand(node.parentElement));
}

/** Reports whether Tab stops at a node, and leaves it again. Real keys would race with the page's redrawing. */
function isTabStop(node) {
  if (node.tabIndex < 0) return false;
  node.focus({ preventScroll: true });
  const tab = new KeyboardEvent("keydown", { key: "Tab", bubbles: true, cancelable: true });
  return document.activeElement === node && node.dispatchEvent(tab);
}

/** A label is reached through its field, a row through a control inside it, and a link through its twin in the row. */
function isReached(node) {
  if (node.matches("tr a[tabindex='-1']")) {
    return [...node.closest("tr").querySelectorAll("a")].some((link) => link.href === node.href && isTabStop(link));
  }
  if (node.matches(CONTROLS)) return isTabStop(node);
  if (node.control) return isTabStop(node.control);
  return (node.onkeydown && isTabStop(node)) || [...node.querySelectorAll(CONTROLS)].some(isTabStop);
}

function unreached() {
  const focused = document.activeElement;
  const controls = [...(dialog ?? document.body).querySelectorAll("*")].filter(isOffered).filter(isControl);
  const missed = controls.filter((node) => !isReached(node));
  document.activeElement.blur();
  focused.focus({ preventScroll: true });
  return missed.map((node) => `the keyboard misses ${node.outerHTML.slice(0, 200)}`);
}

function foreignRequests() {
  const addresses = performance.getEntriesByType("resource").map(({ name }) => name);
  return addresses.filter((address) => new URL(address).host !== location.host);
}

function overflows() {
  const right = (node) => node.getBoundingClientRect().right;
  const cells = [...document.querySelectorAll("svg.cells rect")].filter((cell) => right(cell) > right(cell.ownerSVGElement) + 1);
  const wide = [document.documentElement, dialog].filter((node) => node && node.scrollWidth > node.clientWidth);
  return [...cells.map(() => "a cell leaves its lane"), ...wide.map((node) => `${node.localName} scrolls sideways`)];
}

// Colours in the middle of a transition have the wrong contrast.
for (const animation of document.getAnimations()) animation.cancel();
return axe.run(dialog ?? document, { resultTypes: ["violations"], preload: false }).then(({ violations }) => [
  ...violations.map(({ id, nodes }) => `${id}: ${nodes[0].html}`), ...foreignRequests(), ...overflows(), ...unreached(),
]);
