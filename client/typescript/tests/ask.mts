// Answers a question of tests/sdks/clients/test_answers.py with this SDK: ask ENDPOINT QUESTION NAME.
import { setTimeout as sleep } from "node:timers/promises";
import { Client, FailedPrecondition } from "belfry-sdk";

const [endpoints, question, name = ""] = process.argv.slice(2);
const client = new Client({ endpoints });

async function answer(): Promise<string | undefined> {
  if (question === "trigger") return (await client.trigger(name).wait()).state;
  if (question === "extra") return (await client.trigger(name, { extra: true, ignoreFreeze: true })).trigger;
  if (question === "repeat") {
    return client.repeat(name, "check").then(() => "REPEATED", (error: unknown) => {
      if (error instanceof FailedPrecondition) return error.reason;
      throw error;
    });
  }
  for (;;) {
    const { schedules, verdict } = await client.call("ReportRuns", { parent: name, summarize: true });
    if (verdict !== "INCOMPLETE") return `${String(schedules[0]?.discrepancyCount)},${verdict}`;
    await sleep(200);
  }
}

console.log(await answer());
