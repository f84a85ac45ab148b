package belfry_test

import (
	"context"
	"log"
	"log/slog"
	"strings"
	"testing"

	belfry "belfry.example/go"
	"belfry.example/go/belfrytest"
	"belfry.example/go/internal/rig"
)

func TestOnlyRecordsOfTheRunBecomeItsOutput(t *testing.T) {
	var own strings.Builder
	next := slog.NewTextHandler(&own, &slog.HandlerOptions{Level: slog.LevelWarn})
	logger := slog.New(belfry.LogHandler(next)).With("service", "billing").WithGroup("bank")
	result := belfrytest.Try(t.Context(), func(ctx context.Context, _ belfry.Run) error {
		logger.DebugContext(ctx, "debug")
		logger.InfoContext(ctx, "info", "id", 7)
		logger.WarnContext(ctx, "warn")
		logger.Warn("elsewhere")
		return nil
	}, belfry.Run{})
	contains(t, result.Output, "msg=info service=billing bank.id=7\n")
	contains(t, result.Output, "msg=warn")
	equal(t, "the lines of the output", strings.Count(result.Output, "\n"), 2)
	contains(t, own.String(), "msg=warn")
	equal(t, "the lines of the program's log", strings.Count(own.String(), "\n"), 2)
}

func TestTheFirstHandlerOfSlogCanBeWrapped(t *testing.T) {
	defer log.SetFlags(log.Flags())
	defer log.SetOutput(log.Writer())
	defer slog.SetDefault(slog.Default())
	slog.SetDefault(slog.New(belfry.LogHandler(slog.Default().Handler())))
	results := make(chan belfrytest.Result, 1)
	go func() {
		results <- belfrytest.Try(t.Context(), func(ctx context.Context, _ belfry.Run) error {
			slog.InfoContext(ctx, "no deadlock")
			return nil
		}, belfry.Run{})
	}()
	contains(t, rig.Receive(t, results).Output, "no deadlock")
}
