// Package belfrytest tries handlers without a cluster. It judges their errors, panics and output as an executor does.
package belfrytest

import (
	"cmp"
	"context"
	"crypto/rand"
	"time"

	belfry "belfry.example/go"
	"belfry.example/go/belfryv1"
	"belfry.example/go/internal/attempt"
)

// Outcome is the way in which an attempt has ended.
type Outcome string

// The cluster applies the schedule's retries to Failed, TimedOut and Unanswered.
const (
	Succeeded     Outcome = "succeeded"
	Failed        Outcome = "failed"
	FailedForGood Outcome = "failed for good"
	TimedOut      Outcome = "timed out"
	Cancelled     Outcome = "cancelled"
	NotStarted    Outcome = "not started"
	Unknown       Outcome = "unknown"
	Unanswered    Outcome = "unanswered"
)

// Result is the report that the cluster would get. Its texts have their secrets masked.
type Result struct {
	Outcome Outcome
	Message string
	Output  string
	// Progress is the last note.
	Progress string
	// Err is the error that the handler returned. It is nil after a panic.
	Err error
}

// Try carries out one attempt of a handler, such as that of [belfry.Cron.Handler]. The times, counts and keys that the
// run lacks are those of a first attempt now. Try panics if the handler is nil.
//
// To stop the attempt, end ctx with one of the causes [belfry.ErrCancelled], [belfry.ErrTimedOut] and
// [belfry.ErrGraceOver]. A success after the timeout counts.
func Try(ctx context.Context, handler belfry.Handler, run belfry.Run) Result {
	if handler == nil {
		panic("belfrytest: the handler is nil: check its name")
	}
	current := attempt.New(ctx, attempt.Terms{})
	var result Result
	done := make(chan *belfryv1.Completion, 1)
	// The handler has a goroutine of its own, because it may call runtime.Goexit.
	go current.CarryOut(func(ctx context.Context) error {
		result.Err = handler(ctx, filled(run))
		return result.Err
	}, func(completion *belfryv1.Completion) { done <- completion })
	completion := <-done
	result.Outcome, result.Message, result.Output = outcomeOf(completion), completion.Message, string(completion.OutputTail)
	result.Progress, _ = current.News()
	return result
}

func filled(run belfry.Run) belfry.Run {
	run.Namespace, run.Schedule = cmp.Or(run.Namespace, "default"), cmp.Or(run.Schedule, "trial")
	run.Name = cmp.Or(run.Name, "namespaces/"+run.Namespace+"/schedules/"+run.Schedule+"/runs/trial")
	run.NominalTime = cmp.Or(run.NominalTime, time.Now().Round(0))
	run.ScheduledTime, run.WindowStart = cmp.Or(run.ScheduledTime, run.NominalTime), cmp.Or(run.WindowStart, run.NominalTime)
	run.Attempt = cmp.Or(run.Attempt, 1)
	run.MaxAttempts, run.FencingToken = cmp.Or(run.MaxAttempts, run.Attempt), cmp.Or(run.FencingToken, 1)
	run.IdempotencyKey = cmp.Or(run.IdempotencyKey, "trial-"+rand.Text())
	run.PeriodKey = cmp.Or(run.PeriodKey, run.IdempotencyKey)
	return run
}

func outcomeOf(c *belfryv1.Completion) Outcome {
	switch {
	case c.Result == belfryv1.Completion_SUCCEEDED:
		return Succeeded
	case c.Result == belfryv1.Completion_TIMED_OUT:
		return TimedOut
	case c.Result == belfryv1.Completion_CANCELLED:
		return Cancelled
	case c.Result == belfryv1.Completion_NOT_STARTED:
		return NotStarted
	case c.Detail == belfryv1.Completion_UNKNOWN:
		return Unknown
	case c.Detail == belfryv1.Completion_UNANSWERED:
		return Unanswered
	case c.NonRetryable:
		return FailedForGood
	}
	return Failed
}
