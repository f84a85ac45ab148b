// Package attempt carries out the code of one attempt: its context, its time limit, its output and its result.
package attempt

import (
	"context"
	"errors"
	"fmt"
	"runtime/debug"
	"strings"
	"sync"
	"time"
	"unicode"
	"unicode/utf8"

	"belfry.example/go/belfryv1"
)

// These are limits of the contract.
const (
	messageBytesMax = 1024
	noteBytesMax    = 256
	outputBytesMax  = 64 << 10
)

// These are the causes for which the context of an attempt ends.
var (
	ErrCancelled = errors.New("the run was cancelled")
	ErrTimedOut  = errors.New("the attempt timeout has passed")
	ErrGraceOver = errors.New("the executor is stopping, and its grace period is over")
)

// Terms are the limits of an attempt.
type Terms struct {
	// Timeout counts from the start, and from each extension. 0 means no limit.
	Timeout time.Duration
	// Longest limits extensions. It counts from the start.
	Longest time.Duration
}

// Attempt is safe for concurrent use.
type Attempt struct {
	ctx    context.Context
	cancel context.CancelCauseFunc
	terms  Terms

	mu       sync.Mutex
	beganAt  time.Time
	deadline time.Time
	timer    *time.Timer
	// cancelled is a cancel that came after the end of the grace period, and goes before it.
	cancelled  error
	isExtended bool
	hasEnded   bool
	note       string
	mask       mask
	// tail has the end of the output, and written the size of all of it.
	tail    []byte
	written uint64
}

type contextKey struct{}

// New starts the time limit of an attempt.
func New(parent context.Context, terms Terms) *Attempt {
	a := &Attempt{terms: terms, beganAt: time.Now()}
	a.ctx, a.cancel = context.WithCancelCause(context.WithValue(parent, contextKey{}, a))
	a.deadline = a.beganAt.Add(terms.Timeout)
	if terms.Timeout > 0 {
		a.mu.Lock()
		defer a.mu.Unlock()
		a.timer = time.AfterFunc(terms.Timeout, a.expire)
	}
	return a
}

// From returns the attempt of a handler's context, or nil.
func From(ctx context.Context) *Attempt {
	a, _ := ctx.Value(contextKey{}).(*Attempt)
	return a
}

// CarryOut runs the code, and then calls `ended` once, even after a panic or runtime.Goexit.
func (a *Attempt) CarryOut(code func(context.Context) error, ended func(*belfryv1.Completion)) {
	var err error
	hasReturned := false
	defer func() {
		if !hasReturned {
			err = crashOf(recover())
			fmt.Fprintf(a, "%v\n\n%s", err, debug.Stack())
		}
		ended(a.finish(err))
	}()
	err = code(a.ctx)
	hasReturned = true
}

// Stop tells the code to end. The first cause counts, except that a cancel goes before the end of the grace period.
func (a *Attempt) Stop(cause error) {
	a.mu.Lock()
	if errors.Is(cause, ErrCancelled) && context.Cause(a.ctx) == ErrGraceOver {
		a.cancelled = cause
	}
	a.mu.Unlock()
	a.cancel(cause)
}

// Extend moves the deadline to one timeout from now (EXTEND-1), but not beyond the longest time (EXTEND-2).
func (a *Attempt) Extend() {
	a.mu.Lock()
	defer a.mu.Unlock()
	wanted := a.beganAt.Add(min(time.Since(a.beganAt)+a.terms.Timeout, a.terms.Longest))
	if a.ctx.Err() == nil && wanted.After(a.deadline) {
		a.deadline, a.isExtended = wanted, true
	}
}

// Progress keeps a note as one line without secrets.
func (a *Attempt) Progress(note string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.note = cut(strings.Join(strings.FieldsFunc(a.mask.text(note), unicode.IsControl), " "), noteBytesMax)
}

// News returns the last note, and the deadline if it was extended.
func (a *Attempt) News() (note string, extendedTo time.Time) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.isExtended {
		return a.note, a.deadline
	}
	return a.note, time.Time{}
}

// Hide masks a secret from now on.
func (a *Attempt) Hide(name, value string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.mask.add(name, value)
}

// Write adds to the output. It drops all that comes after the end of the attempt.
func (a *Attempt) Write(data []byte) (int, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if !a.hasEnded {
		a.show(a.mask.take(data))
	}
	return len(data), nil
}

// OutputFrom returns a copy of the output from a position on, or else from the first byte that is kept.
func (a *Attempt) OutputFrom(wanted uint64) (position uint64, data []byte) {
	a.mu.Lock()
	defer a.mu.Unlock()
	tail := last(a.tail)
	first := a.written - uint64(len(tail))
	if wanted < first || wanted > a.written {
		wanted = first
	}
	return wanted, append([]byte(nil), tail[wanted-first:]...)
}

func (a *Attempt) show(data []byte) {
	a.written += uint64(len(data))
	if len(a.tail) > 2*outputBytesMax {
		a.tail = append(a.tail[:0], last(a.tail)...)
	}
	a.tail = append(a.tail, last(data)...)
}

func (a *Attempt) expire() {
	a.mu.Lock()
	defer a.mu.Unlock()
	if left := time.Until(a.deadline); left > 0 && !a.hasEnded {
		a.timer.Reset(left)
	} else {
		a.cancel(ErrTimedOut)
	}
}

func (a *Attempt) finish(err error) *belfryv1.Completion {
	// The methods of an error are the handler's code, and may write output. So they run outside the lock.
	ending := endingOf(err)
	a.mu.Lock()
	defer a.mu.Unlock()
	told := context.Cause(a.ctx)
	if a.cancelled != nil {
		told = a.cancelled
	}
	a.hasEnded = true
	a.cancel(nil)
	if a.timer != nil {
		a.timer.Stop()
	}
	completion := ending.completion(told)
	a.show(a.mask.rest())
	completion.Message = Message(a.mask.text(completion.Message))
	completion.OutputTail, completion.OutputBytes = last(a.tail), a.written
	return completion
}

// Message makes a text fit for a completion (RESULT-3).
func Message(text string) string { return cut(text, messageBytesMax) }

// cut shortens a text between two characters. It also makes it UTF-8, without which protobuf refuses the whole message.
func cut(text string, bytes int) string {
	text = strings.ToValidUTF8(text, "\uFFFD")
	if len(text) <= bytes {
		return text
	}
	for !utf8.RuneStart(text[bytes]) {
		bytes--
	}
	// A slice would keep the whole text in memory.
	return strings.Clone(text[:bytes])
}

func last(output []byte) []byte { return output[max(0, len(output)-outputBytesMax):] }
