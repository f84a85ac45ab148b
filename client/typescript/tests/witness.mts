// An executor whose runs leave a line in a file when they begin, and another one when they end.
import { appendFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { Executor } from "belfry-sdk";

const file = process.env.WITNESS ?? "";
const executor = new Executor({ slots: 32 });
executor.handler("witness", async ({ name, signal }) => {
  appendFileSync(file, `began ${name} ${process.pid}\n`);
  await sleep(Math.random() * 400, undefined, { signal });
  appendFileSync(file, `ended ${name} ${process.pid}\n`);
});
await executor.run();
