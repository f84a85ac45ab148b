import assert from "node:assert/strict";
import { once } from "node:events";
import { type AddressInfo, connect, createServer } from "node:net";
import { test } from "node:test";
import { Client, Executor } from "belfry-sdk";
import { Cluster, QUIET, serve, until } from "./surroundings.mjs";

/** A load balancer that leads its first connection to one node, and all later ones to another. */
async function balancer(first: string, later: string): Promise<string> {
  let connections = 0;
  const server = createServer({ noDelay: true }, (near) => {
    const [host = "", port] = (connections++ === 0 ? first : later).split(":");
    const far = connect({ host, port: Number(port), noDelay: true });
    for (const socket of [near, far]) socket.unref().on("error", () => undefined);
    near.pipe(far).pipe(near);
  });
  await once(server.listen(0, "127.0.0.1").unref(), "listening");
  return `127.0.0.1:${(server.address() as AddressInfo).port}`;
}

// With a single address, a call would spend all its time at the silent node.
test("a call and an executor with one address leave a leader that hangs, and the run starts once", async (t) => {
  const cluster = await Cluster.start(3);
  const direct = new Client({ endpoints: cluster.endpoints, timeout: "60s" });
  await direct.ensure("once", { handler: "witness" });
  const leader = await until("a node leads", async () => Number((await direct.call("GetClusterStatus", {})).leaderId));
  const nodes = cluster.endpoints.split(",");
  const service = () => balancer(nodes[leader - 1] ?? "", nodes[leader % 3] ?? "");
  const started: string[] = [];
  const executor = new Executor({ endpoints: await service(), logger: QUIET });
  executor.handler("witness", ({ name }) => { started.push(name); });
  serve(t, executor);
  const client = new Client({ endpoints: await service(), timeout: "60s" });
  const before = await client.trigger("once");
  await until("the executor works", () => started.length > 0);

  // A busy machine may have had an election by now, and a silent follower is not left.
  const handOver = () => direct.call("TransferLeadership", { toNodeId: String(leader) }).catch(() => undefined);
  await until("that node still leads", async () => Number((await handOver())?.leaderId) === leader);
  cluster.signal(leader, "SIGSTOP");
  const after = await client.trigger("once");
  await until("the executor works again", () => started.length > 1);
  // The former leader still has the first try in its socket.
  cluster.signal(leader, "SIGCONT");
  await direct.wait(after.name);
  const rows = [];
  for await (const run of direct.runs("once")) rows.unshift(run.name);
  assert.deepEqual(started, [before.name, after.name]);
  assert.deepEqual(rows, started);
});
