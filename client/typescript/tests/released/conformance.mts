// The executor of the conformance suite: the handlers that docs/protocol.md describes.
import { existsSync, writeSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { Executor, NotStarted, ResultUnknown, type Run, Unanswered } from "belfry-sdk";

const executor = new Executor({ slots: 8, grace: "10s", namespaces: ["conformance"] });
const textOf = (run: Run) => Buffer.from(run.payload).toString();

/** Runs the code of a handler between the two lines that the judge reads. */
const told = (work: (payload: string, run: Run) => unknown) => async (run: Run) => {
  writeSync(1, `began ${run.name} ${run.fencingToken}\n`);
  run.write(run.payload);
  try {
    await work(textOf(run), run);
  } finally {
    writeSync(1, `ended ${run.name} ${run.fencingToken}\n`);
  }
};

executor.handler("succeed", told(() => undefined));
executor.handler("fail", told((text) => { throw new Error(text); }));
executor.handler("unknown", told((text) => { throw new ResultUnknown(text); }));
executor.handler("unanswered", told((text) => { throw new Unanswered(text); }));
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

// The judge is gone when stdin ends.
process.stdin.on("end", () => process.exit(1)).resume();
await executor.run();
process.stdin.destroy();
