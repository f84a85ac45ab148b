package belfry

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"slices"

	"belfry.example/go/internal/attempt"
)

// LogHandler passes all records on to next. It also writes those with a handler's context to the output of that run,
// from the level Info on, and lower ones if next takes them. [Hide] applies to the output, and not to next.
//
// The output gets each record before next does, so a ReplaceAttr of next hides nothing in it. A [slog.LogValuer] does,
// and so does a handler around this one.
//
// The first handler of slog writes through the package log, and deadlocks inside a new default logger. If next is that
// one, a text handler on stderr takes its place.
func LogHandler(next slog.Handler) slog.Handler {
	if fmt.Sprintf("%T", next) == "*slog.defaultHandler" {
		next = slog.NewTextHandler(os.Stderr, nil)
	}
	return &logHandler{next: next}
}

type logHandler struct {
	next slog.Handler
	// steps has the calls of WithAttrs and WithGroup, to be repeated for each run.
	steps []func(slog.Handler) slog.Handler
}

func (h *logHandler) Enabled(ctx context.Context, level slog.Level) bool {
	return h.next.Enabled(ctx, level) || level >= slog.LevelInfo && attempt.From(ctx) != nil
}

func (h *logHandler) Handle(ctx context.Context, record slog.Record) error {
	if current := attempt.From(ctx); current != nil {
		var output slog.Handler = slog.NewTextHandler(current, nil)
		for _, step := range h.steps {
			output = step(output)
		}
		// Writes to the output do not fail.
		_ = output.Handle(ctx, record)
		if !h.next.Enabled(ctx, record.Level) {
			return nil
		}
	}
	return h.next.Handle(ctx, record)
}

func (h *logHandler) WithAttrs(attrs []slog.Attr) slog.Handler {
	return h.with(func(inner slog.Handler) slog.Handler { return inner.WithAttrs(slices.Clone(attrs)) })
}

func (h *logHandler) WithGroup(name string) slog.Handler {
	return h.with(func(inner slog.Handler) slog.Handler { return inner.WithGroup(name) })
}

func (h *logHandler) with(step func(slog.Handler) slog.Handler) slog.Handler {
	return &logHandler{next: step(h.next), steps: append(slices.Clip(h.steps), step)}
}
