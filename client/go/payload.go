package belfry

import (
	"context"
	"encoding/json"
	"fmt"
)

// Target is the work of a schedule: a handler and its payload. [Typed.With] makes one.
type Target struct {
	Handler string
	Payload []byte
	mistake error
}

// Typed is the name of a handler whose payload is a T as JSON. Senders and the handler share one constant, so the
// compiler checks both:
//
//	const sendMail belfry.Typed[Mail] = "send-mail"
type Typed[T any] string

// Register adds the handler to a Cron. A run whose payload is no T fails without a retry. An empty payload is the zero T.
func (name Typed[T]) Register(c *Cron, handler func(ctx context.Context, run Run, payload T) error) {
	if handler == nil {
		c.Register(string(name), nil)
		return
	}
	c.Register(string(name), func(ctx context.Context, run Run) error {
		var payload T
		if len(run.Payload) > 0 {
			if err := json.Unmarshal(run.Payload, &payload); err != nil {
				return NoRetry(fmt.Errorf("the payload is no %T: %w", payload, err))
			}
		}
		return handler(ctx, run, payload)
	})
}

// With returns the target for a payload. If JSON cannot hold the payload, the call that gets the target returns the error.
func (name Typed[T]) With(payload T) Target {
	// A pointer finds the MarshalJSON of both kinds of receiver.
	encoded, err := json.Marshal(&payload)
	if err != nil {
		err = fmt.Errorf("the payload cannot be stored as JSON: %w", err)
	}
	return Target{Handler: string(name), Payload: encoded, mistake: err}
}
