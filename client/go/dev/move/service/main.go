// Billing is a service on robfig/cron. The tests apply the guide's diff to a copy of it.
package main

import (
	"context"
	"log"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/robfig/cron/v3"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM, os.Interrupt)
	defer stop()

	c := cron.New()
	c.AddFunc(reportSpec, report)
	c.AddFunc(paySpec, func() {
		if err := pay(ctx, time.Now()); err != nil {
			log.Print(err)
		}
	})
	c.Start()
	<-ctx.Done()
	<-c.Stop().Done()
}
