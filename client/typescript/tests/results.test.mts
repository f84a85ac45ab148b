// Warnings, secrets and the hook. The conformance suite has the table of results.
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { test, type TestContext } from "node:test";
import { setImmediate as later } from "node:timers/promises";
import { type Around, Client, Executor, type ExecutorOptions, NotStarted, ResultUnknown, type Run } from "belfry-sdk";
import { Cluster, QUIET, serve } from "./surroundings.mjs";

const { endpoints } = await Cluster.start(1);
const SECRET = 'horse/"bättery" staple';

/** Serves one handler, and gives the lines of its executor's log. */
function logOf(t: TestContext, name: string, work: (run: Run) => unknown, options: ExecutorOptions = {}): string[] {
  const lines: string[] = [];
  const log = (...parts: unknown[]) => lines.push(parts.map(String).join(" "));
  const executor = new Executor({ endpoints, logger: { ...QUIET, warn: log, error: log }, ...options });
  executor.handler(name, work);
  serve(t, executor);
  return lines;
}

function trial(work: (run: Run) => unknown, around?: Around) {
  const executor = new Executor({ around });
  return executor.trial(executor.handler("work", work));
}

test("an executor takes the runs of its own namespace until it names others", async (t) => {
  const [own, prod] = [new Client({ endpoints }), new Client({ endpoints, namespace: "prod" })];
  const taken: string[] = [];
  for (const client of [own, prod]) await client.ensure("pay", { handler: "pay" });
  const foreign = await prod.trigger("pay");
  logOf(t, "pay", (run) => taken.push(`own ${run.namespace}`));
  await own.trigger("pay").wait();
  logOf(t, "pay", (run) => taken.push(`named ${run.namespace}`), { namespaces: ["prod"] });
  await prod.wait(foreign.name);
  assert.deepEqual(taken, ["own default", "named prod"]);
});

test("a secret stays out of the output, the message and the log", async (t) => {
  const client = new Client({ endpoints });
  const around: Around = (run, work) => {
    run.hide("db", `Bearer ${SECRET}\n`);
    return work();
  };
  const lines = logOf(t, "secret", (run) => {
    run.write(`${JSON.stringify(SECRET)} ${encodeURIComponent(SECRET)}\n`);
    throw new Error(`no login by ${SECRET}`);
  }, { around });
  await client.ensure("secret", { handler: "secret" });
  const { output, message } = await client.trigger("secret").wait();
  for (const text of [output, message, lines.join()]) {
    assert.match(text, /no login by \[secret db\]/);
    assert.doesNotMatch(text, /horse/);
  }
});

test("a secret is found across writes, in a line without an end, and in a note", async () => {
  for (const before of ["", "x".repeat(64 * 1024 - 5)]) {
    const { output, progress } = await trial((run) => {
      run.hide("db", SECRET);
      run.hide("pin", "1234");
      run.progress(`1234 ${SECRET}`);
      run.write(before);
      for (const byte of Buffer.from(SECRET.repeat(4))) run.write(Uint8Array.of(byte));
    });
    assert.deepEqual([output, progress], [before + "[secret db]".repeat(4), "1234 [secret db]"]);
  }
});

test("a hook cannot hide a failure, repeat the work or skip it unnoticed", async () => {
  const broken = () => Promise.reject(new Error("the clean-up failed"));
  const hooks: [Around, string, number][] = [
    [(_, work) => work().catch(() => undefined), "unknown", 1],
    [(_, work) => work().catch(work), "unknown", 1],
    [(_, work) => work().finally(broken), "unknown", 1],
    [(_, work) => { void work(); }, "unknown", 1],
    [(_, work) => { void later().then(work); }, "failed for good", 0],
    [broken, "failed", 0],
  ];
  for (const [around, ...expected] of hooks) {
    let calls = 0;
    const { result } = await trial(async () => {
      calls++;
      await later();
      throw new ResultUnknown("paid?");
    }, around);
    await later();
    assert.deepEqual([result, calls], expected, String(around));
  }
  assert.equal((await trial(() => undefined, (_, work) => work())).result, "succeeded");
  assert.equal((await trial(() => undefined, (_, work) => work().then(broken))).result, "failed");
});

test("a returned list of promises is awaited to its end, and all its errors count", async () => {
  const cases: [(Error | undefined)[], string][] = [
    [[undefined, undefined], "succeeded"],
    [[new Error("no account"), undefined], "failed"],
    [[new Error("no account"), new ResultUnknown("paid?")], "unknown"],
    [[new NotStarted("no connection"), undefined], "failed"],
  ];
  for (const [errors, expected] of cases) {
    let ended = 0;
    const { result } = await trial(() => errors.map(async (error, index) => {
      while (ended < index) await later();
      await later();
      ended++;
      if (error) throw error;
    }));
    assert.deepEqual([result, ended], [expected, 2]);
  }
  assert.equal((await trial(() => [1, null, { rows: [] }])).result, "succeeded");
});

test("a returned child process that still runs is no success", async (t) => {
  const child = spawn("cat");
  t.after(() => child.kill());
  assert.equal((await trial(() => child)).result, "unknown");
  child.stdin.end();
  await once(child, "exit");
  assert.equal((await trial(() => child)).result, "succeeded");
});

test("a mark is found at the end of a large group that contains itself", async () => {
  const group = new AggregateError(Array.from({ length: 100 }, () => new Error("no account")));
  group.errors.push(group, ...(await Promise.allSettled([Promise.reject(new ResultUnknown("paid?"))])));
  assert.equal((await trial(() => Promise.reject(group))).result, "unknown");
});

test("a mark counts inside a list", async () => {
  const { result } = await trial(async () => {
    const cause = await Promise.allSettled([Promise.resolve(), Promise.reject(new ResultUnknown("no answer"))]);
    throw new Error("some payments failed", { cause });
  });
  assert.equal(result, "unknown");
});

test("a getter that throws hides no mark", async () => {
  const error = new Error("not paid", { cause: new ResultUnknown("no answer") });
  Object.defineProperty(error, "errors", { get: () => JSON.parse("<html>") as unknown });
  assert.equal((await trial(() => Promise.reject(error))).result, "unknown");
});

test("the search for marks ends, even if each cause makes another", async () => {
  class Endless {
    get cause(): Endless { return new Endless(); }
  }
  assert.equal((await trial(() => Promise.reject(new Error("not paid", new Endless())))).result, "failed");
});
