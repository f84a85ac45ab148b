package link

import (
	"context"
	"strings"
	"time"

	"belfry.example/go/belfryv1"
)

// launch gives the code of each entry a goroutine of its own. Each goroutine starts the next one, so short handlers
// reuse a few stacks. A loop would allocate thousands of them before the first is free.
func (l *leases) launch(entries []*entry) {
	if len(entries) == 0 {
		return
	}
	l.handlers.Go(func() {
		l.launch(entries[1:])
		l.carryOut(entries[0])
	})
}

// carryOut reads the entry without the lock: only its own end changes the offer, token or attempt of a running entry.
func (l *leases) carryOut(e *entry) {
	code := func(ctx context.Context) error { return l.Work(ctx, e.Offer, e.token) }
	e.attempt.CarryOut(code, func(completion *belfryv1.Completion) {
		endedAt, result, message := time.Now(), completion.Result, completion.Message
		done := l.change()
		l.end(e, completion, endedAt)
		done()
		// A logger that blocks must not hold up the report.
		l.logEnd(e.Offer, result, message)
	})
}

func (l *leases) logEnd(offer Offer, result belfryv1.Completion_Result, message string) {
	if result == belfryv1.Completion_SUCCEEDED {
		return
	}
	log := l.Logger.Error
	if result == belfryv1.Completion_CANCELLED || result == belfryv1.Completion_NOT_STARTED {
		log = l.Logger.Warn
	}
	words := strings.ToLower(strings.ReplaceAll(result.String(), "_", " "))
	log("belfry: attempt "+words, "run", offer.Own.Run, "attempt", offer.Grant.Attempt, "error", message)
}
