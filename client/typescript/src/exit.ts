// The end of the process, as executors see it: signals, and a last chance to log.

const SIGNALS = ["SIGTERM", "SIGINT"] as const;

const lastWords = new Set<() => void>();

/** Calls `log` if the process exits, or a second signal ends it. Returns a function that undoes this. */
export function atExit(log: () => void): () => void {
  lastWords.add(log);
  process.on("exit", log);
  return () => {
    lastWords.delete(log);
    process.off("exit", log);
  };
}

/**
 * Calls `stop` at the first SIGTERM or SIGINT. A second one ends the process, unless the program listens to it.
 * Returns a function that undoes this.
 *
 * NestJS sends the second signal itself, right after its shutdown hooks. Node emits no `exit` for a deadly signal, so this
 * catches it, logs, and sends it again.
 */
export function atSignal(stop: () => void): () => void {
  let isStopping = false;
  const undo = () => {
    for (const signal of SIGNALS) process.off(signal, listener);
  };
  const listener = (signal: NodeJS.Signals) => {
    if (!isStopping) {
      isStopping = true;
      stop();
      return;
    }
    undo();
    // Process 1 of a container ignores a signal for which it has no listener.
    if (process.listenerCount(signal) > 0 || process.pid === 1) return;
    for (const log of lastWords) log();
    process.kill(process.pid, signal);
  };
  for (const signal of SIGNALS) process.on(signal, listener);
  return undo;
}
