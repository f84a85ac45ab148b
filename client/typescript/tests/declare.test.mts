// An executor that declares its schedules, through rollouts and roll-backs.
import assert from "node:assert/strict";
import { createRequire } from "node:module";
import { test } from "node:test";
import { Client, Executor, type ExecutorOptions, FakeClient, InvalidArgument, reminder, schedule } from "belfry-sdk";
import type { NamedSchedule } from "belfry-sdk";
import { z } from "zod";
import { type Reply, scriptedLeader } from "./leader.mjs";
import { Cluster, QUIET, serve, until } from "./surroundings.mjs";

const cluster = await Cluster.start(1, { settings: '[dispatch]\nroll_back_after = "2s"\n' });
const { endpoints } = cluster;
const FAR = new Date("2099-01-01T09:00Z");
const WELCOME = { keepAliveMs: 60_000 };

const far = (name: string, labels = {}) => schedule(name, { at: FAR, handler: name, labels });

/** A process of the service `billing`. Each of its handlers prints the name of the release. */
function release(name: string, schedules: NamedSchedule[], options: ExecutorOptions, remove: string[] = []) {
  const log: string[] = [];
  const logger = { ...QUIET, info: (text: string) => log.push(`info ${text}`), warn: (text: string) => log.push(`warn ${text}`) };
  const executor = new Executor({ endpoints, logger, ...options });
  for (const one of schedules) executor.handler(one.name, (run) => { run.write(name); });
  executor.declare("billing", schedules, { remove });
  return { executor, log, connected: () => until(`${name} is connected`, () => executor.isConnected()) };
}

function inspector(namespace: string) {
  const client = new Client({ endpoints, namespace, timeout: "1m" });
  return {
    client,
    owner: () => client.call("GetOwner", { name: `namespaces/${namespace}/owners/billing` }),
    outputOf: async (name: string) => (await client.trigger(name).wait({ timeout: "1m" })).output,
  };
}

test("a service starts while the cluster is down, and then declares and serves its own namespace", async (t) => {
  await cluster.kill(1);
  const { executor, log, connected } = release("first", [far("pay")], {});
  serve(t, executor);
  await until("it has found no node", () => log.some((line) => line.startsWith("warn the executor has no leader")));
  cluster.startNode(1);
  await connected();
  const { client, outputOf } = inspector("default");
  assert.equal(await outputOf("pay"), "first");
  assert.match(log.join("\n"), /^info .*billing/m);
  const { executors } = await client.call("ListExecutors", {});
  assert.deepEqual(executors.map(({ namespaces }) => namespaces), [["default"]]);
});

test("a refusal after a start without a cluster is only logged", async (t) => {
  await cluster.kill(1);
  const log: string[] = [];
  const note = (text: string) => log.push(text);
  const wrong = schedule("export", { cron: "61 * * * *", handler: "export" });
  const { executor } = release("wrong", [wrong], { namespaces: ["late"], logger: { ...QUIET, warn: note, error: note } });
  t.after(() => executor.stop());
  const running = executor.run({ signals: false }).catch((error: unknown) => note(`run has thrown ${String(error)}`));
  await until("it has found no node", () => log.length > 0);
  cluster.startNode(1);
  await until("it is refused", () => log.some((line) => line.includes("export")));
  await executor.stop();
  await running;
  assert.match(log.at(-1) ?? "", /^the executor is refused/);
  assert.match(log.join(), /its jobs do not run.*`belfry dev`/);
});

test("an old process that restarts changes nothing, and a roll-back needs no command", async (t) => {
  const options = { namespaces: ["rollout"] };
  const { owner, outputOf } = inspector("rollout");
  const inForce = async () => {
    const { version, versions, schedules } = await owner();
    return [version, versions.length, schedules.filter(({ retireTime }) => !retireTime).map(({ scheduleId }) => scheduleId)];
  };
  const old = release("old", [far("pay", { team: "money", tier: "1" }), far("dunning")], options);
  serve(t, old.executor);
  await old.connected();
  assert.deepEqual(await inForce(), [1, 1, ["dunning", "pay"]]);

  const bad = release("bad", [far("pay"), far("score")], options, ["dunning"]);
  serve(t, bad.executor);
  await bad.connected();
  assert.deepEqual(await inForce(), [2, 2, ["pay", "score"]]);

  // The order of schedules and of labels does not make another set.
  await old.executor.stop();
  const restarted = release("restarted", [far("dunning"), far("pay", { tier: "1", team: "money" })], options);
  serve(t, restarted.executor);
  await restarted.connected();
  assert.deepEqual(await inForce(), [2, 2, ["pay", "score"]]);

  await bad.executor.stop();
  await until("the old set is back", async () => (await owner()).version === 1);
  assert.deepEqual(await inForce(), [1, 2, ["dunning", "pay"]]);
  assert.equal(await outputOf("dunning"), "restarted");
});

