import assert from "node:assert/strict";
import { test } from "node:test";

import { now } from "./words.js";
import { alsoIn, brief, clock, day, fromWall, inZone, lastNight, moment, otherZoneOf, retimed, roundedEnd, setZone, when, zoneName } from "./zone.js";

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

test("the node's times move to the reader's zone, and those of a quoted message stay", () => {
  setZone("Asia/Tokyo");
  const quoted = "a/b FAILED: no file for 2020-01-06T03:00:00Z (Mon 2020-01-06 03:00:00 UTC)";
  assert.equal(retimed(quoted), quoted);
  assert.equal(retimed(`a/c was due at Mon 2020-01-06 03:00:00 UTC: ${quoted}`), `a/c was due at Mon 2020-01-06 12:00: ${quoted}`);
  assert.equal(inZone("Starts 1 run: b (2020-01-06T03:00:00Z)."), "Starts 1 run: b (Mon 2020-01-06 12:00).");
  assert.equal(inZone("on 2020-13-06T03:00:00Z"), "on 2020-13-06T03:00:00Z");
});

test("a date in words has its year unless that is this one", () => {
  setZone("Asia/Tokyo");
  assert.equal(when("2020-11-30T18:00:00Z"), "1 Dec 2020, 03:00");
  assert.equal(when("2020-11-30T09:00:05Z"), "30 Nov 2020, 18:00:05");
});

test("a cron rule of another zone names it, and an interval does not", () => {
  const zoneOf = (rule) => otherZoneOf({ timing: { time_zone: "Pacific/Marquesas", include: [rule] } });
  assert.equal(zoneOf({ cron: { expression: "0 * * * 1" } }), "Pacific/Marquesas");
  assert.equal(zoneOf({ interval: { every: "60s" } }), undefined);
});

test("rounding makes no expected end late", () => {
  const at = (time) => `2027-01-31T${time}Z`;
  assert.equal(roundedEnd(at("05:30:10"), at("06:00:30")), Date.parse(at("05:31:00")));
  assert.equal(roundedEnd(at("06:00:10"), at("06:00:30")), Date.parse(at("06:00:30")));
  assert.equal(roundedEnd(at("06:00:40"), at("06:00:30")), Date.parse(at("06:01:00")));
});
