// The log of clients and executors.

export type Logger = Record<"info" | "warn" | "error", (message: string, error?: unknown) => void>;

export const CONSOLE: Logger = {
  info: () => undefined,
  warn: (message) => { console.warn(`belfry: ${message}`); },
  error: (message, ...error) => { console.error(`belfry: ${message}`, ...error.filter(Boolean)); },
};
