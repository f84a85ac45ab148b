import assert from "node:assert/strict";
import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { Client, Executor, type ExecutorOptions, InvalidArgument, NoRetry, NotStarted, ResultUnknown } from "belfry-sdk";
import { z } from "zod";
import { BELFRY, Cluster, exec, folder, own, QUIET, serve, start, until } from "./surroundings.mjs";

const { endpoints } = await Cluster.start(1);
const client = new Client({ endpoints });
const executorWith = (options: ExecutorOptions = {}) => new Executor({ endpoints, logger: QUIET, ...options });
const block = (ms: number) => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms);
/** Runs a command, and blocks the event loop meanwhile. */
const belfry = (...words: string[]) => execFileSync(BELFRY, ["--endpoint", endpoints, ...words], { stdio: "pipe" }).toString();

// check.sh puts the examples of the last release into tests/released.
const EXAMPLES = { shop: "examples", released: "tests/released" };
for (const [namespace, examples] of Object.entries(EXAMPLES)) {
  test(`the programs in ${examples} work, and end at SIGTERM`, async (t) => {
    const env = { BELFRY_ENDPOINT: endpoints, BELFRY_NAMESPACE: namespace };
    // The manual starts the source, without a compiler.
    const shop = start(`../${examples}/shop.mts`, env);
    t.after(() => shop.child.kill("SIGKILL"));
    const theirs = new Client({ endpoints, namespace });
    await until("the schedule is there", () => theirs.findSchedule("invoice"));
    const { stdout } = await exec(process.execPath, [own(`build/${examples}/trigger.mjs`)], { env });
    assert.match(stdout, /^SUCCEEDED an invoice for customer 7 as of 2/);
    await theirs.remind("order-4711", new Date(Date.now() - 1000), "invoice", { customer: 12 });
    await until("the reminder has run and is gone", async () => !(await theirs.findSchedule("order-4711")));
    shop.child.kill("SIGTERM");
    assert.equal(await shop.exit, 0);
  });
}

test("values of a wrong type end only their own run", async (t) => {
  const executor = executorWith();
  executor.handler("untyped", (run) => {
    run.progress(3 as never);
    run.write(4 as never);
    throw Object.assign(new NoRetry(), { message: { code: 5 } });
  });
  serve(t, executor);
  await client.ensure("untyped", { handler: "untyped" });
  const run = await client.trigger("untyped").wait();
  assert.deepEqual([run.state, run.message, run.output[0]], ["FAILED", "{ code: 5 }", "4"]);
});

test("an error is retried and logged, and a wrong input fails for good", async (t) => {
  const logged: unknown[] = [];
  const executor = executorWith({ logger: { ...QUIET, error: (_, error) => logged.push(error) } });
  const away = new Error("fetch failed", { cause: new Error("connection refused") });
  const Input = z.object({ day: z.iso.date().transform((day) => new Date(day)) });
  const handler = executor.handler("typed", { input: Input }, (run, input) => {
    if (run.attempt === 1) throw away;
    run.write(`${input.day.getUTCFullYear()} ${run.schedule} ${run.idempotencyKey} ${run.fencingToken}`);
  });
  serve(t, executor);
  const retried = { retries: 3, policies: { retry: { initialBackoff: "100ms" } } } as const;
  await client.ensure("typed", { handler, payload: { day: "2027-01-31" }, ...retried });
  const run = await client.trigger("typed").wait();
  assert.deepEqual([run.state, run.attempt, logged], ["SUCCEEDED", 2, [away]]);
  assert.equal(run.output, `2027 typed ${run.idempotencyKey} ${run.fencingToken}`);
  // @ts-expect-error: the payload has the type of the schema's input.
  await client.ensure("typed", { handler, payload: { day: 31 } });
  const failed = await client.trigger("typed").wait();
  assert.deepEqual([failed.state, failed.attempt], ["FAILED", 1]);
  assert.match(failed.message, /^payload\.day: /);
});

