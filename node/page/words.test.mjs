import assert from "node:assert/strict";
import { test } from "node:test";

import { ruleFrom, ruleInLine } from "./timing.js";
import { away, exact, health, millis, now, span } from "./words.js";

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

test("a duration is written exactly, as the node reads it", () => {
  assert.deepEqual(["5400s", "90061.500s", "0s", "0.020s", "1h", "soon"].map(exact), ["1h30m", "1d1h1m1s500ms", "0s", "20ms", "1h", "soon"]);
});

test("a rule keeps its dialect and its other fields through an edit", () => {
  const edited = (rule, from, to) => JSON.parse(JSON.stringify(ruleFrom(ruleInLine(rule).replace(from, to), rule)));
  assert.deepEqual(edited({ quartz: { expression: "0 0 9 ? * 2-6" } }, "9", "10"), { quartz: { expression: "0 0 10 ? * 2-6" } });
  assert.deepEqual(edited({ cron: { expression: "0 0 30 2 *", allow_never: true } }, "30", "31"), { cron: { expression: "0 0 31 2 *", allow_never: true } });
  assert.deepEqual(edited({ interval: { every: "3600s", phase: "60s" } }, "1h", "1h 30min"), { interval: { every: "1h30m", phase: "60s" } });
});

test("health is that of the node", () => {
  const said = (schedule) => health(schedule).map(([tone, word]) => `${word} ${tone}`).join(", ");
  const words = { health: [{ text: "2 owed", tone: "BAD" }, { text: "Paused", tone: "HELD" }] };
  assert.equal(said({ status: { failing: true, words } }), "2 owed bad, Paused idle");
});
