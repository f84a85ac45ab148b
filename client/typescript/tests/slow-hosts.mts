// The recipes of hosts/, whose check.sh builds them and runs this file.
import assert from "node:assert/strict";
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { Service } from "./service.mjs";
import { Cluster, exec, folder, HOST, own } from "./surroundings.mjs";

const cwd = own("../hosts");
/** A run goes on for this long after the signal, which is beyond pm2's default limit of 1.6 seconds. */
const lastsMs = 3000;
const cluster = await Cluster.start(1);

test("Fastify waits for a run that outlasts its limit of 10 seconds for other hooks", async (t) => {
  const service = await Service.prepare(t, cluster);
  assert.equal(await service.drains(["build/examples/fastify.mjs"], { lastsMs: 11_000 }), 0);
});

test("NestJS finishes its run at SIGTERM", async (t) => {
  const service = await Service.prepare(t, cluster);
  assert.equal(await service.drains(["nest.mjs"], { cwd, lastsMs }), "SIGTERM");
});

test("NestJS without the recipe logs the run that it abandons", async (t) => {
  const service = await Service.prepare(t, cluster);
  const recipe = readFileSync(join(cwd, "nest.mjs"), "utf8");
  const program = recipe.replace("{ signals: false }", "").replace("await executor.stop();", "");
  const { child, end } = service.start(["--input-type=module", "--eval", program], cwd);
  const run = await service.hold();
  child.kill("SIGTERM");
  await end;
  assert.deepEqual(service.abandoned(), [run.name]);
});

const NEXT = {
  standalone: ["next/.next/standalone/next/server.js"],
  start: ["node_modules/.bin/next", "start", "next", "--hostname", HOST],
};
for (const [mode, args] of Object.entries(NEXT)) {
  test(`Next.js finishes its run at SIGTERM: ${mode}`, async (t) => {
    const service = await Service.prepare(t, cluster);
    Object.assign(service.env, { HOSTNAME: HOST, NEXT_TELEMETRY_DISABLED: "1", NEXT_IGNORE_INCORRECT_LOCKFILE: "1" });
    await service.drains(args, { cwd, lastsMs });
  });
}

test("pm2 reload waits for the run", async (t) => {
  const service = await Service.prepare(t, cluster);
  const home = join(folder, "pm2");
  // Without this file pm2 looks for a newer version at its first start.
  mkdirSync(home);
  writeFileSync(join(home, "touch"), "");
  Object.assign(service.env, { PM2_HOME: home, PM2_DISABLE_VERSION_CHECK: "true", PM2_NO_INTERACTION: "true" });
  const pm2 = (...args: string[]) => service.start(["node_modules/.bin/pm2", ...args], cwd).end;
  void pm2("start", "ecosystem.config.cjs", "--no-daemon");
  try {
    await service.ready();
    const run = await service.hold();
    const reloaded = pm2("reload", "shop");
    await service.says(`stopping: waiting for run ${run.name}`);
    await sleep(lastsMs);
    await run.finish();
    assert.equal(await reloaded, 0);
    const next = await service.hold();
    await next.finish();
  } finally {
    await pm2("kill");
  }
  assert.ok(!service.log.includes("SIGKILL"), "a process did not exit after its drain");
});

test("bundled by esbuild, the executor gives advice that works", async (t) => {
  const service = await Service.prepare(t, cluster);
  // Express needs this banner in an ES module, as all CommonJS packages do.
  const banner = '--banner:js=import { createRequire } from "node:module"; const require = createRequire(import.meta.url);';
  const flags = ["express.mjs", "--bundle", "--platform=node", "--format=esm", "--outfile=bundle.mjs", banner];
  await exec("node_modules/.bin/esbuild", flags, { cwd });
  assert.equal(await service.start(["bundle.mjs"], cwd).end, 1);
  await service.says("--external:belfry-sdk");
  await exec("node_modules/.bin/esbuild", [...flags, "--external:belfry-sdk"], { cwd });
  assert.equal(await service.drains(["bundle.mjs"], { cwd }), 0);
});
