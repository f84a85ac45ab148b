package main

import (
	"context"
	"fmt"
	"os"
	"time"
)

// The releases of the service differ in these settings.
var reportSpec, paySpec = os.Getenv("REPORT_SPEC"), os.Getenv("PAY_SPEC")

func report() {
	if err := witness("report", time.Now()); err != nil {
		panic(err)
	}
}

// pay takes most of a second, so that signals meet it at work.
func pay(ctx context.Context, until time.Time) error {
	if err := witness("began", until); err != nil {
		return err
	}
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-time.After(600 * time.Millisecond):
		return witness("ended", until)
	}
}

// witness appends a line to the file by which the tests judge.
func witness(event string, at time.Time) error {
	file, err := os.OpenFile(os.Getenv("WITNESS"), os.O_APPEND|os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	defer file.Close()
	_, err = fmt.Fprintln(file, event, at.Unix(), os.Getpid())
	return err
}
