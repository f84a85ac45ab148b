import * as grpc from "@grpc/grpc-js";
import assert from "node:assert/strict";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { type AddressInfo, connect, createServer, type Socket } from "node:net";
import { test } from "node:test";
import { promisify } from "node:util";
import { Client, InvalidArgument, NoLeader, NotEnded, NotFound, OutcomeUnknown, Unreachable } from "belfry-sdk";
import { BELFRY, Cluster, exec, own, reserveAddresses } from "./surroundings.mjs";

const FIXED = ["name", "uid", "etag", "generation", "state", "pause", "createTime", "updateTime", "status"];

const { endpoints } = await Cluster.start(1);
const client = new Client({ endpoints });

async function all<T>(items: AsyncIterable<T>): Promise<T[]> {
  const list = [];
  for await (const item of items) list.push(item);
  return list;
}

test("ensure stores each kind of field, and reads it back in the same form", async () => {
  const startTime = new Date("2098-01-01T00:00:00.250Z");
  const stored = await client.ensure("kinds", {
    cron: ["0 9 * * *", "0 10 * * *"], every: "1h30m", tz: "Europe/Berlin", timing: { startTime },
    handler: "h", payload: { é: 7 }, retries: 2, labels: { team: "shop" }, maxRuns: 2 ** 40,
    policies: { overlapPolicy: "BUFFER_ALL", attemptTimeout: "1500ms", retry: { nonRetryableCodes: [64] } },
  });
  const { timing, policies, target } = stored;
  assert.ok(timing);
  const rules = timing.include.map((rule) => rule.cron?.expression ?? rule.interval?.every);
  assert.deepEqual(rules, ["0 9 * * *", "0 10 * * *", "5400s"]);
  assert.deepEqual([timing.timeZone, timing.startTime, timing.endTime], ["Europe/Berlin", startTime, undefined]);
  assert.deepEqual([policies?.overlapPolicy, policies?.attemptTimeout], ["BUFFER_ALL", "1.5s"]);
  assert.deepEqual([policies?.retry?.maxAttempts, policies?.retry?.nonRetryableCodes], [3, [64]]);
  assert.equal(Buffer.from(target?.handler?.payload ?? "").toString(), '{"é":7}');
  assert.deepEqual([stored.labels, stored.maxRuns, stored.state], [{ team: "shop" }, 2 ** 40, "ACTIVE"]);
  assert.equal((await client.ensure("kinds", { timing, policies, target })).etag, stored.etag);
});

