// The SDK of Belfry for TypeScript and JavaScript. docs/typescript.md is its manual.
export { Client } from "./client.js";
export type {
  ClientOptions, DeclareOptions, Outcome, Repair, RepairOptions, RunInfo, Triggered, WaitOptions, WatchOptions,
} from "./client.js";
export type { Given, Span } from "./codec.js";
export type * as api from "./contract.js";
export * from "./errors.js";
export { Executor, type ExecutorOptions, type HandlerOptions, type Trial } from "./executor.js";
export { FakeClient } from "./fake.js";
export type { Logger } from "./logger.js";
export type { Connection } from "./nodes.js";
export type { Around, Facts, Run, Schema } from "./run.js";
export { reminder, schedule } from "./settings.js";
export type { DeclaredSettings, Handler, NamedSchedule, ReminderSettings, Settings } from "./settings.js";
