import assert from "node:assert/strict";
import { test } from "node:test";

import { overCount } from "./backfills.js";
import { withResults } from "./changes.js";
import { byDay } from "./coverage.js";
import { scale } from "./durations.js";
import { lateness } from "./strip.js";
import { DAY, setZone } from "./zone.js";

const took = (seconds, state = "SUCCEEDED") => ({ state, begin_time: new Date(0).toISOString(), end_time: new Date(seconds * 1_000).toISOString() });

test("the axis of durations fits the runs, and a timeout that is near", () => {
  const runs = [took(3), took(3), took(9), took(0.1, "FAILED"), took(0.1, "FAILED")];
  assert.deepEqual(scale(runs, [3_600_000]), { usual: 3_000, step: 5_000, top: 10_000 });
  assert.equal(scale(runs, [20_000]).top, 20_000);
  assert.equal(scale([took(0, "FAILED")], []).usual, undefined);
});

test("only a run that should begin at its instant can be late", () => {
  const run = { scheduled_time: "2026-01-01T00:00:00Z", begin_time: "2026-01-01T00:01:00Z", attempt: 1 };
  assert.deepEqual(["TIMER", "BACKFILL", "REPEAT"].map((trigger) => lateness({ ...run, trigger })), [60_000, 0, 0]);
});

test("a period is shown on the day of its instant in the reader's zone", () => {
  const at = (day) => `1970-01-0${day + 1}T23:00:00Z`;
  const periods = [["SERVED", 0, 2], ["OWED", 2, 3], ["SERVED", 3, 4]].map(([state, from, to]) => ({ state, start_time: at(from), end_time: at(to) }));
  const owed = () => [...byDay(periods, 0)].filter(([, { state }]) => state === "OWED").map(([day]) => new Date(day * DAY).getUTCDate());
  setZone("UTC");
  assert.deepEqual([owed(), byDay(periods, 0).size], [[4], 4]);
  setZone("Asia/Tokyo");
  assert.deepEqual(owed(), [5]);
});

test("an edit is compared with the definition that it left, also across a deletion", () => {
  const changes = [["PauseSchedule"], ["UpdateSchedule", "c"], ["CreateSchedule"], ["DeleteSchedule", "b"], ["UpdateSchedule", "a"]];
  const results = withResults(changes.map(([method, former]) => ({ method, former })), "d").filter(({ one }) => one.method === "UpdateSchedule");
  assert.deepEqual(results.map(({ one, after, isLast }) => [one.former, after, isLast]), [["c", "d", true], ["a", "b", false]]);
});

test("the bar of a backfill leaves out the run that waits", () => {
  assert.equal(overCount({ instant_count: 1, created_count: 1 }), 0);
  assert.equal(overCount({ created_count: 4, present_count: 2, succeeded_count: 1, unsuccessful_count: 1, not_started_count: 1 }), 5);
});
