import assert from "node:assert/strict";
import { test } from "node:test";

import { withCards } from "./concerns.js";
import { untold } from "./paused.js";
import { inWords } from "./repairs.js";
import { urgentCount } from "./words.js";
import { setZone } from "./zone.js";

test("a deadline that the card of its cause tells gets no card", () => {
  const concerns = [{ cause: "FAILING", card: {} }, { cause: "AT_RISK", card: { redundant: true } }, { cause: "SLOW" }];
  assert.deepEqual(withCards(concerns).map(({ cause }) => cause), ["FAILING", "SLOW"]);
  assert.equal(urgentCount({ concerns, urgent_count: 3 }), 2);
});

test("the sentence of a repair has its own times in the reader's zone, and quotes as they are", () => {
  setZone("Asia/Tokyo");
  const time = "2020-01-01T00:00:00Z";
  assert.equal(inWords(`It waits until ${time}: not before ${time}`), `It waits until 1 Jan 2020, 09:00: not before ${time}`);
  assert.equal(inWords(`It has failed (no rates for ${time}).`), `It has failed (no rates for ${time}).`);
});

test("a pause is listed once, newest first, unless a card is about it", () => {
  const schedules = ["all", "all@1", "some@1", "forgotten", "failing"]
    .map((name, index) => ({ name, pause: { pause_time: new Date(index).toISOString() } }));
  const concerns = [{ cause: "LONG_PAUSE", schedules: ["forgotten"] }, { cause: "FAILING", schedules: ["failing"] }];
  assert.deepEqual(untold(schedules, { concerns }).map(({ name }) => name), ["failing", "some@1", "all"]);
});
