// Store is the service of tests/long/deploys/roles.py, which explains its variables.
package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/robfig/cron/v3"

	belfry "belfry.example/go"
)

const eachSecond = "* * * * * *"

var service, role = os.Getenv("SERVICE"), os.Getenv("ROLE")

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	serve := onBelfry
	if role == "timer" {
		serve = onTimer
	}
	if err := serve(ctx); err != nil {
		log.Fatal(err)
	}
}

func onTimer(ctx context.Context) error {
	c := cron.New(cron.WithSeconds())
	_, err := c.AddFunc(eachSecond, func() {
		if err := witness(ctx, belfry.Run{Namespace: "default", Schedule: "pay", NominalTime: time.Now()}); err != nil {
			log.Fatal(err)
		}
	})
	if err != nil {
		return err
	}
	c.Start()
	<-ctx.Done()
	<-c.Stop().Done()
	return nil
}

func onBelfry(ctx context.Context) error {
	c := belfry.NewCron(service)
	c.Register("send-mail", witness)
	c.Handle(service+"-sweep", "@yearly", witness)
	switch role {
	case "worker":
		c.Handle("pay", eachSecond, witness, belfry.OwesEach())
	case "off":
		c.Register("pay", witness)
	case "web":
		if err := planMails(ctx); err != nil {
			return err
		}
	}
	return c.Run(ctx)
}

func planMails(ctx context.Context) error {
	client, err := belfry.NewClient()
	if err != nil {
		return err
	}
	defer client.Close()
	// Only a hang reaches this limit.
	ctx, cancel := context.WithTimeout(ctx, 2*time.Minute)
	defer cancel()
	mail := belfry.Target{Handler: "send-mail"}
	if _, err := client.Ensure(ctx, service+"-digest", eachSecond, mail, belfry.OwesEach()); err != nil {
		return err
	}
	if err := client.Remind(ctx, service+"-renewal", time.Now().Add(24*time.Hour), mail); err != nil {
		return err
	}
	return client.Remind(ctx, service+"-welcome", time.Now(), mail)
}

func witness(_ context.Context, run belfry.Run) error {
	file, err := os.OpenFile("witness", os.O_APPEND|os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	defer file.Close()
	_, err = fmt.Fprintf(file, "%s/%s %d %d\n", run.Namespace, run.Schedule, run.NominalTime.Unix(), os.Getpid())
	return err
}
