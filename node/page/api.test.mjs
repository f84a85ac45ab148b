import assert from "node:assert/strict";
import { test } from "node:test";
import { change, readLatest } from "./api.js";

test("a resource that was read without a leader can be written back", async (context) => {
  const pool = { name: "pools/default", etag: "1" };
  context.mock.method(globalThis, "fetch", async (_, { body, headers }) => {
    if (!body && !headers["belfry-consistency"]) throw new Error("no leader");
    return new globalThis.Response(body ?? JSON.stringify(pool));
  });
  const read = await readLatest("v1/pools/default");
  assert.ok(read.is_stale);
  assert.deepEqual(await change("PUT", "v1/pools/default", read), pool);
});
