package attempt

// This file follows the table "Results of handlers" in proto/executors.md.

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"strings"

	"belfry.example/go/belfryv1"
)

// This limit on the search for marks is far above any batch of joined errors, but errors can form a cycle.
const searchedMax = 250_000

// Mark is a set of the facts that an error says about its run.
type Mark uint8

// These marks are those of the manual.
const (
	NoRetry Mark = 1 << iota
	NotStarted
	Unknown
	Unanswered
	crashed
)

// Marked is an error with a mark.
type Marked struct {
	Mark Mark
	Err  error
}

func (m *Marked) Error() string {
	if m.Err == nil {
		return "the handler gave no reason"
	}
	return m.Err.Error()
}

func (m *Marked) Unwrap() error { return m.Err }

// Is lets errors.Is find the mark by a target that has only that mark.
func (m *Marked) Is(target error) bool {
	probe, ok := target.(probe)
	return ok && Mark(probe) == m.Mark
}

// probe is the target of a search for a mark.
type probe Mark

func (probe) Error() string { return "a mark" }

// ending is the way in which code has ended.
type ending struct {
	hasFailed bool
	marks     Mark
	text      string
}

// crashOf describes the value of a panic. Only runtime.Goexit gives nil.
func crashOf(value any) error {
	switch value := value.(type) {
	case nil:
		return &Marked{crashed, errors.New("the handler ended without returning, as by runtime.Goexit")}
	case error:
		return &Marked{crashed, fmt.Errorf("panic: %w", value)}
	default:
		return &Marked{crashed, fmt.Errorf("panic: %v", value)}
	}
}

func endingOf(err error) ending {
	if err == nil {
		return ending{}
	}
	// The package fmt survives a panic in Error.
	text := fmt.Sprint(err)
	if value := reflect.ValueOf(err); value.Kind() == reflect.Pointer && value.IsNil() {
		text = fmt.Sprintf("the handler returned a nil %T, which is not a nil error", err)
	}
	return ending{hasFailed: true, marks: marksIn(err), text: text}
}

func marksIn(err error) Mark {
	var marks Mark
	found := []error{err}
	for i := 0; i < len(found) && i < searchedMax; i++ {
		if marked, ok := found[i].(*Marked); ok {
			// A caller may have had effects of its own, so NotStarted does not count inside another error.
			if i == 0 || marked.Mark != NotStarted {
				marks |= marked.Mark
			}
		} else {
			marks |= marksBehindIs(found[i])
		}
		if len(found) < searchedMax {
			found = append(found, inner(found[i])...)
		}
	}
	return marks
}

// marksBehindIs asks an error that has its own search. Unwrap does not show the errors in many lists of errors.
func marksBehindIs(err error) (marks Mark) {
	// Is of a nil pointer may panic.
	defer func() { _ = recover() }()
	if list, ok := err.(interface{ Is(error) bool }); ok {
		for _, mark := range []Mark{Unknown, Unanswered, NoRetry} {
			if list.Is(probe(mark)) {
				marks |= mark
			}
		}
	}
	return marks
}

func inner(err error) []error {
	// Unwrap of a nil pointer may panic. Such an error has nothing inside.
	defer func() { _ = recover() }()
	switch err := err.(type) {
	case interface{ Unwrap() error }:
		return []error{err.Unwrap()}
	case interface{ Unwrap() []error }:
		return err.Unwrap()
	}
	return nil
}

// completion gives the most cautious result. `told` is the cause for which the code was told to end, or nil.
func (e ending) completion(told error) *belfryv1.Completion {
	if !e.hasFailed {
		return &belfryv1.Completion{Result: belfryv1.Completion_SUCCEEDED}
	}
	isLate := errors.Is(told, ErrTimedOut)
	c := &belfryv1.Completion{Result: belfryv1.Completion_FAILED, Message: e.words(told)}
	switch {
	// An unanswered request that must not be sent again stays unknown.
	case e.marks&Unknown != 0, e.marks&Unanswered != 0 && e.marks&NoRetry != 0:
		c.Detail = belfryv1.Completion_UNKNOWN
	case isLate && e.marks == NotStarted:
		c.Detail = belfryv1.Completion_BLOCKED
	case isLate:
		c.Result = belfryv1.Completion_TIMED_OUT
	case e.marks&Unanswered != 0:
		c.Detail = belfryv1.Completion_UNANSWERED
	case e.marks&NoRetry != 0:
		c.NonRetryable = true
	// Many libraries report the end of a context by an error of their own, such as "signal: killed".
	case errors.Is(told, ErrCancelled) && e.marks&crashed == 0:
		c.Result = belfryv1.Completion_CANCELLED
	case e.marks == NotStarted:
		c.Result, c.Detail = belfryv1.Completion_NOT_STARTED, belfryv1.Completion_BLOCKED
	}
	isPlainFailure := c.Result == belfryv1.Completion_FAILED && c.Detail == belfryv1.Completion_DETAIL_UNSPECIFIED
	if isPlainFailure && errors.Is(told, ErrGraceOver) {
		c.Detail = belfryv1.Completion_KILLED
	}
	return c
}

func (e ending) words(told error) string {
	switch {
	case told == nil || strings.Contains(e.text, told.Error()):
		return e.text
	case !e.hasFailed || e.text == context.Canceled.Error():
		return told.Error()
	}
	return told.Error() + ": " + e.text
}
