// Errors that a handler throws, and errors that a call to the cluster ends with.

class Named extends Error {
  override name = this.constructor.name;
}

/** The reason of `run.signal` once the run must stop. */
export class Cancelled extends Named {}
/** Throw it in a handler for a failure that no further attempt can fix. */
export class NoRetry extends Named {}
/** Throw it in a handler that has had no effect at all. The same attempt is offered again after a back-off. */
export class NotStarted extends Named {}
/** Throw it in a handler whose work may or may not be done. The run becomes UNKNOWN, unless its schedule has another policy. */
export class ResultUnknown extends Named {}
/** Throw it if a request with the run's idempotency key got no answer. The retries apply, and then it is as ResultUnknown. */
export class Unanswered extends ResultUnknown {}

/** A call to the cluster failed. */
export class BelfryError extends Named {
  /** The cause for programs, such as SCHEDULE_NOT_FOUND. */
  reason?: string;
  /** Each wrong field with its mistake. */
  fields: { field: string; description: string }[] = [];
}

/** There is no such schedule or run. */
export class NotFound extends BelfryError {}
/** The name is taken. */
export class AlreadyExists extends BelfryError {}
/** The resource was changed in the meantime. Read it again. */
export class Conflict extends BelfryError {}
/** A value breaks a rule. `fields` says which. */
export class InvalidArgument extends BelfryError {}
/** The present state does not allow the call. */
export class FailedPrecondition extends BelfryError {}
/** The cluster does not know the caller. Give a token. */
export class Unauthenticated extends BelfryError {}
/** The account of the token may not do this. */
export class PermissionDenied extends BelfryError {}
/** A limit was hit. Nothing was done. */
export class ResourceExhausted extends BelfryError {}
/** Nodes answer, but they have no leader. Nothing was done. */
export class NoLeader extends BelfryError {}
/** No node answered. Nothing was done. */
export class Unreachable extends BelfryError {}
/** The token is for another cluster. The nodes did not see it. */
export class OtherCluster extends BelfryError {}
/** The answer was lost, so the change may have been made. */
export class OutcomeUnknown extends BelfryError {}
/** The wait for a run is over, and its end is not known. The run goes on. */
export class NotEnded extends BelfryError {}
