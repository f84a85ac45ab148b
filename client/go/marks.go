package belfry

import "belfry.example/go/internal/attempt"

// NoRetry marks a failure that no further attempt can fix. The mark counts inside wrapped and joined errors.
// Like the other marks, it returns an error even for nil.
func NoRetry(err error) error { return &attempt.Marked{Mark: attempt.NoRetry, Err: err} }

// NotStarted says that the handler has had no effect at all. The same attempt is offered again after a back-off.
// The handler must return it unwrapped, because the code around it may have had effects of its own.
func NotStarted(err error) error { return &attempt.Marked{Mark: attempt.NotStarted, Err: err} }

// ResultUnknown says that the work may or may not be done. The run becomes UNKNOWN, unless its schedule has another
// policy. The mark counts inside wrapped and joined errors, and goes before all others.
func ResultUnknown(err error) error { return &attempt.Marked{Mark: attempt.Unknown, Err: err} }

// Unanswered says that a request with the run's idempotency key got no answer. The retries apply, and after the last one
// it is as [ResultUnknown]. The mark counts inside wrapped and joined errors. It does not count after the attempt's
// timeout, which makes the attempt TIMED_OUT. Give the request a shorter deadline of its own.
func Unanswered(err error) error { return &attempt.Marked{Mark: attempt.Unanswered, Err: err} }
