// The executor in a process whose NODE_OPTIONS has preloads.
import assert from "node:assert/strict";
import { cpSync, mkdirSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { Cluster, exec, folder, own, reserveAddresses } from "./surroundings.mjs";

const { endpoints } = await Cluster.start(1);
const [host, port] = (await reserveAddresses(1)).join().split(":");

// An exporter of metrics opens its port in this way.
const LISTEN = `createServer().listen(${port ?? ""}, "${host ?? ""}").unref();`;
mkdirSync(join(folder, "my tools"));
writeFileSync(join(folder, "metrics.cjs"), `require("node:net").${LISTEN}`);
writeFileSync(join(folder, "my tools", "metrics.mjs"), `import { createServer } from "node:net"; ${LISTEN}`);
// This copy of the SDK has no node_modules above it, so it finds its dependencies only through the resolver.
cpSync(own("dist"), join(folder, "sdk"), { recursive: true });
const RESOLVER = `
  const Module = require("node:module");
  const paths = Module._nodeModulePaths;
  Module._nodeModulePaths = (from) => [...paths(from), ${JSON.stringify(own("node_modules"))}];
`;
writeFileSync(join(folder, "resolver.cjs"), RESOLVER);
writeFileSync(join(folder, ".pnp.cjs"), `${RESOLVER}
  if (!require("node:worker_threads").isMainThread) {
    require("node:fs").writeFileSync("order", require("node:dns").getDefaultResultOrder());
  }
`);
symlinkSync(own("dist"), join(folder, "installed"));

/** Runs a job in a new process. The job prints the NODE_OPTIONS that its own child processes would get. */
async function runsJob(sdk: "installed" | "sdk", NODE_OPTIONS: string): Promise<void> {
  writeFileSync(join(folder, "service.cjs"), `
    const { Client, Executor } = require("./${sdk}");
    const [executor, client] = [new Executor(), new Client()];
    executor.handler("job", (run) => run.write(process.env.NODE_OPTIONS));
    void executor.run();
    void client.ensure("job", { handler: "job" }).then(async () => {
      console.log((await client.trigger("job").wait()).output);
      await executor.stop();
    });
  `);
  const env = { BELFRY_ENDPOINT: endpoints, NODE_OPTIONS };
  const { stdout } = await exec(process.execPath, ["service.cjs"], { cwd: folder, env, timeout: 60_000, killSignal: "SIGKILL" });
  assert.equal(stdout, `${NODE_OPTIONS}\n`);
}

for (const options of ["--require ./metrics.cjs", '--import="./my tools/metrics.mjs"']) {
  test(`a preload that opens a port does not end the executor: ${options}`, () => runsJob("installed", options));
}

test("the executor's thread keeps Yarn's preload and the other flags", async () => {
  await runsJob("sdk", "--require ./.pnp.cjs --use-openssl-ca -r ./metrics.cjs --dns-result-order ipv4first");
  assert.equal(readFileSync(join(folder, "order"), "utf8"), "ipv4first");
});

test("the executor's thread gets the preloads if it cannot find its files without them", async () => {
  await runsJob("sdk", "--require ./resolver.cjs");
});