test("a handler sees the parameters of its trigger, and the defaults of the others", async (t) => {
  const executor = executorWith();
  const handler = executor.handler("export", ({ params, item, write }) => { write(JSON.stringify([params, item])); });
  serve(t, executor);
  const params = [{ name: "region", defaultValue: "eu", choices: ["eu", "us"] }, { name: "customer_id", required: true }];
  await client.ensure("export", { handler, params });
  const run = await client.trigger("export", { params: { customer_id: "7" } }).wait();
  assert.deepEqual(JSON.parse(run.output), [{ region: "eu", customer_id: "7" }, null]);
  assert.deepEqual(run.params, { region: "eu", customer_id: "7" });
  await assert.rejects(client.trigger("export", { params: { customer_id: "7", region: "mars" } }), InvalidArgument);
  assert.equal((await executor.trial(handler, undefined, { params: { a: "b" }, item: "c" })).output, '[{"a":"b"},"c"]');
});

test("a handler sees its item, and a trigger waits for all items", async (t) => {
  const executor = executorWith({ name: "web-1" });
  const seen: unknown[] = [];
  const handler = executor.handler("vacuum", ({ item }) => {
    seen.push(item);
    if (item === "b") throw new Error("the disk is full");
  });
  serve(t, executor);
  await client.ensure("vacuum", { handler, each: { items: ["a", "b", "c"], maxRunning: 1 } });
  const run = await client.trigger("vacuum").wait();
  assert.deepEqual([run.item, run.state, seen.sort()], ["b", "FAILED", ["a", "b", "c"]]);
  assert.deepEqual([(await client.trigger("vacuum@c").wait()).item, seen.length], ["c", 4]);
  await client.ensure("rotate", { handler, each: { executors: true } });
  await until("the executor has joined the roster", () => client.findSchedule("rotate@web-1"));
  assert.deepEqual([(await client.trigger("rotate").wait()).state, seen.at(-1)], ["SUCCEEDED", "web-1"]);
  await assert.rejects(client.ensure("vacuum", { handler, each: { executors: true } }), /delete it and create it again/);
  await assert.rejects(client.ensure("rotate", { handler, each: { items: ["a"] } }), /delete it and create it again/);
});

test("a schedule without a rule follows the first one of `after`", async (t) => {
  const executor = executorWith({ slots: 2 });
  const order: string[] = [];
  const handler = executor.handler("step", (run) => order.push(run.schedule));
  serve(t, executor);
  await client.ensure("extract", { handler, cron: "0 9 1 1 *", timing: { onHoliday: "NEXT" }, liveness: { doneWithin: "1h" } });
  assert.deepEqual((await client.ensure("load", { handler, after: [{ schedule: "extract" }] })).timing?.include, []);
  const { downstream } = await client.trigger("extract", { downstream: true });
  await Promise.all(downstream.map((run) => client.wait(run)));
  assert.deepEqual(order, ["extract", "load"]);
  assert.equal((await client.ensure("load", { handler, cron: "0 9 1 1 *" })).after.length, 1);
  const alone = await client.ensure("load", { handler, after: [] });
  assert.deepEqual([alone.after, alone.status?.nextTimes], [[], []]);
});

test("progress and output are seen while a run goes on, and a cancel aborts its signal", async (t) => {
  const executor = executorWith();
  executor.handler("long", async ({ progress, write, signal }) => {
    progress("3 of\n10");
    write("so far\n");
    await sleep(600_000, undefined, { signal });
  });
  serve(t, executor);
  await client.ensure("long", { handler: "long" });
  const { name } = await client.trigger("long");
  await until("the note arrives", async () => (await client.findRun(name))?.progress === "3 of 10");
  const reader = spawn(BELFRY, ["--endpoint", endpoints, "run", "logs", "--follow", name]);
  assert.equal(String(await once(reader.stdout, "data")), "so far\n");
  await client.cancel(name, "wrong data");
  const run = await client.wait(name);
  assert.deepEqual([run.state, run.output], ["CANCELLED", "so far\n"]);
  assert.match(run.message, /wrong data/);
});

test("a blocked event loop keeps its lease, and `check` sees the timeout", async (t) => {
  const executor = executorWith();
  executor.handler("blocks", (run) => {
    for (;;) {
      block(10);
      run.check();
    }
  });
  serve(t, executor);
  await client.ensure("blocks", { handler: "blocks", policies: { leaseDuration: "5s", attemptTimeout: "7s" } });
  assert.equal((await client.trigger("blocks").wait()).state, "TIMED_OUT");
});

