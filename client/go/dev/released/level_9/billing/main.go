// Billing is a service on robfig/cron. The tests apply the guide's diff to a copy of it.
package main

import (
	"context"
	"log"
	"os"
	"os/signal"
	"syscall"

	belfry "belfry.example/go"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM, os.Interrupt)
	defer stop()

	c := belfry.NewCron("billing")
	c.AddFunc("report", reportSpec, report)
	c.Handle("pay", paySpec, func(ctx context.Context, run belfry.Run) error {
		return pay(ctx, run.NominalTime)
	}, belfry.OwesEach(), belfry.Retries(3))
	if err := c.Run(ctx); err != nil {
		log.Fatal(err)
	}
}
