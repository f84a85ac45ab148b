import assert from "node:assert/strict";
import { test } from "node:test";
import { folded, namesOf } from "./plan.js";

test("only items of one schedule with equal plans share a row", () => {
  const entries = [["a@1", "1 run"], ["a@2", "2 runs"], ["a@3", "1 run"], ["b@1", "1 run"], ["c", "1 run"]];
  const rows = folded(entries.map(([schedule, text]) => ({ schedule, text })));
  assert.deepEqual(rows.map((row) => row.map(({ schedule }) => schedule)), [["a@1", "a@3"], ["a@2"], ["b@1"], ["c"]]);
});

test("a row leaves out its whole schedule only if it has all the planned items", () => {
  const entries = ["a@1", "a@2", "a@3", "ab@1", "c"].map((schedule) => ({ schedule }));
  const rows = [[0, 3], [0, 2], [3, 4], [4, 5]].map(([from, to]) => namesOf(entries.slice(from, to), entries));
  assert.deepEqual(rows, [["a"], ["a@1", "a@2"], ["ab@1"], ["c"]]);
});
