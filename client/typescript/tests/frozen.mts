// An executor whose event loop is blocked until the file GATE exists. Its handlers note their starts in WITNESS.
import { appendFileSync, existsSync } from "node:fs";
import { Executor } from "belfry-sdk";

const { GATE = "", WITNESS = "" } = process.env;
const executor = new Executor({ slots: 2 });
executor.handler("gate", () => {
  appendFileSync(WITNESS, "blocked");
  while (!existsSync(GATE)) Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 1);
});
executor.handler("late", () => { appendFileSync(WITNESS, " late"); });
await executor.run();
