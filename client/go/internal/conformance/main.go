// Conformance is the executor for the conformance suite. It has the handlers that proto/executors.md describes.
package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log"
	"os"
	"os/signal"
	"strconv"
	"strings"
	"syscall"
	"time"

	belfry "belfry.example/go"
)

func main() {
	options := []belfry.Option{belfry.WithSlots(8), belfry.WithGrace(10 * time.Second), belfry.WithNamespace("conformance")}
	c := belfry.NewCron("", options...)
	if _, ok := os.LookupEnv("BELFRY_CONFORMANCE_DECLARE"); ok {
		c = belfry.NewCron("conformance", options...)
		c.Schedule("nightly", "0 2 * * *", belfry.Target{Handler: "succeed"}, belfry.In(time.UTC))
	}
	for name, handler := range handlers {
		c.Register(name, told(handler))
	}
	c.Register("blocked", func(ctx context.Context, run belfry.Run) error {
		if _, err := os.Stat(string(run.Payload)); err != nil {
			return belfry.NotStarted(err)
		}
		return told(handlers["succeed"])(ctx, run)
	})

	// The judge is gone when stdin ends.
	go func() {
		_, _ = io.Copy(io.Discard, os.Stdin)
		os.Exit(1)
	}()
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	if err := c.Run(ctx); err != nil {
		log.Fatal(err)
	}
}

var handlers = map[string]belfry.Handler{
	"succeed":    func(context.Context, belfry.Run) error { return nil },
	"fail":       func(_ context.Context, run belfry.Run) error { return errorOf(run) },
	"unknown":    func(_ context.Context, run belfry.Run) error { return belfry.ResultUnknown(errorOf(run)) },
	"unanswered": func(_ context.Context, run belfry.Run) error { return belfry.Unanswered(errorOf(run)) },
	"key":        func(_ context.Context, run belfry.Run) error { return errors.New(run.PeriodKey) },
	"wait":       func(ctx context.Context, run belfry.Run) error { return await(ctx, run, func(context.Context) {}) },
	"extend":     func(ctx context.Context, run belfry.Run) error { return await(ctx, run, belfry.Extend) },
	"stubborn": func(ctx context.Context, run belfry.Run) error {
		return await(context.WithoutCancel(ctx), run, func(context.Context) {})
	},
	"compute": func(_ context.Context, run belfry.Run) error {
		millis, err := strconv.Atoi(string(run.Payload))
		for start := time.Now(); time.Since(start) < time.Duration(millis)*time.Millisecond; {
		}
		return err
	},
	"table": table,
}

// told runs a handler between the two lines that the judge reads.
func told(handler belfry.Handler) belfry.Handler {
	return func(ctx context.Context, run belfry.Run) error {
		fmt.Printf("began %s %d\n", run.Name, run.FencingToken)
		defer fmt.Printf("ended %s %d\n", run.Name, run.FencingToken)
		_, _ = belfry.Output(ctx).Write(run.Payload)
		return handler(ctx, run)
	}
}

func errorOf(run belfry.Run) error { return errors.New(string(run.Payload)) }

// await waits for the file that the payload names.
func await(ctx context.Context, run belfry.Run, atEachCheck func(context.Context)) error {
	for {
		if _, err := os.Stat(string(run.Payload)); err == nil {
			return nil
		}
		atEachCheck(ctx)
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(10 * time.Millisecond):
		}
	}
}

var marks = map[string]func(error) error{
	"error":       func(err error) error { return err },
	"no-retry":    belfry.NoRetry,
	"not-started": belfry.NotStarted,
	"unknown":     belfry.ResultUnknown,
	"unanswered":  belfry.Unanswered,
}

// table acts out a case of the table in proto/executors.md.
func table(ctx context.Context, run belfry.Run) error {
	name := string(run.Payload)
	if _, rest, ok := strings.Cut(name, ":"); ok {
		<-ctx.Done()
		name = rest
	}
	switch {
	case name == "return", name == "item" && run.Item != "b":
		return nil
	case name == "item":
		return errors.New("the disk is full")
	case name == "stop":
		return ctx.Err()
	}
	marked := func(mark string) error { return marks[mark](errors.New(mark)) }
	if inner, outer, ok := strings.Cut(name, "+"); ok {
		return marks[outer](marked(inner))
	}
	if mark, ok := strings.CutSuffix(name, "-cause"); ok {
		return fmt.Errorf("payout 7 failed: %w", marked(mark))
	}
	if mark, ok := strings.CutSuffix(name, "-context"); ok {
		return fmt.Errorf("%w, after %w", errors.New("the clean-up failed"), marked(mark))
	}
	if mark, ok := strings.CutSuffix(name, "-group"); ok {
		return errors.Join(errors.New("no account"), fmt.Errorf("payout 7 failed: %w", marked(mark)))
	}
	return marked(name)
}
