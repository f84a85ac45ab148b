// The executor of the conformance suite: the handlers that proto/executors.md describes.
import { once } from "node:events";
import { existsSync, writeSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { Executor, NoRetry, NotStarted, ResultUnknown, type Run, schedule, Unanswered } from "belfry-sdk";

const executor = new Executor({ slots: 8, grace: "10s", namespaces: ["conformance"] });
const textOf = (run: Run) => Buffer.from(run.payload).toString();

/** Runs the code of a handler between the two lines that the judge reads. */
const told = (work: (payload: string, run: Run) => unknown) => async (run: Run) => {
  writeSync(1, `began ${run.name} ${run.fencingToken}\n`);
  run.write(run.payload);
  try {
    return await work(textOf(run), run);
  } finally {
    writeSync(1, `ended ${run.name} ${run.fencingToken}\n`);
  }
};

executor.handler("succeed", told(() => undefined));
executor.handler("fail", told((text) => { throw new Error(text); }));
executor.handler("unknown", told((text) => { throw new ResultUnknown(text); }));
executor.handler("unanswered", told((text) => { throw new Unanswered(text); }));
executor.handler("key", told((_, run) => { throw new Error(run.periodKey); }));
executor.handler("wait", told(async (file, { signal }) => {
  while (!existsSync(file)) await sleep(10, undefined, { signal });
}));
executor.handler("extend", told(async (file, run) => {
  while (!existsSync(file)) {
    run.extend();
    await sleep(10);
  }
}));
executor.handler("stubborn", told(async (file) => {
  while (!existsSync(file)) await sleep(10);
}));
// It blocks the event loop.
executor.handler("compute", told((millis) => {
  for (const end = performance.now() + Number(millis); performance.now() < end; );
}));
executor.handler("blocked", (run) => {
  if (!existsSync(textOf(run))) throw new NotStarted("the file is missing");
  return told(() => undefined)(run);
});

const ERRORS = { error: Error, "no-retry": NoRetry, "not-started": NotStarted, unknown: ResultUnknown, unanswered: Unanswered };
const errorOf = (name: string, cause?: Error) => new ERRORS[name as keyof typeof ERRORS](name, { cause });

// Acts out a case of the table in proto/executors.md.
executor.handler("table", told(async (payload, run) => {
  if (payload.includes(":") && !run.signal.aborted) await once(run.signal, "abort");
  const name = payload.replace(/.*:/, "");
  if (name === "return" || (name === "item" && run.item !== "b")) return;
  if (name === "item") throw new Error("the disk is full");
  if (name === "stop") run.check();
  const [inner = "", outer] = name.split(/\+|-(?=cause|context|group)/);
  if (outer === "cause") throw new Error("payout 7 failed", { cause: errorOf(inner) });
  if (outer === "group") throw new AggregateError([new Error("no account"), errorOf("error", errorOf(inner))], "payouts failed");
  if (outer === "context") {
    using bank = { pay: () => { throw errorOf(inner); }, [Symbol.dispose]: () => { throw new Error("the clean-up failed"); } };
    bank.pay();
  }
  throw outer ? errorOf(outer, errorOf(inner)) : errorOf(inner);
}));

async function* pages() {
  yield await Promise.resolve(1);
}
// The shape of an Observable of RxJS.
const observable = { subscribe: () => undefined, "@@observable": (): unknown => observable };
executor.handler("lazy", told((name) => {
  if (name === "lazy:futures") return [sleep(10).then(() => { throw new Error("the bank refuses"); })];
  return name === "lazy:generator" ? pages() : observable;
}));

if ("BELFRY_CONFORMANCE_DECLARE" in process.env) {
  executor.declare("conformance", [schedule("nightly", { cron: "0 2 * * *", handler: "succeed" })]);
}

// The judge is gone when stdin ends.
process.stdin.on("end", () => process.exit(1)).resume();
await executor.run();
process.stdin.destroy();
