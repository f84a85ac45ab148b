package main

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"database/sql"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"log"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"time"
)

// Jobs serves /jobs and /jobs/status. Call Wait after the server's Shutdown.
type Jobs struct {
	sync.WaitGroup
	DB   *sql.DB
	Key  string                     // whsec_…
	Find func(schedule string) Work // nil refuses the schedule
}

// Work returns true when it is done, or false if it stopped because cancelled() was true.
type Work func(run Run, cancelled func() bool) (bool, error)

type Run struct {
	ID             string `json:"period_key"`
	Token          string `json:"fencing_token"`
	Schedule, Body string
	Attempt        int
}

func (j *Jobs) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var event struct {
		Type string
		Data Run
	}
	body, err := io.ReadAll(io.LimitReader(r.Body, 1<<20))
	if err != nil || !j.signed(r.Header, body) || json.Unmarshal(body, &event) != nil {
		w.WriteHeader(http.StatusUnauthorized)
		return
	}
	w.Header().Set("Retry-After", "1")
	run, claimed, report := event.Data, false, sql.NullString{}
	if event.Type != "run.start" {
		err = j.DB.QueryRow("SELECT report_run($1, $2)", run.ID, event.Type).Scan(&report)
		if err == nil && !report.Valid {
			w.WriteHeader(http.StatusNotFound)
		}
	} else if work := j.Find(run.Schedule); work == nil {
		w.WriteHeader(http.StatusBadRequest)
	} else if err = j.DB.QueryRow("SELECT claim_run($1, $2)", run.ID, run.Token).Scan(&claimed); err == nil {
		if claimed {
			j.Go(func() { j.perform(work, run) })
		}
		w.Header().Set("Location", "/jobs/status")
		w.WriteHeader(http.StatusAccepted)
	}
	if err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
	}
	io.WriteString(w, report.String)
}

func (j *Jobs) perform(work Work, run Run) {
	ctx, stop := context.WithCancel(context.Background())
	defer stop()
	go j.heartbeat(ctx, run)
	finished, err := work(run, func() (cancelled bool) {
		j.DB.QueryRow("SELECT must_stop_run($1, $2)", run.ID, run.Token).Scan(&cancelled)
		return cancelled
	})
	state, message := "succeeded", ""
	if err != nil {
		state, message = "failed", err.Error()
	} else if !finished {
		state = "cancelled"
	}
	if _, err := j.DB.Exec("SELECT finish_run($1, $2, $3, $4)", run.ID, run.Token, state, message); err != nil {
		log.Printf("run %s has %s, which was not stored: %v", run.ID, state, err)
	}
}

func (j *Jobs) heartbeat(ctx context.Context, run Run) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-time.After(5 * time.Second):
			if _, err := j.DB.Exec("SELECT renew_run($1, $2)", run.ID, run.Token); err != nil {
				log.Printf("run %s has missed a heartbeat: %v", run.ID, err)
			}
		}
	}
}

func (j *Jobs) signed(header http.Header, body []byte) bool {
	key, _ := base64.StdEncoding.DecodeString(strings.TrimPrefix(j.Key, "whsec_"))
	sent, _ := strconv.ParseInt(header.Get("webhook-timestamp"), 10, 64)
	mac := hmac.New(sha256.New, key)
	fmt.Fprintf(mac, "%s.%d.%s", header.Get("webhook-id"), sent, body)
	for _, given := range strings.Fields(header.Get("webhook-signature")) {
		if hmac.Equal([]byte(given), []byte("v1,"+base64.StdEncoding.EncodeToString(mac.Sum(nil)))) {
			return len(key) >= 24 && time.Since(time.Unix(sent, 0)).Abs() <= 5*time.Minute
		}
	}
	return false
}
