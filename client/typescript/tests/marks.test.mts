import assert from "node:assert/strict";
import { cpSync, rmSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { Client, Executor, InvalidArgument } from "belfry-sdk";
import { type Reply, scriptedLeader } from "./leader.mjs";
import { Cluster, QUIET, serve, until } from "./surroundings.mjs";

test("each Hello has the last mark, but not that of a replaced cluster", async (t) => {
  const welcome = (restoredUnixMs: number) => ({ originClusterId: "first", restoredUnixMs, keepAliveMs: 60_000 });
  // The replies of each stream, which then ends.
  const streams: Reply[][] = [
    [{ welcome: welcome(2), mark: "of the welcome" }],
    [{ welcome: welcome(2), mark: "earlier" }, { keepAlive: {}, mark: "later" }, { keepAlive: {} }],
    [{ welcome: welcome(1), mark: "replaced" }, { keepAlive: {}, mark: "replaced" }],
    // A leader of a lower feature level has passed over the mark.
    [{ welcome: welcome(2) }],
    // A later release may add kinds of messages.
    [{ welcome: welcome(2) }, { mark: "of an unknown message" }],
  ];
  const { endpoints, hellos } = await scriptedLeader(t, streams);
  const executor = new Executor({ endpoints, logger: QUIET });
  executor.handler("idle", () => undefined);
  serve(t, executor);
  await until("all streams have ended", () => hellos.length > streams.length);
  const expected = ["", "of the welcome", "later", "later", "", "of an unknown message"];
  assert.deepEqual(hellos.slice(0, expected.length).map(({ mark }) => Buffer.from(mark).toString()), expected);
});

test("a node that is set back notices it, and only a repair with `restored` runs that work again", async (t) => {
  const cluster = await Cluster.start(1);
  const client = new Client({ endpoints: cluster.endpoints, timeout: "60s" });
  await until("the cluster writes marks", async () => (await client.call("GetClusterStatus", {})).featureLevel >= 9);
  const fromTime = new Date();
  await client.ensure("payout", { handler: "payout", every: "1s", owes: "each" });
  const [data, copy] = [join(cluster.folder, "1"), join(cluster.folder, "copy")];
  await cluster.kill(1);
  cpSync(data, copy, { recursive: true });
  const copiedAt = Date.now();
  cluster.startNode(1);

  const started: number[] = [];
  const executor = new Executor({ endpoints: cluster.endpoints, logger: QUIET });
  executor.handler("payout", ({ nominalTime }) => { started.push(nominalTime.getTime()); });
  serve(t, executor);
  const lost = await until("work is done that the copy lacks", () => started.find((at) => at > copiedAt));
  const starts = () => started.filter((at) => at === lost).length;
  await cluster.kill(1);
  rmSync(data, { recursive: true });
  cpSync(copy, data, { recursive: true });
  const setBackAt = Date.now();
  cluster.startNode(1);

  const causes = async () => (await client.call("GetClusterStatus", {})).concerns.map(({ cause }) => cause);
  await until("the node has noticed", async () => (await causes()).includes("WENT_BACK"));
  await until("new work is done", () => started.some((at) => at > setBackAt));
  const repair = { schedules: ["payout"], toTime: new Date(setBackAt), reason: "the bank has no booking" };
  await (await client.repair({ ...repair, fromTime })).wait({ timeout: "60s" });
  assert.equal(starts(), 1);
  await assert.rejects(client.repair({ ...repair, restored: true }), InvalidArgument);
  await client.repair({ ...repair, fromTime, restored: true });
  await until("the work is done again", () => starts() === 2);
});
