// Billing declares two schedules for tests/harness/releases/record.sh. Its releases differ in REPORT_SPEC and PAY_SPEC.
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

	succeed := func(context.Context, belfry.Run) error { return nil }
	c := belfry.NewCron("billing")
	c.Handle("report", os.Getenv("REPORT_SPEC"), succeed)
	c.Handle("pay", os.Getenv("PAY_SPEC"), succeed, belfry.OwesEach(), belfry.Retries(3))
	if err := c.Run(ctx); err != nil {
		log.Fatal(err)
	}
}
