import assert from "node:assert/strict";
import { test } from "node:test";
import { BELFRY, exec, own } from "./surroundings.mjs";

const JUDGE = `${BELFRY}-conformance`;
const names = (await exec(JUDGE, ["--list"])).stdout.match(/^\w+/gm) ?? [];

// Most scenarios wait, so several judges play at once.
test("the executor keeps all rules of proto/executors.md", { concurrency: 4 }, async (t) => {
  // `--only` plays each scenario whose name contains the text.
  const shortest = names.filter((name) => !names.some((other) => other !== name && name.includes(other)));
  assert.ok(shortest.length > 0);
  await Promise.all(shortest.map((name) => t.test(name, async () => {
    const judged = exec(JUDGE, ["--only", name, process.execPath, own("build/examples/conformance.mjs")]);
    const { stdout, stderr } = await judged.catch((error: unknown) => error as Awaited<typeof judged>);
    assert.match(stdout + stderr, /rules broken in 0 of \d+ scenarios, 0 skipped\n$/);
  })));
});

test("the executor of the last release's examples still works", async () => {
  const program = own("build/tests/released/conformance.mjs");
  const { stdout } = await exec(JUDGE, ["--only", "second_attempt", "--only", "result_unknown", process.execPath, program]);
  assert.match(stdout, /rules broken in 0 of 2 scenarios, 0 skipped\n$/);
});
