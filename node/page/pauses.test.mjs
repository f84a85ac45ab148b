import assert from "node:assert/strict";
import { test } from "node:test";
import { upstreamFirst } from "./pauses.js";

test("schedules are resumed after those that they name", () => {
  const of = (id, ...named) => ({ name: `namespaces/n/schedules/${id}`, after: named.map((schedule) => ({ schedule })) });
  const rounds = upstreamFirst([of("close", "daily", "hourly"), of("daily", "hourly"), of("hourly"), of("mail", "absent")]);
  assert.deepEqual(rounds.map((round) => round.map(({ name }) => name.split("/")[3])), [["hourly", "mail"], ["daily"], ["close"]]);
});