test("a refused set ends the executor with the node's message, and `remove` confirms a removal", async (t) => {
  const options = { namespaces: ["refused"] };
  const { client, outputOf } = inspector("refused");
  const wrong = release("wrong", [far("pay"), schedule("export", { cron: "61 * * * *", handler: "export" })], options);
  await assert.rejects(wrong.executor.run({ signals: false }), { name: "InvalidArgument", message: /export.*61/ });
  assert.equal(await client.findSchedule("pay"), undefined);

  const first = release("first", [far("pay")], options);
  serve(t, first.executor);
  await first.connected();
  await first.executor.stop();
  const replacing = (remove: string[]) => {
    const executor = new Executor({ endpoints, logger: QUIET, ...options });
    const handler = executor.handler("pay", (run) => { run.write("second"); });
    executor.declare("billing", [schedule("payments", { at: FAR, handler })], { remove });
    return executor;
  };
  await assert.rejects(replacing([]).run({ signals: false }), { name: "InvalidArgument", message: /formerly/ });
  const second = replacing(["pay"]);
  serve(t, second);
  await until("it is connected", () => second.isConnected());
  assert.equal(await outputOf("payments"), "second");
});

test("a reminder names the one owner that its process declares in its namespace", async (t) => {
  const ownersOf = async (key: string, client: Client) => {
    const stored = [await client.remind(key, FAR, "pay"), ...await client.ensureAll([reminder(`${key}-batch`, FAR, "pay")])];
    return stored.map((one) => (one instanceof Error ? one : one.labels["belfry/owner"]));
  };
  const { client } = inspector("caller");
  assert.deepEqual(await ownersOf("before", client), [undefined, undefined]);

  // The program loads its variables after `declare`.
  const { executor, connected } = release("first", [far("pay")], {});
  process.env.BELFRY_NAMESPACE = "caller";
  t.after(() => { delete process.env.BELFRY_NAMESPACE; });
  assert.deepEqual(await ownersOf("declared", client), ["billing", "billing"]);
  serve(t, executor);
  await connected();
  delete process.env.BELFRY_NAMESPACE;
  assert.deepEqual(await ownersOf("elsewhere", inspector("elsewhere").client), [undefined, undefined]);

  // A second copy of the package, as in a route of Next.js.
  const load = createRequire(import.meta.url);
  for (const file of Object.keys(load.cache)) if (!file.includes("node_modules")) Reflect.deleteProperty(load.cache, file);
  const copy = load("belfry-sdk") as { Client: typeof Client };
  assert.notEqual(copy.Client, Client);
  assert.deepEqual(await ownersOf("route", new copy.Client({ endpoints, namespace: "caller" })), ["billing", "billing"]);

  new Executor({ namespaces: ["caller"] }).declare("shop", [far("digest")]);
  assert.deepEqual(await ownersOf("several", client), [undefined, undefined]);
});

test("each Hello has the same set, and a sentence is logged once in a row (SET-1)", async (t) => {
  const answer = (notes: string[], warnings: string[]): Reply[] => [{ welcome: { ...WELCOME, declared: { notes, warnings } } }];
  const streams = [
    [], answer(["a"], ["b"]), answer(["a", "c"], ["b"]), [{ welcome: WELCOME }], answer(["c"], []), answer([], ["b"]),
  ];
  const leader = await scriptedLeader(t, streams);
  const labels = { team: "money" };
  const { executor, log } = release("first", [far("pay", labels)], { endpoints: leader.endpoints });
  labels.team = "changed later";
  serve(t, executor);
  await until("all streams have ended", () => leader.hellos.length > streams.length && log.at(-2) === "warn b");
  const hellos = leader.hellos.slice(0, streams.length);
  assert.deepEqual(hellos.map(({ hasDeclared }) => hasDeclared), [false, false, true, true, true, true]);
  const sets = new Set(hellos.map(({ declaration }) => Buffer.from(declaration).toString()));
  assert.equal(sets.size, 1);
  assert.match([...sets].join(), /namespaces\/default\/owners\/billing.*money/s);
  assert.deepEqual(log.filter((line) => /^\w+ \w$/.test(line)), ["info a", "warn b", "info c", "warn b"]);
});

