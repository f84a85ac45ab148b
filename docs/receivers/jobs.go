package main

import (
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
	DB  *sql.DB
	Key string // whsec_…
}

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
	run, claimed, report := event.Data, false, ""
	if event.Type != "run.start" {
		err = j.DB.QueryRow(`UPDATE job_runs SET cancel = cancel OR $2 WHERE id = $1
			RETURNING json_build_object('state', state, 'message', message)`, run.ID, event.Type == "run.cancel").Scan(&report)
	} else if run.Schedule != "pay" {
		w.WriteHeader(http.StatusBadRequest)
	} else if err = j.DB.QueryRow("SELECT claim_run($1, $2)", run.ID, run.Token).Scan(&claimed); err == nil {
		w.Header().Set("Location", "/jobs/status")
		w.WriteHeader(http.StatusAccepted)
	}
	if claimed {
		j.Add(1)
		go j.work(run)
	} else if err == sql.ErrNoRows {
		w.WriteHeader(http.StatusNotFound)
	} else if err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
	}
	io.WriteString(w, report)
}

func (j *Jobs) work(run Run) {
	defer j.Done()
	finished, err := pay(run, func() (cancel bool) {
		j.DB.QueryRow("SELECT cancel FROM job_runs WHERE id = $1", run.ID).Scan(&cancel)
		return cancel
	})
	state, message := "succeeded", ""
	if err != nil {
		state, message = "failed", err.Error()
	} else if !finished {
		state = "cancelled"
	}
	if _, err := j.DB.Exec("UPDATE job_runs SET state = $2, message = $3 WHERE id = $1", run.ID, state, message); err != nil {
		log.Printf("run %s has %s, which was not stored: %v", run.ID, state, err)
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
