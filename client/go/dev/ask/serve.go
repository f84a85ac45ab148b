package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"syscall"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	belfry "belfry.example/go"
	"belfry.example/go/belfryv1"
)

// serve is the service that tests/sdks/clients/test_services.py describes.
func serve() error {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	client, err := belfry.NewClient()
	if err != nil {
		return err
	}
	defer client.Close()
	retry := &belfryv1.Retry{MaxAttempts: 51, InitialBackoff: durationpb.New(pause), MaxBackoff: durationpb.New(time.Second)}
	retried := belfry.Fields(&belfryv1.Schedule{Policies: &belfryv1.Policies{Retry: retry}})

	owner := os.Getenv("OWNER")
	cron := belfry.NewCron(owner)
	cron.Register("mail", mail)
	cron.Register("order", func(ctx context.Context, _ belfry.Run) error {
		return client.Remind(ctx, "reminder", time.Now(), belfry.Target{Handler: "mail"}, retried)
	})
	cron.Register("endless", func(ctx context.Context, _ belfry.Run) error {
		fmt.Println("began")
		<-ctx.Done()
		return ctx.Err()
	})
	cron.Schedule(owner+"-order", "", belfry.Target{Handler: "order"}, belfry.ByHand())
	if os.Getenv("ROLE") == "worker" {
		cron.Schedule(owner+"-mail", "@every 1s", belfry.Target{Handler: "mail"}, retried)
	}
	return cron.Run(ctx)
}

func mail(_ context.Context, run belfry.Run) error {
	fmt.Println(run.Name, run.Attempt)
	if _, err := os.Stat("broken"); err == nil {
		return errors.New("the mail server is down")
	}
	return nil
}
