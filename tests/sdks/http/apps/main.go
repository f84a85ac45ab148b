package main

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/signal"
	"strconv"
	"strings"
	"syscall"
	"time"

	_ "github.com/lib/pq"
)

func main() {
	db, err := sql.Open("postgres", os.Getenv("DATABASE_URL"))
	if err != nil {
		panic(err)
	}
	stop := make(chan os.Signal, 1)
	signal.Notify(stop, syscall.SIGTERM)
	jobs := &Jobs{DB: db, Key: os.Getenv("SIGNING_KEY"), Find: find}
	server := http.Server{Addr: "127.0.0.1:" + os.Getenv("PORT"), Handler: jobs}
	go server.ListenAndServe()
	<-stop
	server.Shutdown(context.Background())
	jobs.Wait()
}

func find(schedule string) Work {
	switch {
	case schedule == "pay":
		return pay
	case strings.HasPrefix(schedule, "appointment-"):
		return remind
	}
	return nil
}

func remind(run Run, _ func() bool) (bool, error) {
	witness, err := os.OpenFile(os.Getenv("REMINDERS"), os.O_APPEND|os.O_WRONLY, 0)
	if err != nil {
		return false, err
	}
	defer witness.Close()
	_, err = fmt.Fprintln(witness, run.Schedule, run.Body)
	return true, err
}

func pay(run Run, cancelled func() bool) (bool, error) {
	witness, err := os.OpenFile(run.Body+"/witness", os.O_APPEND|os.O_WRONLY, 0)
	if err != nil {
		return false, err
	}
	defer witness.Close()
	ordered := func(order string) bool {
		_, err := os.Stat(fmt.Sprintf("%s/%d.%s", run.Body, run.Attempt, order))
		return err == nil
	}
	os.WriteFile(run.Body+"/pid", []byte(strconv.Itoa(os.Getpid())), 0o644)
	fmt.Fprintln(witness, "began")
	for !ordered("pay") {
		if ordered("fail") {
			return false, errors.New("no funds")
		}
		if !ordered("block") && cancelled() {
			return false, nil
		}
		time.Sleep(200 * time.Millisecond)
	}
	fmt.Fprintln(witness, "paid")
	return true, nil
}
