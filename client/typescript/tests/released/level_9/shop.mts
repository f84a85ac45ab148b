import { Executor, NoRetry, schedule } from "belfry-sdk";
import { z } from "zod";

const executor = new Executor({ slots: 8 });

const Order = z.object({ customer: z.number() });
const invoice = executor.handler("invoice", { input: Order }, (run, order) => {
  if (order.customer < 1) throw new NoRetry(`there is no customer ${order.customer}`);
  console.log("an invoice for customer", order.customer, "as of", run.nominalTime);
});

const daily = schedule("invoice", { cron: "0 9 * * 1-5", tz: "Europe/Berlin", handler: invoice, payload: { customer: 7 } });
executor.declare("shop", [daily]);
await executor.run();
