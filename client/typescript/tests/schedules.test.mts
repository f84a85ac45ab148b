// The calls of a service over several deploys, and its remedies.
import assert from "node:assert/strict";
import { test } from "node:test";
import { Client, Executor, FakeClient, InvalidArgument, reminder, ResultUnknown, schedule } from "belfry-sdk";
import { z } from "zod";
import { Cluster, QUIET, serve, until } from "./surroundings.mjs";

const { endpoints } = await Cluster.start(1);
const FAR = new Date("2099-01-01T09:00Z");

function service(namespace: string) {
  const warnings: string[] = [];
  const client = new Client({ endpoints, namespace, timeout: "1m", logger: { warn: (line) => warnings.push(line) } });
  return { client, warnings, executor: new Executor({ endpoints, namespaces: [namespace], slots: 4, logger: QUIET }) };
}

test("an empty setting ends no live timing, and empty items are logged", async () => {
  const { client, warnings } = service("empty");
  for (const empty of [{ timing: { include: [] } }, { after: undefined }]) {
    await client.ensure("bill", { handler: "h", ...empty });
    await client.ensure("bill", { handler: "h", at: FAR });
    await assert.rejects(client.ensure("bill", { handler: "h", ...empty }), /would end the timing of bill/);
    assert.ok((await client.ensure("bill", { handler: "h", ...empty, byHand: true })).status?.byHand);
  }
  await client.ensure("tenants", { handler: "h", each: { items: [] } });
  assert.match(warnings.join(), /^tenants: `each` is empty/);
});

test("a payload that its handler cannot read is logged at once", async () => {
  const { client, executor, warnings } = service("payloads");
  const fitting = executor.handler("fitting", { input: z.object({ due: z.coerce.date() }) }, () => undefined);
  const strict = executor.handler("strict", { input: z.object({ due: z.date() }) }, () => undefined);
  await client.remind("good", FAR, fitting, { due: FAR });
  await client.remind("bad", FAR, strict, { due: FAR });
  assert.match(warnings.join(), /^bad: the handler "strict" cannot read .* payload\.due: /);
});

test("a corrected reminder runs only with again, and once", async (t) => {
  const { client, executor, warnings } = service("again");
  const sent: string[] = [];
  const mail = executor.handler("mail", { input: z.string() }, (_, address) => {
    sent.push(address);
    if (address === "wrong") throw new Error("no such address");
  });
  serve(t, executor);
  const at = new Date(Date.now() - 5000);
  await client.remind("order-7", at, mail, "wrong");
  await until("it has failed", async () => (await client.findSchedule("order-7"))?.status?.unsuccessfulCount);
  await client.remind("order-7", at, mail, "right");
  assert.match(warnings.join(), /^order-7: this call runs nothing/);
  for (let calls = 0; calls < 2; calls++) {
    await client.remind("order-7", at, mail, "right", { again: true });
    await until("it is sent and gone", async () => !(await client.findSchedule("order-7")));
  }
  assert.deepEqual(sent, ["wrong", "right"]);
});

test("a moved reminder cancels the run that waits for a deploy, and the one that waits for a retry", async (t) => {
  const { client, executor } = service("moved");
  const sent: string[] = [];
  const mail = executor.handler("mail", { input: z.string() }, (_, day) => {
    sent.push(day);
    if (day === "Wednesday") throw new Error("the mailer is down");
  });
  const start = Date.now() - 60_000;
  const settings = { retries: 1, retryBackoff: "1h", retryMaxBackoff: "1h" } as const;
  const move = (seconds: number, day: string) => client.remind("visit-7", new Date(start + 1000 * seconds), mail, day, settings);
  const waiting = (attempt: number) => until(`a run waits after ${attempt} attempts`, async () => {
    for await (const run of client.runs("visit-7", { states: ["DUE"] })) if (run.attempt === attempt) return run.name;
    return undefined;
  });
  await move(0, "Tuesday");
  const first = await waiting(0);
  await move(1, "Wednesday");
  assert.equal((await client.findRun(first))?.state, "CANCELLED");
  serve(t, executor);
  const second = await waiting(1);
  await move(2, "Friday");
  assert.equal((await client.findRun(second))?.state, "CANCELLED");
  await until("it is sent and gone", async () => !(await client.findSchedule("visit-7")));
  assert.deepEqual(sent, ["Wednesday", "Friday"]);
});

