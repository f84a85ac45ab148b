// The executor inside a web service that is stopped. slow-hosts.mts has the hosts that the gate leaves out.
import assert from "node:assert/strict";
import { cpSync, symlinkSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { Service } from "./service.mjs";
import { Cluster, exec, folder, own } from "./surroundings.mjs";

const cluster = await Cluster.start(1);

for (const host of ["examples", "tests/released"].flatMap((it) => [`${it}/express`, `${it}/fastify`])) {
  test(`${host} finishes its run at SIGTERM, and exits`, async (t) => {
    const service = await Service.prepare(t, cluster);
    assert.equal(await service.drains([`build/${host}.mjs`]), 0);
  });
}

// Next.js ends in the first way, and NestJS in the second.
for (const [exit, expected] of [["process.exit(3)", 3], ["process.kill(process.pid)", "SIGTERM"]] as const) {
  test(`each run that ${exit} abandons is logged`, async (t) => {
    const service = await Service.prepare(t, cluster);
    const program = `
      import { executor } from "./build/examples/handlers.mjs";
      process.once("SIGTERM", () => setImmediate(() => ${exit}));
      await executor.run();
    `;
    const { child, end } = service.start(["--input-type=module", "--eval", program]);
    const reported = await service.hold();
    await reported.finish();
    const first = await service.hold();
    const second = await service.hold();
    child.kill("SIGTERM");
    assert.equal(await end, expected);
    assert.deepEqual(service.abandoned(), [first.name, second.name]);
  });
}

test("without the file of its thread, as in a bundle, the executor says what to do", async () => {
  cpSync(own("dist"), join(folder, "bundle"), { recursive: true, filter: (file) => !file.endsWith("link.js") });
  symlinkSync(own("node_modules"), join(folder, "node_modules"));
  const options = { cwd: folder, env: { BELFRY_ENDPOINT: cluster.endpoints } };
  const running = exec(process.execPath, ["--eval", 'new (require("./bundle").Executor)().run()'], options);
  await assert.rejects(running, /mark it as external/);
});
