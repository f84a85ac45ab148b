package belfry

import (
	"bytes"
	"cmp"
	"context"
	"io"
	"maps"
	"time"

	"belfry.example/go/internal/attempt"
	"belfry.example/go/internal/link"
)

// Handler does the work of one attempt. It succeeds by returning nil, and fails by an error or a panic.
//
// Its context ends when the attempt must stop, and [context.Cause] says why. A handler that stops before its work is done
// must return an error, such as that of the context.
type Handler func(ctx context.Context, run Run) error

// [errors.Is] finds one of these in the [context.Cause] of a handler's context.
var (
	// ErrCancelled says that a person or an overlap policy has cancelled the run.
	ErrCancelled = attempt.ErrCancelled
	// ErrTimedOut says that the attempt has had its time. The context has no deadline, because [Extend] can move it.
	ErrTimedOut = attempt.ErrTimedOut
	// ErrGraceOver says that the process is stopping, and cannot wait any longer.
	ErrGraceOver = attempt.ErrGraceOver
)

// Run has the facts about one attempt of a run. Its times are in the zone of the process, as that of [time.Now] is.
type Run struct {
	// Name is the resource name, which includes the namespace and the schedule.
	Name      string
	Namespace string
	// Schedule is SCHEDULE@ITEM for an item.
	Schedule string
	// Item is the item to work on, if the schedule has items.
	Item string

	// NominalTime is the instant that the run is for, however late it is. Use it in place of the clock.
	NominalTime time.Time
	// ScheduledTime is the instant at which the run was meant to begin.
	ScheduledTime time.Time
	// WindowStart is the last instant before the time that the run stands for.
	WindowStart time.Time
	// MergedCount is the number of older instants that were merged into this run.
	MergedCount int

	// Attempt counts from 1 to MaxAttempts.
	Attempt     int
	MaxAttempts int
	// PeriodKey names the work. It is equal for all attempts, repairs and backfills of one period. Guard effects with it.
	// A run for several periods has the key of the newest.
	PeriodKey string
	// IdempotencyKey is equal to PeriodKey.
	IdempotencyKey string
	// FencingToken is larger for every later attempt of the schedule.
	FencingToken uint64

	// Manual is true if the run was triggered.
	Manual bool
	// Backfill is true if the run makes up for an instant of the past.
	Backfill bool
	// TraceParent is the W3C header traceparent for the spans of this attempt. It is empty if the cluster sends no traces.
	TraceParent string
	// Payload is that of the schedule. [Typed] decodes it.
	Payload []byte
	// Params has the values of the schedule's parameters.
	Params map[string]string
}

// Progress notes for people how far the run of a handler's context is. The note is cut to one line of 256 bytes.
func Progress(ctx context.Context, note string) {
	if current := attempt.From(ctx); current != nil {
		current.Progress(note)
	}
}

// Extend starts the timeout of the attempt again, because it makes progress. The cluster limits the whole time.
func Extend(ctx context.Context) {
	if current := attempt.From(ctx); current != nil {
		current.Extend()
	}
}

// Hide shows "[secret NAME]" in place of a value of 8 bytes or more, in the later output, notes and error of the run.
// Each line of a value counts by itself, so a shorter line stays visible.
func Hide(ctx context.Context, name, value string) {
	if current := attempt.From(ctx); current != nil {
		current.Hide(name, value)
	}
}

// Output returns the output of the run, whose last 64 KiB the cluster keeps. Outside a handler it is [io.Discard].
func Output(ctx context.Context) io.Writer {
	if current := attempt.From(ctx); current != nil {
		return current
	}
	return io.Discard
}

func runOf(offer link.Offer, token uint64) Run {
	grant, own := offer.Grant, offer.Own
	namespace, schedule := offer.Place()
	return Run{
		Name: own.Run, Namespace: namespace, Schedule: schedule, Item: grant.Item,
		NominalTime:   time.UnixMilli(own.NominalUnixMs),
		ScheduledTime: time.UnixMilli(own.ScheduledUnixMs),
		WindowStart:   time.UnixMilli(own.WindowStartUnixMs),
		MergedCount:   int(grant.MergedCount), Attempt: int(grant.Attempt), MaxAttempts: int(grant.MaxAttempts),
		PeriodKey: cmp.Or(own.PeriodKey, own.IdempotencyKey), IdempotencyKey: own.IdempotencyKey, FencingToken: token,
		Manual: grant.Manual, Backfill: grant.Backfill, TraceParent: grant.TraceParent,
		// Siblings share their grant, and a handler may change its copy.
		Payload: bytes.Clone(grant.Payload), Params: maps.Clone(grant.Params),
	}
}
