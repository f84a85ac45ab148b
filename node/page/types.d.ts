// The messages of the contract (proto/proto/belfry/v1) as the API writes them: names in snake_case, enums by name, times
// as RFC 3339, durations as `3600s`, default fields left out. For the type checker only: browsers never load this file.

export type State =
  | "DUE" | "RUNNING" | "SUCCEEDED" | "FAILED" | "TIMED_OUT" | "UNKNOWN" | "SKIPPED" | "MERGED" | "EXPIRED" | "CANCELLED";

export interface Verdict { actor?: string; reason?: string; time?: string }

export interface Run {
  name: string;
  state: State;
  reason_text?: string;
  trigger?: string;
  nominal_time: string;
  scheduled_time: string;
  window_start_time?: string;
  create_time?: string;
  begin_time?: string;
  end_time?: string;
  merged_into?: string;
  attempt?: number;
  executor?: string;
  executor_name?: string;
  exit_code?: number;
  message?: string;
  output_tail?: string;
  output_tail_base64?: string;
  output_bytes?: number;
  output_note?: string;
  output_file?: { host: string; path: string };
  idempotency_key?: string;
  fencing_token?: number;
  params?: Record<string, string>;
  actor?: string;
  progress?: string;
  repeats?: string;
  repeated_by?: string;
  period?: Period;
  cancel?: Verdict;
  resolution?: Verdict;
}

export interface Period {
  start_time?: string;
  end_time: string;
  state: "SERVED" | "OPEN" | "OWED" | "EXCUSED" | "UNKNOWN" | "BLURRED";
  cause?: string;
  count?: number;
  owing?: boolean;
  text?: string;
  run?: string;
  actor?: string;
  run_time?: string;
  schedule?: string;
}

export interface Coverage { periods?: Period[]; owed_count?: number }

export interface Rule {
  cron?: { expression: string; resolved_expression?: string; allow_never?: boolean };
  quartz?: { expression: string; allow_never?: boolean };
  interval?: { every: string; phase?: string };
  at_time?: string;
  at_local_time?: string;
  calendar?: {
    years?: number[]; months?: number[]; month_days?: number[]; weekdays?: { day: string; nth?: number }[]; times?: string[];
  };
  fixed_delay?: { delay: string };
}

export interface Timing {
  include?: Rule[];
  exclude?: Rule[];
  time_zone?: string;
  calendars?: { calendar: string; mode?: string }[];
  start_time?: string;
  end_time?: string;
  spread?: string;
}

export interface Command {
  argv?: string[];
  shell?: string;
  environment?: Record<string, string>;
  secrets?: Record<string, string>;
  working_directory?: string;
  user?: string;
  stdin?: string;
}

export interface Target {
  command?: Command;
  http?: { url: string; method?: string; headers?: Record<string, string>; secret_headers?: Record<string, string>; body?: string };
  handler?: { handler: string; payload?: string };
  container?: { image: string; command?: Command };
}

export interface Status {
  items?: { summary?: string };
  next_times?: string[];
  dependents?: string[];
  leader_time_zone?: string;
  due_count?: number;
  running_count?: number;
  succeeded_count?: number;
  unsuccessful_count?: number;
  not_started_count?: number;
  last_failure_time?: string;
  warnings?: string[];
  consecutive_failures?: number;
  freeze?: { calendar: string; end_time?: string };
  recent?: string;
  words?: { timing?: string; target?: string; circumstances?: string[]; settings?: { label: string; text: string }[] };
  oldest_owed_time?: string;
  holds?: Pause[];
}

export interface Pause { reason?: string; actor?: string; pause_time?: string; until?: string; skipped_count?: number }

export interface Schedule {
  name: string;
  etag?: string;
  generation?: number;
  labels?: Record<string, string>;
  description?: string;
  timing: Timing;
  after?: { schedule: string; when?: string }[];
  target: Target;
  params?: { name: string; default_value?: string; required?: boolean; choices?: string[] }[];
  pool?: string;
  policies?: { attempt_timeout?: string };
  liveness?: { warn_after?: string };
  priority?: number;
  max_runs?: number;
  executor_labels?: Record<string, string>;
  state: "ACTIVE" | "PAUSED" | "COMPLETED";
  pause?: Pause;
  status?: Status;
}

export interface Change {
  id: number;
  change_time: string;
  method: string;
  resource: string;
  caller?: string;
  person?: string;
  actor?: string;
  address?: string;
  reason?: string;
  former?: Schedule;
}

export interface Step { text?: string; action?: string; subject?: string; time?: string; first_time?: string; command?: string }

export interface Concern {
  cause: string;
  subject?: string;
  text?: string;
  remedy?: string;
  since?: string;
  schedule_count?: number;
  schedules?: string[];
  runs?: string[];
  can_wait?: boolean;
  steps?: Step[];
}

