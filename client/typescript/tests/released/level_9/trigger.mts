import { Client } from "belfry-sdk";

const client = new Client();
const run = await client.trigger("invoice").wait({ timeout: "1m" });
console.log(run.state, run.output);

const tomorrow = new Date(Date.now() + 86_400_000);
await client.remind("order-4711", tomorrow, "invoice", { customer: 12 });
