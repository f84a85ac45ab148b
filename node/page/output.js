// The output of a run, as it is stored or as it arrives.
//
// - VIEWER-1: text is appended in blocks, for a part of each frame. So the tab responds, however fast a run writes.
// - VIEWER-2: output that is left out is marked.

import { h } from "./dom.js";
import { textIn } from "./words.js";

/** @typedef {{ data?: string, data_base64?: string, gap?: boolean, state?: string, attempt?: number, position?: number }} Output */

/** Characters that the page keeps, and that may wait to be drawn. */
const KEPT = 256 * 1024;
/** Characters that are appended at once: some 50 lines. */
const BLOCK = 4 * 1024;
/** Milliseconds after which a frame appends no more: half of a frame. */
const FRAME = 8;
/** Pixels above the end at which a reader still counts as there: a line. */
const LINE = 20;
const GAP = "[… output is left out here …]\n";

/** Leaves out the colours and movements of a terminal, and lines that were written over. @param {string} output */
export const plainText = (output) => output
  // eslint-disable-next-line no-control-regex
  .replace(/\x1b(?:\[[0-?]*[ -/]*[@-~]|\][^\x07\x1b]*(?:\x07|\x1b\\)|[@-_])/g, "").replace(/(?<=^|\n)[^\n]*\r(?=[^\r\n])/g, "");

/** Marks a text whose beginning is missing, and drops the rest of the line that was cut. @param {string} text */
export const afterGap = (text) => GAP + text.replace(/^[^\n]{0,1000}\n(?!$)/, "");

/**
 * Reads a message of a stream. A new stream begins with all of the output again, and each attempt has its own.
 *
 * @param {{ attempt: number, end: number }} before - `end`: the position behind the last byte.
 * @param {Output} message
 */
export function heard(before, message) {
  const { data = "", data_base64: bytes = "", gap, attempt = 0, position = 0 } = message;
  const isNew = attempt !== before.attempt || position < before.end;
  const text = textIn(message, "data");
  return { isNew, text: gap ? (isNew ? "" : "\n") + afterGap(text) : text, attempt, end: position + (bytes ? atob(bytes).length : new TextEncoder().encode(data).length) };
}

/** A box for output. Its parent must outlast each drawing: a node that moves loses its scroll position. */
export function outputBox() {
  const node = /** @type {HTMLElement} */ (h("pre.output", { tabindex: 0, "data-key": "output" }));
  /** The text of each block of the node, with its control characters. @type {string[]} */
  let blocks = [];
  let [waiting, frame, place] = ["", 0, { attempt: 0, end: 0 }];

  /** @param {string} piece */
  const append = (piece) => {
    const last = blocks.at(-1);
    // A line stays in one block, unless it is very long.
    if (last === undefined || last.length > (last.endsWith("\n") ? BLOCK / 2 : 4 * BLOCK)) {
      blocks.push("");
      node.append(h("div"));
    }
    /** @type {Element} */ (node.lastChild).textContent = plainText(blocks[blocks.length - 1] += piece);
    for (let size = blocks.reduce((sum, { length }) => sum + length, 0); size > KEPT; size -= blocks.shift()?.length ?? size) {
      node.firstChild?.remove();
      node.dataset.cut = GAP;
    }
  };
  /** VIEWER-1 */
  const draw = () => {
    const isAtEnd = node.scrollHeight - node.scrollTop - node.clientHeight <= LINE;
    const begin = performance.now();
    do {
      const size = waiting.length <= BLOCK ? BLOCK : waiting.lastIndexOf("\n", BLOCK) + 1 || BLOCK;
      append(waiting.slice(0, size));
      waiting = waiting.slice(size);
      // Reading the height lays the piece out, so that its cost counts.
      const height = node.scrollHeight;
      if (isAtEnd) node.scrollTop = height;
    } while (waiting && performance.now() - begin < FRAME);
    frame = waiting ? requestAnimationFrame(draw) : 0;
  };
  /** @param {string} text @param {boolean} isNew */
  const write = (text, isNew) => {
    if (isNew) {
      [blocks, waiting] = [[], ""];
      node.replaceChildren();
      delete node.dataset.cut;
    }
    waiting += text;
    if (waiting.length > KEPT) waiting = `\n${afterGap(waiting.slice(-KEPT / 4))}`;
    if (waiting) frame ||= requestAnimationFrame(draw);
  };

  return {
    node,
    isEmpty: () => !waiting && !blocks.length,
    text: () => (node.dataset.cut ?? "") + plainText(blocks.join("") + waiting),
    /** Shows a text in place of all before. @param {string} text */
    show: (text) => write(text, true),
    /** @param {Output} message */
    hear(message) {
      const { isNew, text, ...next } = heard(place, message);
      place = next;
      write(text, isNew);
    },
  };
}