test("resume with a reason leaves an operator's pause", async () => {
  const { client } = service("pauses");
  await client.ensure("bill", { at: FAR, handler: "h" });
  await client.pause("bill", "an incident");
  await client.pause("bill", "a migration");
  await assert.rejects(client.resume("bill", ""), InvalidArgument);
  assert.equal((await client.resume("bill", "a migration")).pause?.reason, "an incident");
});

test("declare renames, resets and retires, and ignores an old version", async () => {
  const { client, warnings } = service("declared");
  const first = [schedule("pay", { at: FAR, handler: "pay", retries: 3 }), schedule("export", { byHand: true, handler: "h" })];
  await client.declare("billing", first, { version: 1 });
  const { uid } = await client.pause("pay", "an incident");
  const second = [
    schedule("payments", { at: FAR, handler: "pay", formerly: "pay" }),
    schedule("tenants", { at: FAR, handler: "tenant", each: { items: [] } }),
  ];
  const plan = await client.declare("billing", second, { version: 2, dryRun: true });
  assert.deepEqual(plan.schedules.map(({ action }) => action), ["RENAMED", "CREATED", "RETIRED"]);
  assert.equal(await client.findSchedule("payments"), undefined);
  assert.ok((await client.declare("billing", second, { version: 2 })).applied);
  warnings.length = 0;
  const old = await client.declare("billing", first.slice(1), { version: 1 });
  assert.deepEqual([old.applied, old.version, warnings.length], [false, 2, 1]);
  const stored = await client.findSchedule("payments");
  assert.deepEqual([stored?.uid, stored?.state], [uid, "PAUSED"]);
  assert.notEqual(stored?.policies?.retry?.maxAttempts, 4);
  await assert.rejects(client.declare("billing", [], { version: 3 }), /remove/);
  assert.ok((await client.declare("billing", [], { version: 3, remove: ["payments", "tenants"] })).applied);
});

test("declare refuses unset values, and then stores nothing", async () => {
  const { client } = service("unset");
  const good = schedule("good", { cron: "@daily", handler: "h" });
  for (const unset of [{}, { cron: undefined, after: [{ schedule: "good" }] }, { at: FAR, each: { items: undefined } }]) {
    const bad = schedule("bad", { handler: "h", ...unset });
    await assert.rejects(client.declare("billing", [good, bad], { version: 1 }), InvalidArgument);
  }
  await assert.rejects(client.declare("billing", [good], { version: Number(undefined) }), /version: is NaN/);
  assert.equal(await client.findSchedule("good"), undefined);
});

test("wait by name covers all items of a trigger", async (t) => {
  const { client, executor } = service("items");
  const handler = executor.handler("post", ({ item }) => {
    if (item === "c") throw new Error("closed");
  });
  serve(t, executor);
  await client.ensure("post", { handler, each: { items: ["d", "c", "a-b", "a"] } });
  const { name } = await client.trigger("post");
  const shown = await client.wait(name);
  assert.deepEqual([shown.item, shown.state], ["c", "FAILED"]);
  assert.equal((await client.wait(name, { allItems: false })).item, "a");
  assert.equal((await client.wait(name.replace("@a/", "@a-b/"))).item, "a-b");
});

test("UNKNOWN work is repeated only once it is resolved, and an owed period can be dismissed", async (t) => {
  const { client, executor } = service("remedies");
  let starts = 0;
  const handler = executor.handler("pay", () => {
    if (++starts <= 2) throw new ResultUnknown("no answer");
  });
  serve(t, executor);
  const unknownRun = async (name: string) => {
    await client.ensure(name, { at: new Date(Date.now() - 5000), allowPast: true, handler });
    return until("a run is UNKNOWN", async () => {
      for await (const run of client.runs(name, { states: ["UNKNOWN"] })) return run.name;
      return undefined;
    });
  };
  const rent = await unknownRun("rent");
  await client.resolve(await unknownRun("fee"), "FAILED", "the bank refused it");
  assert.equal(await client.dismiss("fee", "waived"), 1);
  await assert.rejects(client.repeat(rent, "try again"), { reason: "RUN_UNKNOWN" });
  await client.resolve(rent, "DID_NOT_RUN", "the bank has no record");
  const repeated = await client.repeat(rent, "try again").wait();
  await assert.rejects(client.repeat(repeated.name, "once more"), { reason: "NOT_OWED" });
  assert.equal(starts, 3);
  await client.repeat(repeated.name, "once more", { force: true }).wait();
  assert.equal(starts, 4);
});

