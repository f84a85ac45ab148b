import assert from "node:assert/strict";
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { Cluster, exec, folder, own } from "./surroundings.mjs";

const FIRST_JOB = `
  const [executor, client] = [new Executor(), new Client()];
  executor.handler("first", () => { throw new NoRetry("it ran"); });
  void executor.run();
  void client.ensure("first", { handler: "first" }).then(async () => {
    console.log((await client.trigger("first").wait()).message);
    await executor.stop();
  });
`;

test("the packed package works in an empty folder, from ESM and from CommonJS", async () => {
  const cwd = join(folder, "service");
  mkdirSync(cwd);
  // It is built already, and other tests are reading the result.
  const packed = await exec("npm", ["pack", "--silent", "--ignore-scripts", "--pack-destination", folder], { cwd: own("") });
  const install = ["install", "--prefix", cwd, "--prefer-offline", "--no-audit", "--no-fund", join(folder, packed.stdout.trim())];
  const [{ endpoints }] = await Promise.all([Cluster.start(1), exec("npm", install, { cwd })]);
  writeFileSync(join(cwd, "first.mjs"), `import { Client, Executor, NoRetry } from "belfry-sdk";${FIRST_JOB}`);
  writeFileSync(join(cwd, "first.cjs"), `const { Client, Executor, NoRetry } = require("belfry-sdk");${FIRST_JOB}`);
  for (const file of ["first.mjs", "first.cjs"]) {
    const { stdout } = await exec(process.execPath, [file], { cwd, env: { BELFRY_ENDPOINT: endpoints } });
    assert.equal(stdout, "it ran\n");
  }
});

test("the package has the version of the program", () => {
  const { version } = JSON.parse(readFileSync(own("package.json"), "utf8")) as { version: string };
  assert.equal(version, /^version = "(.*)"/m.exec(readFileSync(own("../../Cargo.toml"), "utf8"))?.[1]);
});
