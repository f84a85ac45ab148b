// The types of the page. For the type checker only: browsers never load this file.
// check.sh generates ./contract from proto/proto/belfry/v1, in its copy of this folder.
import type * as contract from "./contract";

export type * from "./contract";

export type Caller = contract.WhoAmIResponse;
export type Cluster = contract.ClusterStatus;
export type Executor = contract.ExecutorStatus;
export type Explanation = contract.RunExplanation;
export type Forecast = contract.FireForecast;
export type Lane = contract.Timeline_Lane;
export type Mark = contract.Timeline_Mark;
export type Node = contract.NodeStatus;
export type Preview = contract.TimingPreview;
export type State = contract.Run_State;

/** The page also makes fires of bare times. */
export type Fire = Partial<contract.Fire> & { time: string };

/** A pool that is not declared has only its name. */
export type Pool = Partial<contract.Pool> & { name: string };

export interface Attention extends contract.Attention {
  /** Set by `readLatest`. */
  is_stale?: boolean;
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
  /** True while it has changes that are not saved. */
  hasDraft?(): boolean;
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
  /** Puts the number of urgent concerns into the sidebar, which then need not ask for it. */
  showCount(attention: Attention): void;
  /** Loads the page anew. */
  reload(): Promise<void>;
}

export type Child = globalThis.Node | string | number | false | null | undefined | Child[];
