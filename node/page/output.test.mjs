import assert from "node:assert/strict";
import { test } from "node:test";

import { afterGap, heard, plainText } from "./output.js";

/** The text after some messages. */
const text = (...messages) => messages.reduce((before, message) => {
  const next = heard(before, message);
  return { ...next, text: (next.isNew ? "" : before.text) + next.text };
}, { text: "", attempt: 0, end: 0 }).text;
const GAP = afterGap("");

test("a stream that is opened again does not repeat the output", () => {
  const [first, silent, second] = [{ attempt: 1, data: "für " }, { attempt: 1, position: 5 }, { attempt: 1, position: 5, data: "alle" }];
  assert.equal(text(first, silent, second), "für alle");
  assert.equal(text(first, second, { attempt: 1, data: "für alle" }), "für alle");
  assert.equal(text(first, { attempt: 2, data: "again" }), "again");
  assert.equal(text(first, { attempt: 1, position: 90, gap: true, data: "end" }), `für \n${GAP}end`);
});

test("output that is cut says so, and begins with a whole line", () => {
  assert.equal(afterGap("ne 7\nline 8\n"), `${GAP}line 8\n`);
  assert.equal(afterGap("the end of its only line\n"), `${GAP}the end of its only line\n`);
  assert.match(GAP, /left out/);
});

test("colours and overwritten lines are left out", () => {
  assert.equal(plainText("\x1b[31mred\x1b[0m\r\n10%\r50%\r100%\ndone\r"), "red\r\n100%\ndone\r");
});
