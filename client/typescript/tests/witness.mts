// An executor whose runs leave a line in a file when they begin, and another one when they end.
import { appendFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { Executor } from "belfry-sdk";

let seed = Number(process.env.BELFRY_TEST_SEED ?? "1");

/** Stands in for `Math.random`, which takes no seed. The constants are those of Numerical Recipes. */
function random(): number {
  seed = (seed * 1_664_525 + 1_013_904_223) % 2 ** 32;
  return seed / 2 ** 32;
}

const file = process.env.WITNESS ?? "";
const executor = new Executor({ slots: 32 });
executor.handler("witness", async ({ name, signal }) => {
  appendFileSync(file, `began ${name} ${process.pid}\n`);
  // A blocked event loop keeps other runs between their lease and their start.
  if (random() < 0.02) Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 200);
  await sleep(random() * 400, undefined, { signal });
  appendFileSync(file, `ended ${name} ${process.pid}\n`);
});
await executor.run();