test("a run that is cancelled while the event loop is blocked never starts", async (t) => {
  const executor = executorWith({ slots: 2 });
  let starts = 0;
  executor.handler("queued", () => starts++);
  serve(t, executor);
  await client.ensure("queued", { handler: "queued" });
  await until("the executor is connected", () => executor.isConnected());
  const name = belfry("schedule", "trigger", "queued", "-o", "name").trim();
  while (!belfry("run", "get", name).includes("RUNNING"));
  belfry("run", "cancel", name, "--reason", "too late");
  while (!belfry("run", "get", name).includes("CANCELLED"));
  assert.deepEqual([(await client.trigger("queued").wait()).state, starts], ["SUCCEEDED", 1]);
});

test("the wait for a blocked event loop does not count towards the attempt timeout", async (t) => {
  const executor = executorWith();
  let allowedMs = 0;
  executor.handler("patient", async ({ signal }) => {
    const began = performance.now();
    await once(signal, "abort");
    allowedMs = performance.now() - began;
    signal.throwIfAborted();
  });
  serve(t, executor);
  await client.ensure("patient", { handler: "patient", policies: { leaseDuration: "5s", attemptTimeout: "10s" } });
  await until("the executor is connected", () => executor.isConnected());
  const name = belfry("schedule", "trigger", "patient", "-o", "name").trim();
  while (!belfry("run", "get", name).includes("RUNNING"));
  // Longer than the lease: without an extension the run would be UNKNOWN before its timeout.
  block(6500);
  assert.equal((await client.wait(name)).state, "TIMED_OUT");
  assert.ok(allowedMs > 6000, `the handler had ${allowedMs} ms`);
});

test("a run whose lease was lost while the process was frozen does not start", async (t) => {
  const [GATE, WITNESS] = [join(folder, "gate"), join(folder, "witness")];
  const { child, exit } = start("tests/frozen.mjs", { BELFRY_ENDPOINT: endpoints, GATE, WITNESS });
  t.after(() => child.kill("SIGKILL"));
  await client.ensure("gate", { handler: "gate" });
  await client.ensure("late", { handler: "late", policies: { leaseDuration: "2s" } });
  await client.trigger("gate");
  await until("the event loop is blocked", () => existsSync(WITNESS));
  const { name } = await client.trigger("late");
  const becomes = (state: string) => until(`the run is ${state}`, async () => (await client.findRun(name))?.state === state);
  await becomes("RUNNING");
  // The answer to a further change follows the token of the run.
  await client.ensure("gate", { handler: "gate", priority: 1 });
  child.kill("SIGSTOP");
  await becomes("UNKNOWN");
  writeFileSync(GATE, "");
  child.kill("SIGCONT");
  await until("the run is reported", async () => (await client.findRun(name))?.state !== "UNKNOWN");
  assert.deepEqual([readFileSync(WITNESS, "utf8"), (await client.findRun(name))?.state], ["blocked", "SKIPPED"]);
  child.kill("SIGTERM");
  assert.equal(await exit, 0);
});

test("after its timeout an attempt is retried, unless the handler says that its result is unknown", async (t) => {
  const executor = executorWith();
  const handler = executor.handler("overdue", async ({ attempt, signal }) => {
    await once(signal, "abort");
    throw attempt === 1 ? new NoRetry("declined") : new ResultUnknown("payment sent");
  });
  serve(t, executor);
  await client.ensure("overdue", { handler, retries: 2, policies: { attemptTimeout: "1s", retry: { initialBackoff: "100ms" } } });
  const { state, attempt, message } = await client.trigger("overdue").wait();
  assert.deepEqual([state, attempt, message], ["UNKNOWN", 2, "the attempt timeout passed: payment sent"]);
});

test("runs at the same time have their own prints, within the slots of their handler", async (t) => {
  const executor = executorWith({ slots: 8 });
  let [began, running, most] = [0, 0, 0];
  executor.handler("prints", { slots: 2 }, async (run) => {
    [began, most] = [began + 1, Math.max(most, ++running)];
    await until("two have begun", () => began >= 2);
    console.log(run.schedule);
    running--;
  });
  serve(t, executor);
  const names = ["prints-1", "prints-2", "prints-3"];
  for (const name of names) await client.ensure(name, { handler: "prints" });
  const runs = await Promise.all(names.map((name) => client.trigger(name).wait()));
  assert.deepEqual([runs.map((run) => run.output.trim()), most], [names, 2]);
});

