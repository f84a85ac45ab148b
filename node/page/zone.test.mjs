import assert from "node:assert/strict";
import { test } from "node:test";

import { now } from "./words.js";
import { alsoIn, brief, clock, day, fromWall, lastNight, moment, retimed, setZone, zoneName } from "./zone.js";

test("all times are in the chosen zone", () => {
  setZone("Europe/Berlin");
  // The clocks of Berlin jump from 2 to 3 on that night.
  assert.deepEqual(["2027-03-28T00:59:59Z", "2027-03-28T01:00:00Z"].map(clock), ["01:59:59", "03:00:00"]);
  assert.equal(day("2026-12-31T23:30:00Z"), "Fri 2027-01-01");
  assert.deepEqual(["Europe/Paris", undefined, "Mars/Olympus"].map((zone) => alsoIn("2026-12-31T23:30:00Z", zone)), ["", "23:30:00 in UTC", ""]);
});

test("an unknown zone stands for that of the browser", () => {
  setZone("Mars/Olympus");
  assert.equal(zoneName(), Intl.DateTimeFormat().resolvedOptions().timeZone);
});

test("a time has its date unless it is today", () => {
  setZone("UTC");
  assert.deepEqual(["2020-01-06T03:00:00Z", "2020-01-06T03:00:07Z"].map(brief), ["Mon 2020-01-06 03:00", "Mon 2020-01-06 03:00:07"]);
  assert.match(moment(now()), /^\d\d:\d\d:\d\d$/);
});

test("a typed time is read in the chosen zone, also when the clocks change", () => {
  setZone("Europe/Berlin");
  const read = (text) => new Date(fromWall(text)).toISOString().slice(0, 16);
  assert.deepEqual(["2027-01-01T00:30", "2027-03-28T02:30", "2027-03-28T03:00", "2027-10-31T02:30", "2027-10-31T03:00"].map(read),
    ["2026-12-31T23:30", "2027-03-28T01:30", "2027-03-28T01:00", "2027-10-31T00:30", "2027-10-31T02:00"]);
  assert.ok(Number.isNaN(fromWall("tomorrow")));
});

test("last night is that of the reader", () => {
  setZone("Europe/Berlin");
  for (const at of ["2027-03-27T23:30:00Z", "2027-03-28T21:59:00Z"]) {
    assert.deepEqual(lastNight(Date.parse(at)), ["2027-03-27T17:00:00Z", "2027-03-28T06:00:00Z"].map(Date.parse));
  }
});

test("a sentence changes only in the instants that the node names", () => {
  setZone("Asia/Tokyo");
  assert.equal(retimed("the run of 2020-01-06T03:00:00Z is FAILED (no file 2020-01-05T00:00:00Z)", [undefined, "2020-01-06T03:00:00.000Z"]),
    "the run of Mon 2020-01-06 12:00:00 is FAILED (no file 2020-01-05T00:00:00Z)");
});
