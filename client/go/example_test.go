package belfry_test

import (
	"context"
	"fmt"
	"log"
	"log/slog"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	belfry "belfry.example/go"
	"belfry.example/go/belfrytest"
	"belfry.example/go/belfryv1"
)

type Mail struct{ To string }

const sendMail belfry.Typed[Mail] = "send-mail"

// A service declares its schedules and serves them until SIGTERM.
func Example() {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM, os.Interrupt)
	defer stop()

	c := belfry.NewCron("billing")
	c.Handle("pay", "@monthly", func(ctx context.Context, run belfry.Run) error {
		slog.InfoContext(ctx, "paying", "until", run.NominalTime, "key", run.PeriodKey)
		return nil
	}, belfry.OwesEach(), belfry.Retries(3))
	if err := c.Run(ctx); err != nil {
		log.Print(err)
	}
}

func ExampleCron_Handle() {
	c := belfry.NewCron("billing")
	c.Handle("report", "0 2 * * *", func(context.Context, belfry.Run) error {
		fmt.Println("reporting")
		return nil
	})

	belfrytest.Try(context.Background(), c.Handler("report"), belfry.Run{})
	// Output: reporting
}

func ExampleTyped() {
	c := belfry.NewCron("shop")
	sendMail.Register(c, func(ctx context.Context, run belfry.Run, mail Mail) error {
		fmt.Println("writing to", mail.To)
		return nil
	})
	c.Schedule("digest", "0 8 * * 1", sendMail.With(Mail{To: "team@shop.example"}))

	run := belfry.Run{Payload: sendMail.With(Mail{To: "anna@shop.example"}).Payload}
	result := belfrytest.Try(context.Background(), c.Handler("send-mail"), run)
	fmt.Println(result.Outcome)
	// Output:
	// writing to anna@shop.example
	// succeeded
}

func ExampleResultUnknown() {
	transfer := func() error { return belfry.ResultUnknown(os.ErrDeadlineExceeded) }
	pay := func(context.Context, belfry.Run) error { return fmt.Errorf("payout 7: %w", transfer()) }

	result := belfrytest.Try(context.Background(), pay, belfry.Run{})
	fmt.Printf("%s: %s\n", result.Outcome, result.Message)
	// Output: unknown: payout 7: i/o timeout
}

func ExampleHide() {
	handler := func(ctx context.Context, _ belfry.Run) error {
		belfry.Hide(ctx, "password", "open sesame")
		fmt.Fprintln(belfry.Output(ctx), "GET /login?password=open+sesame")
		return nil
	}
	fmt.Print(belfrytest.Try(context.Background(), handler, belfry.Run{}).Output)
	// Output: GET /login?password=[secret password]
}

func ExampleLogHandler() {
	logger := slog.New(belfry.LogHandler(slog.NewJSONHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelWarn})))
	handler := func(ctx context.Context, _ belfry.Run) error {
		logger.InfoContext(ctx, "paid", "invoices", 12)
		return nil
	}
	output := belfrytest.Try(context.Background(), handler, belfry.Run{}).Output
	fmt.Print(output[strings.Index(output, "level="):])
	// Output: level=INFO msg=paid invoices=12
}

func ExampleWithMiddleware() {
	traced := func(next belfry.Handler) belfry.Handler {
		return func(ctx context.Context, run belfry.Run) error {
			fmt.Println("a span below", run.TraceParent)
			return next(ctx, run)
		}
	}
	c := belfry.NewCron("billing", belfry.WithMiddleware(traced))
	c.Handle("report", "@daily", func(context.Context, belfry.Run) error {
		fmt.Println("reporting")
		return nil
	})

	belfrytest.Try(context.Background(), c.Handler("report"), belfry.Run{TraceParent: "00-4bf92f35-00f067aa-01"})
	// Output:
	// a span below 00-4bf92f35-00f067aa-01
	// reporting
}

func ExampleClient() {
	client, err := belfry.NewClient()
	if err != nil {
		log.Fatal(err)
	}
	defer client.Close()
	if err := welcome(context.Background(), client, time.Date(2099, 1, 1, 9, 0, 0, 0, time.UTC)); err != nil {
		log.Print(err)
	}
}

func welcome(ctx context.Context, client *belfry.Client, trialEnd time.Time) error {
	mail := sendMail.With(Mail{To: "anna@shop.example"})
	if err := client.Remind(ctx, "trial-4711", trialEnd.Add(-24*time.Hour), mail, belfry.Retries(8)); err != nil {
		return err
	}
	weekly, err := client.Ensure(ctx, "weekly-4711", "CRON_TZ=Asia/Tokyo 0 9 * * 1", mail)
	if err != nil {
		return err
	}
	schedules := belfryv1.NewScheduleServiceClient(client)
	_, err = schedules.PauseSchedule(ctx, &belfryv1.PauseScheduleRequest{Name: weekly.Name, Reason: "not confirmed"})
	return err
}