test("a trial says how a handler ends", async () => {
  const executor = new Executor();
  let thrown: unknown;
  executor.handler("throws", () => { throw thrown; });
  const wrapped = (cause: Error) => new Error("customer 7", { cause });
  const endings = [
    [wrapped(new Error("refused")), "failed", "Error: customer 7: refused"],
    ["text", "failed", "text"],
    [new NoRetry("gone"), "failed for good", "gone"],
    [wrapped(new ResultUnknown("lost")), "unknown", "customer 7: lost"],
    [new NotStarted("away"), "not started", "away"],
    [wrapped(new NotStarted("away")), "failed", "Error: customer 7: away"],
  ];
  for (const [error, ...expected] of endings) {
    thrown = error;
    const { result, message } = await executor.trial("throws");
    assert.deepEqual([result, message], expected);
  }
  executor.handler("facts", (run) => { run.progress(`${run.attempt} ${run.windowStart.toISOString()}`); });
  const { progress } = await executor.trial("facts", undefined, { attempt: 3, nominalTime: new Date(0) });
  assert.equal(progress, "3 1970-01-01T00:00:00.000Z");
});

test("a failed run has the stacks of its error, but not its properties", async () => {
  const executor = new Executor();
  const request = { config: { headers: { Authorization: "Bearer SECRET" } } };
  const failed = Object.assign(new Error("status 500"), request);
  const thrown: unknown[] = [
    failed, new Error("customer 7", { cause: failed }), new AggregateError([failed]),
    { message: "status 500", token: "SECRET" }, { status: 500, ...request },
  ];
  executor.handler("request", (run) => { throw thrown[run.attempt - 1]; });
  for (const [index, error] of thrown.entries()) {
    const { message, output } = await executor.trial("request", undefined, { attempt: index + 1 });
    assert.doesNotMatch(message + output, /SECRET/);
    assert.match(output, error instanceof Error ? /Error: status 500\n +at / : /status:? 500/);
  }
});

test("an unknown option is refused by its name", async () => {
  assert.throws(() => new Client({ endpoint: endpoints } as object), /endpoint: unknown option: .*endpoints/);
  assert.throws(() => new Executor({ namespace: "shop" } as object), /namespace: unknown option: .*namespaces/);
  assert.throws(() => executorWith().handler("one", { slot: 1 } as object, () => undefined), /slot: unknown option/);
  await assert.rejects(executorWith().run({ signal: false } as object), /signal: unknown option/);
  await assert.rejects(client.wait("none/1", { timeoutMs: 1 } as object), /timeoutMs: unknown option/);
});

test("a handler or an option that cannot work is refused", async () => {
  const executor = executorWith();
  executor.handler("one", () => undefined);
  assert.throws(() => executor.handler("one", () => undefined), /already exists/);
  assert.throws(() => executor.handler("steps", async function* () { yield await Promise.resolve(1); }), /generator/);
  assert.throws(() => executor.handler("bare", z.string() as never, () => undefined), /input: schema/);
  for (const options of [{ slots: -1 }, { slots: 0 }, { namespaces: [] }, { pool: "no pool" }]) {
    const refused = executorWith(options);
    refused.handler("one", () => undefined);
    await assert.rejects(refused.run(), InvalidArgument);
  }
});

test("a repair runs unknown work once, and only with a verdict", async (t) => {
  const executor = executorWith();
  let calls = 0;
  executor.handler("repaired", () => {
    if (++calls === 1) throw new ResultUnknown("the line broke");
  });
  serve(t, executor);
  await client.ensure("repaired", { handler: "repaired", at: new Date(Date.now() - 1000), allowPast: true });
  const schedules = ["repaired"];
  const run = await until("a verdict is needed", async () => (await client.repair({ schedules, dryRun: true })).unknownRuns[0]);
  const unsure = await client.repair({ schedules, reason: "the line is back" });
  assert.deepEqual([unsure.hasWork, (await unsure.wait()).leftCount], [false, 1]);

  const verdicts = { [run]: "DID_NOT_RUN" } as const;
  const plan = await client.repair({ schedules, verdicts, dryRun: true });
  assert.deepEqual([plan.entries.map((entry) => entry.runCount), calls], [[1], 1]);
  await assert.rejects(plan.wait(), InvalidArgument);
  await assert.rejects(client.repair({ schedules: [], reason: "a search found nothing" }), InvalidArgument);

  const end = await (await client.repair({ schedules, verdicts, reason: "the bank has no booking" })).wait();
  assert.deepEqual([end.succeededCount, end.leftCount], [1, 0]);
  assert.deepEqual([(await client.repair({ schedules, reason: "once more" })).hasWork, calls], [false, 2]);
});
