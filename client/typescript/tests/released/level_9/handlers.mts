// The executor of the web services beside this file. MAILER is the address of a service that sends mail.
import { Executor, schedule } from "belfry-sdk";

export const executor = new Executor({ slots: 4 });

const digest = executor.handler("digest", async ({ periodKey, signal }) => {
  const headers = { "Idempotency-Key": periodKey };
  const response = await fetch(new URL("/digest", process.env.MAILER), { method: "POST", headers, signal });
  if (!response.ok) throw new Error(`the mailer answered ${response.status}`);
});

executor.declare("shop", [schedule("digest", { cron: "0 7 * * 1", handler: digest })]);
