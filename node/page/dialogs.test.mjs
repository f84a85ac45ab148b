import assert from "node:assert/strict";
import { test } from "node:test";
import { deferred } from "./dialogs.js";

test("the caller of a deferred dialog learns that it did not open", async () => {
  const open = deferred(async () => () => Promise.reject(new Error("no answer")));
  await assert.rejects(open, /no answer/);
});
