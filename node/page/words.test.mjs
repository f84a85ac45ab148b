import assert from "node:assert/strict";
import { test } from "node:test";

import { editable, withRule } from "./timing.js";
import { away, brief, clock, day, millis, now, showZone, span } from "./words.js";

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

test("a page shows the clocks of one zone", () => {
  // The clocks of Berlin jump from 2 to 3 on that night.
  const night = ["2027-03-28T00:59:59Z", "2027-03-28T01:00:00Z"];
  assert.deepEqual(night.map((at) => clock(at, "Europe/Berlin")), ["01:59:59", "03:00:00"]);
  assert.equal(day("2026-12-31T23:30:00Z", "Europe/Berlin"), "Fri 2027-01-01");
  assert.equal(clock("2026-12-31T00:00:00Z", "UTC"), "00:00:00");
});

test("a button names the day of an instant unless it is today", () => {
  showZone(() => "UTC");
  assert.deepEqual(["2020-01-06T03:00:00Z", "2020-01-06T03:00:07Z"].map(brief), ["Mon 2020-01-06 03:00", "Mon 2020-01-06 03:00:07"]);
  assert.match(brief(new Date(now()).toISOString()), /\d\d:\d\d$/);
});

test("a quartz rule keeps its dialect through an edit", () => {
  const include = [{ quartz: { expression: "0 0 9 ? * 2-6" } }];
  const edited = withRule({ include }, editable(include).replace("9", "10"));
  assert.deepEqual(edited.include, [{ quartz: { expression: "0 0 10 ? * 2-6" } }]);
  assert.deepEqual(withRule({ include }, "0 9 * * 1-5").include, [{ cron: { expression: "0 9 * * 1-5" } }]);
});
