// The service that tests/sdks/clients/test_services.py describes, with this SDK.
import { existsSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { Client, Executor, schedule } from "belfry-sdk";

const { OWNER = "", ROLE } = process.env;
const RETRIED = { retries: 50, retryBackoff: "200ms", retryMaxBackoff: "1s" } as const;
const executor = new Executor({ slots: 4, grace: "1s" });

const mail = executor.handler("mail", ({ name, attempt }) => {
  console.log(`${name} ${attempt}`);
  if (existsSync("broken")) throw new Error("the mail server is down");
});
const order = executor.handler("order", () => new Client().remind("reminder", new Date(), mail, undefined, RETRIED));
executor.handler("hand-on", () => ["finish"].map(async (file) => {
  console.log("began");
  while (!existsSync(file)) await sleep(200);
  console.log("ended");
}));
executor.handler("endless", async ({ signal }) => {
  console.log("began");
  await sleep(3_600_000, undefined, { signal });
});

const schedules = [schedule(`${OWNER}-order`, { byHand: true, handler: order })];
if (ROLE === "worker") schedules.push(schedule(`${OWNER}-mail`, { every: "1s", handler: mail, ...RETRIED }));
executor.declare(OWNER, schedules);
await executor.run();
