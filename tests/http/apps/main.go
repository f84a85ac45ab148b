package main

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/signal"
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
	jobs := &Jobs{DB: db, Key: os.Getenv("SIGNING_KEY")}
	server := http.Server{Addr: "127.0.0.1:" + os.Getenv("PORT"), Handler: jobs}
	go server.ListenAndServe()
	<-stop
	server.Shutdown(context.Background())
	jobs.Wait()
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
	fmt.Fprintln(witness, "began")
	for !ordered("pay") {
		if ordered("fail") {
			return false, errors.New("no funds")
		}
		if cancelled() {
			return false, nil
		}
		time.Sleep(200 * time.Millisecond)
	}
	fmt.Fprintln(witness, "paid")
	return true, nil
}
