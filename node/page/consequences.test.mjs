import assert from "node:assert/strict";
import { test } from "node:test";
import { tally } from "./consequences.js";

const told = (counts) => ({ effects: Object.entries(counts).map(([kind, count]) => ({ kind, count })) });

test("a button counts the work that is started, redone and dropped", () => {
  assert.equal(tally([told({ STARTS: 3, REDOES: 497 })]), "500 runs, 497 redone");
  assert.equal(tally([told({ REDOES: 1 })]), "1 run redone");
  assert.equal(tally([told({ STARTS: 5 }), told({ RELEASES: 3, WAITS: 1 })]), "8 runs");
  assert.equal(tally([told({ SKIPS: 2, EXCUSES: 3 })]), "3 periods dropped");
  assert.equal(tally([told({ SKIPS: 1, OWES: 1 })]), "1 run cancelled");
  assert.equal(tally([{ ...told({ STARTS: 10000 }), incomplete: true }]), "at least 10,000 runs");
  assert.equal(tally([told({ RELEASES: 2, EXCUSES: 1 })]), "2 runs released, 1 period dropped");
  assert.equal(tally([{}]), "");
});
