// BELFRY_TEST_ROUNDS and BELFRY_TEST_SCHEDULES enlarge it.
import assert from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { Client } from "belfry-sdk";
import { Cluster, folder, start, until } from "./surroundings.mjs";

const ROUNDS = Number(process.env.BELFRY_TEST_ROUNDS ?? 1);
const SCHEDULES = Number(process.env.BELFRY_TEST_SCHEDULES ?? 20);

test("through lost leaders and SIGTERM no run starts twice, and none is UNKNOWN", async (t) => {
  const cluster = await Cluster.start(3, { hasKey: true });
  const [token, witness] = [await cluster.token("service", "--edit", "default", "--execute", "default"), join(folder, "witness")];
  writeFileSync(witness, "");
  const lines = () => readFileSync(witness, "utf8").split("\n").map((line) => line.split(" "));
  const runsThat = (verb: string) => lines().filter(([first]) => first === verb).map(([, run]) => run);
  const worksOn = async () => {
    const before = runsThat("ended").length;
    await until("further runs have ended", () => runsThat("ended").length >= before + SCHEDULES);
  };
  const deploy = () => start("tests/witness.mjs", { BELFRY_ENDPOINT: cluster.endpoints, BELFRY_TOKEN: token, WITNESS: witness });
  const client = new Client({ endpoints: cluster.endpoints, token, timeout: "60s" });
  const names = Array.from({ length: SCHEDULES }, (_, number) => `load-${number}`);
  const executors = [deploy(), deploy()];
  await Promise.all(names.map((name) => client.ensure(name, { every: "1s", timing: { spread: "1s" }, handler: "witness" })));

  for (let round = 0; round < ROUNDS; round++) {
    await worksOn();
    // The executor that is stopped must have runs, and has to report them to a leader that is yet to be elected.
    const leader = Number((await client.call("GetClusterStatus", {})).leaderId);
    const stopped = await until("an executor has just begun a run", () => {
      const [verb, , pid] = lines().at(-2) ?? [];
      return verb === "began" ? executors.find(({ child }) => child.pid === Number(pid)) : undefined;
    });
    stopped.child.kill("SIGTERM");
    await cluster.kill(leader);
    executors.splice(executors.indexOf(stopped), 1, deploy());
    await client.trigger("load-0", { extra: true });
    assert.equal(await stopped.exit, 0);
    cluster.startNode(leader);
    await worksOn();
    // A process that is still starting has no handler for SIGTERM.
    for (const { child } of executors) await until("it works", () => lines().some((line) => Number(line[2]) === child.pid));
  }
  for (const { child } of executors) child.kill("SIGTERM");
  assert.deepEqual(await Promise.all(executors.map(({ exit }) => exit)), [0, 0]);

  const succeeded = [];
  for await (const run of client.runs("-", { pageSize: 1000 })) {
    assert.ok(["SUCCEEDED", "DUE", "MERGED"].includes(run.state), `${run.name} is ${run.state}: ${run.message}`);
    if (run.state === "SUCCEEDED") succeeded.push(run.name);
  }
  assert.deepEqual(runsThat("began").sort(), succeeded.sort());
  assert.deepEqual(runsThat("ended").sort(), succeeded);
  t.diagnostic(`${succeeded.length} runs`);
});
