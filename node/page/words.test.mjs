import assert from "node:assert/strict";
import { test } from "node:test";

import { editable, withRule } from "./timing.js";
import { away, millis, now, span } from "./words.js";

test("lengths of time are as exact as people need them", () => {
  const lengths = [0, 7, 999, 1_000, 4_260, 9_990, 95_000, 119_000, 1_380_000, 7_199_000, 7_200_000, 172_800_000];
  assert.deepEqual(lengths.map(span), [
    "0 ms", "7 ms", "999 ms", "1 s", "4.2 s", "9.9 s", "95 s", "119 s", "23 min", "120 min", "2 h", "2 d",
  ]);
  assert.equal(millis("0.035s"), 35);
});

test("distances count whole seconds", () => {
  const from = now();
  assert.deepEqual([-500, 90_500, -90_500].map((distance) => away(from + distance)), ["now", "in 91 s", "90 s ago"]);
});

test("a quartz rule keeps its dialect through an edit", () => {
  const include = [{ quartz: { expression: "0 0 9 ? * 2-6" } }];
  const edited = withRule({ include }, editable(include).replace("9", "10"));
  assert.deepEqual(edited.include, [{ quartz: { expression: "0 0 10 ? * 2-6" } }]);
  assert.deepEqual(withRule({ include }, "0 9 * * 1-5").include, [{ cron: { expression: "0 9 * * 1-5" } }]);
});