export interface Attention {
  concerns?: Concern[];
  further_count?: number;
  schedule_count?: number;
  next_time?: string;
  next_schedule?: string;
  all_clear?: boolean;
  headline?: string;
  summary?: string;
  unjudged?: string[];
  urgent_count?: number;
  past_concerns?: Concern[];
  /** Set by `readLatest`. */
  is_stale?: boolean;
}

export interface Fact {
  kind: string;
  time?: string;
  run?: string;
  state?: State;
  duration?: string;
  sentence?: string;
}

export interface Explanation {
  finding: string;
  time_zone?: string;
  run?: Run;
  stands_for?: Run;
  facts?: Fact[];
  concerns?: Concern[];
  steps?: Step[];
  unjudged?: string[];
}

export interface Fire { time: string; local_time?: string; note?: string }

export interface Preview { description?: string; warnings?: string[]; fires?: Fire[]; added?: Fire[]; removed?: Fire[] }

export interface Backfill {
  name: string;
  state?: string;
  reason?: string;
  actor?: string;
  instant_count?: number;
  created_count?: number;
  present_count?: number;
  unsuccessful_count?: number;
  changed_by?: string;
  change_reason?: string;
  left_out?: Period[];
}

export interface Channel {
  name: string;
  etag?: string;
  description?: string;
  selector?: string;
  urgent_only?: boolean;
  remind?: string;
  every_run?: string[];
  cluster?: boolean;
  status?: {
    last_delivery_time?: string; last_error?: string; last_error_time?: string; pending_count?: number;
    incidents?: { text?: string; delivery_time?: string }[];
  };
}

export interface Node {
  node_id: number;
  api_address?: string;
  voter?: boolean;
  leader?: boolean;
  matched_index?: number;
  silent_ms?: number;
  clock_ahead_ms?: number;
  answers?: boolean;
}

export interface Executor {
  executor_id: string;
  display_name?: string;
  pool: string;
  handlers?: string[];
  slots?: number;
  running?: number;
  version?: string;
  draining?: boolean;
  labels?: Record<string, string>;
  namespaces?: string[];
  refusal?: string;
}

export interface Cluster {
  cluster_id: string;
  node_id: number;
  leader_id?: number;
  version?: string;
  nodes?: Node[];
  executors?: Executor[];
  schedule_count?: number;
  due_count?: number;
  running_count?: number;
  applied_index?: number;
  now: string;
  writable?: boolean;
  clock_offset_max_ms?: number;
}

export interface Pool {
  name: string;
  etag?: string;
  description?: string;
  slots?: number;
  rate?: { count: number; per: string };
  pause?: Verdict;
  running_count?: number;
}

export interface Namespace {
  name: string;
  running_max?: number;
  schedules_max?: number;
  weight?: number;
  running_count?: number;
  schedule_count?: number;
}

export interface Forecast {
  from_time: string;
  step?: string;
  partial?: boolean;
  pools?: { pool: string; counts?: number[] }[];
  steps?: { schedules?: string[]; schedule_count?: number }[];
}

export interface Mark { cell?: number; kind: string; time: string; subject?: string; text: string }

export interface Lane {
  name?: string;
  cells?: { index?: number; outcome: string; text: string }[];
  marks?: Mark[];
  text?: string;
  further_count?: number;
}

export interface Timeline {
  from_time: string;
  to_time: string;
  step: string;
  lanes?: Lane[];
  further_count?: number;
  summary: string;
  whole_from_time?: string;
}

export interface Caller {
  kind: "ANYBODY" | "KEY_HOLDER" | "ACCOUNT";
  account?: { name: string; admin?: boolean; namespaces?: Record<string, string> };
  person?: string;
  session_kind?: "BROWSER" | "COMMAND_LINE";
}

/** A page, from the moment at which its address is opened until another one is. */
export interface Page {
  title: string;
  /** Milliseconds between two loads. */
  every: number;
  /** Reads what the page shows. */
  load(): Promise<void>;
  /** Builds the nodes of the page. Pure but for the page's own state. */
  draw(): Child[];
  /** The stream of changes that the page wants now. */
  stream?(): { path: string; revision?: number; receive(message: any): void } | undefined;
}

/** What a page gets from the shell around it. */
export interface Shell {
  /** The path behind `#/`, without the query. */
  path: string;
  query: URLSearchParams;
  cluster: Cluster | undefined;
  /** True if the last load that succeeded is too old to be trusted. */
  isOld: boolean;
  /** Draws the page anew, with the data that it has. */
  redraw(): void;
  /** Loads the page anew. */
  reload(): Promise<void>;
}

export type Child = globalThis.Node | string | number | false | null | undefined | Child[];
