import { executor } from "../handlers.mjs";

// A route that imported the executor would get its own copy.
globalThis.executor = executor;

// Next.js exits at a signal without waiting for runs, so it gets the signal after the drain.
for (const signal of ["SIGTERM", "SIGINT"]) {
  const listeners = process.listeners(signal);
  process.removeAllListeners(signal).on(signal, async () => {
    await executor.stop();
    for (const listener of listeners) listener(signal);
  });
}
// Next.js only logs an unhandled error, and would go on without an executor.
executor.run({ signals: false }).catch((error) => {
  console.error(error);
  process.exit(1);
});