test("batches answer each request in its place, and store upstream schedules first", async () => {
  const { client } = service("batches");
  const results = await client.ensureAll([
    schedule("load", { after: [{ schedule: "extract" }], handler: "h" }),
    schedule("extract", { cron: "@yearly", handler: "h" }),
    schedule("for-the-node", { cron: "61 * * * *", handler: "h" }),
    schedule("for-the-client", { priority: -1, handler: "h" }),
    reminder("order-7", FAR, "first"),
    reminder("order-7", FAR, "second"),
  ]);
  const shown = results.map((result) => (result instanceof Error ? result.fields.length : result.name.split("/").at(-1)));
  assert.deepEqual(shown, ["load", "extract", 1, 1, "order-7", "order-7"]);
  assert.equal((await client.findSchedule("order-7"))?.target?.handler?.handler, "second");
  const errors = await client.forgetAll([...Array.from({ length: 1001 }, (_, number) => `order-${number}`), "extract"]);
  assert.equal(errors.findIndex(Boolean), 1001);
  assert.equal(await client.findSchedule("order-7"), undefined);
  await assert.rejects(client.forgetAll("load"), InvalidArgument);
});

for (const client of [service("twins").client, new FakeClient()]) {
  test(`a ${client.constructor.name} stores schedules, pauses and triggers`, async () => {
    await client.ensure("bill", { at: FAR, handler: "h", retries: 2, startDeadline: "1m" });
    for (const reason of ["first", "second"]) await client.pause("bill", reason);
    const { state, policies } = await client.ensure("bill", { at: FAR, handler: "h", reset: "policies.startDeadline" });
    assert.deepEqual([state, policies?.retry?.maxAttempts, policies?.startDeadline], ["PAUSED", 3, undefined]);
    assert.equal((await client.resume("bill", "first")).pause?.reason, "second");
    assert.equal((await client.resume("bill")).state, "ACTIVE");
    const { name } = await client.trigger("bill", { requestId: "once" });
    await client.trigger("bill", { requestId: "once" });
    const names = [];
    for await (const run of client.runs("bill")) names.push(run.name);
    assert.deepEqual([names, (await client.findRun(name))?.state], [[name], "DUE"]);
    await assert.rejects(client.trigger("absent"), { reason: "SCHEDULE_NOT_FOUND" });
    const results = await client.ensureAll([reminder("order-7", FAR, "h"), schedule("unset", { cron: undefined, handler: "h" })]);
    assert.deepEqual(results.map((result) => result instanceof InvalidArgument), [false, true]);
    assert.deepEqual(await client.forgetAll(["order-7"]), [undefined]);

    const renamed = schedule("bills", { at: FAR, handler: "h", formerly: "bill" });
    const first = [schedule("bill", { at: FAR, handler: "h" })];
    await client.declare("billing", first, { version: 1 });
    await client.pause("bill", "an incident");
    await client.declare("billing", [renamed], { version: 2 });
    assert.equal((await client.declare("billing", first, { version: 1 })).applied, false);
    const stored = [];
    for await (const one of client.schedules()) stored.push([one.name.split("/").at(-1), one.state]);
    assert.deepEqual(stored, [["bills", "PAUSED"]]);
  });
}

test("a FakeClient needs no credentials, and never waits", async () => {
  const client = new FakeClient({ tokenFile: "absent" });
  await client.remind("order-7", FAR, "invoice", { customer: 12 });
  assert.deepEqual(await client.payloadOf("order-7"), { customer: 12 });
  for (const call of [() => client.trigger("order-7").wait(), () => client.watch(), () => client.dismiss("order-7", "why")]) {
    await assert.rejects(call, /test that against `belfry dev`/);
  }
});