test("a cluster that ignores the set ends the executor (SET-2)", async (t) => {
  const leader = await scriptedLeader(t, [[{ welcome: WELCOME }]]);
  const { executor, log } = release("first", [far("pay")], { endpoints: leader.endpoints });
  await assert.rejects(executor.run({ signals: false }), /the cluster is too old to take schedules from an executor/);
  assert.deepEqual([leader.hellos.length, log], [1, []]);
});

test("among several namespaces, the set belongs to that of BELFRY_NAMESPACE", async (t) => {
  const namespaces = ["east", "west"];
  assert.throws(() => release("first", [far("pay")], { namespaces }), /set BELFRY_NAMESPACE/);
  process.env.BELFRY_NAMESPACE = "west";
  t.after(() => { delete process.env.BELFRY_NAMESPACE; });
  const { executor, connected } = release("first", [far("pay")], { namespaces });
  serve(t, executor);
  await connected();
  assert.equal(await inspector("west").outputOf("pay"), "first");
  const { client, outputOf } = inspector("east");
  assert.equal(await client.findSchedule("pay"), undefined);
  await client.ensure("by-hand", { handler: "pay" });
  assert.equal(await outputOf("by-hand"), "first");
});

test("a mistake that needs no cluster throws at once, and an unreadable payload is logged", async (t) => {
  const warnings: string[] = [];
  const executor = new Executor({ endpoints, namespaces: ["local"], logger: { ...QUIET, warn: (text) => warnings.push(text) } });
  const mistakes: [Parameters<Executor["declare"]>, RegExp][] = [
    [["", [far("pay")]], /^owner: is empty/],
    [["billing", []], /^schedules: is empty/],
    [["billing", [far("pay"), far("pay")]], /^pay: is in the set twice/],
    [["billing", [far("pay")], { version: 1 } as object], /^version: unknown option/],
    [["billing", [schedule("pay", { cron: undefined, handler: "pay" })]], /^pay: its `cron`/],
    [["billing", [schedule("pay", { handler: "pay" })]], /^pay: .*needs a rule/],
    [["billing", [schedule("pay", { at: FAR })]], /^pay: .*target: is required/],
    [["billing", [schedule("pay", { at: FAR, handler: "pay", attemptTimeout: "5 minutes" })]], /^pay: .*must be a duration/],
    [["billing", [reminder("order-7", FAR, "pay")]], /^order-7: a reminder has no owner/],
  ];
  for (const [given, message] of mistakes) {
    assert.throws(() => { executor.declare(...given); }, { name: "InvalidArgument", message });
  }

  const handler = executor.handler("pay", { input: z.date() }, () => undefined);
  executor.declare("billing", [schedule("pay", { at: FAR, handler, payload: FAR })]);
  assert.throws(() => { executor.declare("other", [far("pay")]); }, /declares one set/);
  serve(t, executor);
  assert.match(await until("it warns", () => warnings[0]), /^pay: the handler "pay" cannot read this payload/);

  const started = new Executor({ endpoints, logger: QUIET });
  started.handler("idle", () => undefined);
  serve(t, started);
  assert.throws(() => { started.declare("billing", [far("pay")]); }, /comes too late/);
});

test("a FakeClient shows the schedules of an executor", async () => {
  const client = new FakeClient();
  const invoice = schedule("invoice", { cron: "0 9 * * 1-5", handler: "invoice", payload: { customer: 7 } });
  await client.declareFor(release("first", [invoice, far("dunning")], {}).executor);
  assert.equal((await client.findSchedule("invoice"))?.timing?.include[0]?.cron?.expression, "0 9 * * 1-5");
  assert.deepEqual(await client.payloadOf("invoice"), { customer: 7 });
  await client.declareFor(release("second", [invoice], {}).executor);
  assert.equal(await client.findSchedule("dunning"), undefined);
  await assert.rejects(client.declareFor(new Executor()), InvalidArgument);
});