test("each schedule of client/every-field.txt is read, and declared again without a change", async () => {
  const belfry = (words: string) => exec("sh", ["-c", `"$0" --endpoint ${endpoints} -N fields ${words}`, BELFRY]);
  const fields = new Client({ endpoints, namespace: "fields" });
  for (const [n, name] of ["open", "closed", "frozen"].entries()) await belfry(`calendar set ${name} --day 2098-06-1${n}`);
  for (const name of ["extract", "rates", "load"]) await fields.ensure(name, { every: "1h", handler: "h" });
  const lines = readFileSync(own("../../client/every-field.txt"), "utf8").match(/^[^#\n].*/gm) ?? [];
  assert.ok(lines.length > 0);
  for (const line of lines) {
    await belfry(`schedule create ${line.replace(":", "")}`);
    const name = line.replace(/:.*/, "");
    const stored = await fields.findSchedule(name);
    const settings = Object.fromEntries(Object.entries(stored ?? {}).filter(([field]) => !FIXED.includes(field)));
    assert.equal((await fields.ensure(name, settings)).etag, stored?.etag, line);
  }
});

test("ensure replaces rules and target, and keeps a pause and what it does not name", async () => {
  const first = { cron: "@daily", tz: "Asia/Tokyo", retries: 1, priority: 7, policies: { startDeadline: "1m" } } as const;
  await client.ensure("kept", { ...first, target: { command: { shell: "date" } } });
  await client.pause("kept", "the database is moving");
  const stored = await client.ensure("kept", { every: "1h", handler: "h", policies: { retry: { maxBackoff: "2m" } } });
  assert.deepEqual([stored.timing?.include.length, stored.target?.command], [1, undefined]);
  assert.notEqual(stored.timing?.timeZone, "Asia/Tokyo");
  assert.deepEqual([stored.state, stored.priority, stored.policies?.startDeadline], ["PAUSED", 7, "60s"]);
  assert.deepEqual([stored.policies?.retry?.maxAttempts, stored.policies?.retry?.maxBackoff], [2, "120s"]);
  const reset = await client.ensure("kept", { every: "1h", handler: "h", reset: "policies.startDeadline" });
  assert.equal(reset.policies?.startDeadline, undefined);
  assert.equal((await client.resume("kept")).state, "ACTIVE");
});

test("each alias means the same as its flag", async () => {
  const aliases = {
    overlap: "buffer-all", overlapLimit: 3, misfire: "fire-all", misfireLimit: 4, misfireWindow: "2h", onUnknown: "pause",
    window: "since-instant", attemptTimeout: "9m", startDeadline: "8m", lease: "40s", cancelGrace: "7s", pauseAfterFailures: 5,
    retries: 2, retryBackoff: "6s", retryMaxBackoff: "6m", owes: "each", startGrace: "4m", successWithin: "9d", warnAfter: "3m",
    doneWithin: "3h", start: new Date("2098-01-01"), end: new Date("2099-01-01"), onHoliday: "next", cron: "@daily", handler: "h",
  } as const;
  const flags = Object.entries(aliases).flatMap(([name, value]) => [
    `--${name.replace(/[A-Z]/g, "-$&").toLowerCase()}`, value instanceof Date ? value.toISOString() : String(value),
  ]);
  await exec(BELFRY, ["--endpoint", endpoints, "schedule", "create", "flags", "--tz", "UTC", ...flags]);
  const expected = await client.findSchedule("flags");
  const stored = await client.ensure("aliases", { ...aliases, tz: "UTC" });
  for (const part of ["timing", "policies", "liveness"] as const) assert.deepEqual(stored[part], expected?.[part]);
});

test("a wrong setting is refused by its name, and nothing is stored", async () => {
  const wrong: [object, RegExp][] = [
    [{ crom: "@daily" }, /crom: unknown field/],
    [{ cron: undefined }, /timing\.include/],
    [{ cron: "61 * * * *" }, /61/],
    [{ tz: "Berlin" }, /Europe\/Berlin/],
    [{ every: 60 }, /every: must be a duration/],
    [{ every: "5 minutes" }, /every: must be a duration/],
    [{ at: new Date("never") }, /atTime: must be a valid Date/],
    [{ priority: -1 }, /priority: must be an integer/],
    ...[new Set([1]), { a: new Map() }, [NaN], { at: new Date("never") }, () => 1].map((payload): [object, RegExp] => [
      { payload }, /payload: .* cannot be stored as JSON/,
    ]),
    [{ overlap: "skip", policies: { overlapPolicy: "ALLOW" } }, /overlap: cannot be combined/],
    [{ retries: -1 }, /retries/],
    [{ labels: new Map([["a", "b"]]) }, /labels: must be a plain object/],
    [{ policies: { overlapPolicy: "skip" } }, /overlapPolicy: must be one of HOLD_ONE, SKIP/],
    [{ target: { command: { shell: "date" } } }, /cannot be combined with `command`/],
    [{ pause: { reason: "x" } }, /cannot be updated/],
  ];
  for (const [settings, message] of wrong) {
    const error = await client.ensure("wrong", { handler: "h", ...settings }).catch((error: unknown) => error);
    assert.ok(error instanceof InvalidArgument && error.fields.length > 0, JSON.stringify([settings, error]));
    assert.match(error.message, message);
  }
  assert.equal(await client.findSchedule("wrong"), undefined);
});

test("a reminder is moved and forgotten", async () => {
  const [first, second] = [new Date("2099-01-01T09:00Z"), new Date("2099-02-01T09:00Z")];
  await client.remind("order-7", first, "remind", 7);
  const moved = await client.remind("order-7", second, "remind", 7, { retries: 3 });
  assert.deepEqual([moved.status?.nextTimes, moved.completionAction], [[second], "DELETE"]);
  await client.forget("order-7");
  await client.forget("order-7");
  assert.equal(await client.findSchedule("order-7"), undefined);
});

test("a trigger is made once for its id, waited for, and cancelled", async () => {
  assert.deepEqual((await client.ensure("by-hand", { handler: "absent" })).status?.nextTimes, []);
  const run = await client.trigger("by-hand", { requestId: "export-4711" });
  await assert.rejects(client.trigger("by-hand", { requestId: "export-4711" }).wait({ timeout: "50ms" }), NotEnded);
  await assert.rejects(client.trigger("by-hand", { requestId: "" }), InvalidArgument);
  assert.deepEqual((await all(client.runs("by-hand"))).map(({ name }) => name), [run.name]);
  await assert.rejects(client.wait(run.name, { signal: AbortSignal.abort() }), { name: "AbortError" });
  const ended = client.wait(run.name);
  await client.cancel(run.name.replace(/.*schedules\/|runs\//g, ""), "started by mistake");
  assert.equal((await ended).state, "CANCELLED");
  assert.equal((await client.findRun(run.name))?.cancel?.reason, "started by mistake");
  await assert.rejects(client.trigger("absent").wait(), (error) => error instanceof NotFound && !!error.reason);
});

test("lists have all pages, and names stay in the namespace of the client", async () => {
  const many = new Client({ endpoints, namespace: "many" });
  await Promise.all(Array.from({ length: 105 }, (_, number) => many.ensure(`s-${number}`, { handler: "h" })));
  assert.equal((await all(many.schedules())).length, 105);
  for (const name of ["many/s-1", "namespaces/many/schedules/s-1"]) await assert.rejects(client.forget(name), InvalidArgument);
  assert.ok(await many.findSchedule("namespaces/many/schedules/s-1"));
});

test("a call goes on to the next node, and says why none served it", async () => {
  const absent = await reserveAddresses(1);
  assert.equal(await new Client({ endpoints: [...absent, endpoints] }).findSchedule("none"), undefined);
  await assert.rejects(new Client({ endpoints: absent, timeout: "200ms" }).forget("none"), Unreachable);
  assert.throws(() => new Client({ endpoints: "localhost" }), /write host:port/);
  const broken = await Cluster.start(3);
  const leader = Number((await new Client({ endpoints: broken.endpoints }).call("GetClusterStatus", {})).leaderId);
  await Promise.all([broken.kill(leader), broken.kill((leader % 3) + 1)]);
  await assert.rejects(new Client({ endpoints: broken.endpoints, timeout: "5s" }).findSchedule("none"), NoLeader);
});

test("a trigger whose answer is lost makes one run", async (t) => {
  let losses = 0;
  const [host, port] = endpoints.split(":");
  // It cuts the connection when the node's answer names the run.
  const proxy = createServer((near) => {
    const far = connect(Number(port), host);
    near.on("error", () => undefined).on("close", () => far.destroy()).pipe(far);
    far.on("data", (data) => (data.includes("/runs/") && losses-- > 0 ? near.destroy() : near.write(data)));
  }).listen(0, "127.0.0.1");
  await once(proxy, "listening");
  const address = `127.0.0.1:${(proxy.address() as AddressInfo).port}`;
  const behind = (timeout: "6s" | "30s") => new Client({ endpoints: address, timeout });
  const [patient, hasty] = [behind("30s"), behind("6s")];
  t.after(() => { patient.close(); hasty.close(); proxy.close(); });
  await client.ensure("lost", { handler: "absent" });
  losses = 2;
  await patient.trigger("lost");
  assert.deepEqual([losses, (await all(client.runs("lost"))).length], [-1, 1]);
  losses = Infinity;
  await assert.rejects(hasty.trigger("lost"), OutcomeUnknown);
  assert.equal((await all(client.runs("lost"))).length, 2);
});

test("a batch that was UNAVAILABLE in part is sent again with the same ids", async (t) => {
  const server = new grpc.Server();
  const requests: string[] = [];
  const unavailable = [0x0a, 4, 0x1a, 2, 0x08, grpc.status.UNAVAILABLE];
  const deleted = [0x0a, 2, 0x12, 0];
  const answer: grpc.handleUnaryCall<Buffer, Buffer> = ({ request }, done) => {
    requests.push(request.toString());
    done(null, Buffer.from([...deleted, ...(requests.length === 1 ? unavailable : deleted)]));
  };
  const same = (bytes: Buffer) => bytes;
  server.register("/belfry.v1.ScheduleService/BatchDeleteSchedules", answer, same, same, "unary");
  const port = await promisify(server.bindAsync.bind(server))("127.0.0.1:0", grpc.ServerCredentials.createInsecure());
  t.after(() => { server.forceShutdown(); });
  assert.deepEqual(await new Client({ endpoints: `127.0.0.1:${port}` }).forgetAll(["a", "b"]), [undefined, undefined]);
  assert.deepEqual(requests, [requests[0], requests[0]]);
  assert.equal(new Set(requests[0]?.match(/[\da-f-]{36}/g)).size, 2);
});

test("a watch loses no change before its first read or while its connection is cut", async (t) => {
  const [host, port] = endpoints.split(":");
  const sockets: Socket[] = [];
  const proxy = createServer((near) => {
    const far = connect(Number(port), host).on("error", () => undefined);
    near.on("error", () => undefined).on("close", () => far.destroy()).pipe(far).pipe(near);
    sockets.push(near);
  }).listen(0, "127.0.0.1");
  await once(proxy, "listening");
  const stop = new AbortController();
  t.after(() => { stop.abort(); proxy.close(); });
  const absent = await reserveAddresses(1);
  const behind = new Client({ endpoints: [...absent, `127.0.0.1:${(proxy.address() as AddressInfo).port}`] });
  await client.ensure("watched", { handler: "absent" });
  const runs = await behind.watch("watched", { states: ["CANCELLED"], signal: stop.signal });
  const seen = new Set<string | undefined>();
  for (let cuts = 0; cuts < 2; cuts++) {
    for (const socket of sockets) socket.destroy();
    const { name } = await client.cancel((await client.trigger("watched")).name, "a mistake");
    while (!seen.has(name)) seen.add((await runs.next()).value?.name);
  }
  assert.equal(seen.size, 2);
  const rest = all(runs);
  stop.abort();
  await assert.rejects(rest, { name: "AbortError" });
  await assert.rejects(client.watch("-", { selector: "=" }), InvalidArgument);
  await assert.rejects(new Client({ endpoints: absent, timeout: "100ms" }).watch(), Unreachable);
});
