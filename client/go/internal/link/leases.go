package link

// This file has the table of the runs that an executor holds.
//
//	Grant ──► asked ──token──► running ──code has ended──► ended ──acknowledged──► (removed)
//
// An entry keeps its slot until it is removed. So the slots also limit the completions that wait for a leader.

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"belfry.example/go/belfryv1"
	"belfry.example/go/internal/attempt"
)

// The leader does not say when a reader of a run's output has left.
const readersMax = 256

type state int

const (
	asked state = iota
	running
	ended
)

type entry struct {
	Offer
	state state
	token uint64
	// sentAt is the time of the last Begin or completion.
	sentAt time.Time
	// cancel has overtaken the answer to Begin (CANCEL-3).
	cancel *belfryv1.Cancel

	attempt *attempt.Attempt
	readers []*belfryv1.OutputRequest
	// The leader of this stream knows toldNote and toldDeadline.
	toldNote     string
	toldDeadline time.Time

	completion *belfryv1.Completion
	endedAt    time.Time
}

type leases struct {
	*Config
	// values is the parent of the contexts of handlers. It never ends.
	values context.Context
	// wake tells the writer of the stream that something is due.
	wake chan struct{}
	// drained is closed when the table is empty during a drain.
	drained  chan struct{}
	handlers sync.WaitGroup

	mu         sync.Mutex
	table      map[uint64]*entry
	started    started
	isDraining bool
	isDrained  bool
	// welcome is the last one that was accepted.
	welcome *belfryv1.Welcome
	due     due
}

func newLeases(values context.Context, config *Config) *leases {
	return &leases{
		Config: config, values: values, table: map[uint64]*entry{},
		wake: make(chan struct{}, 1), drained: make(chan struct{}),
	}
}

// held returns the leases to name in Hello (DIAL-3).
func (l *leases) held() []*belfryv1.Held {
	l.mu.Lock()
	defer l.mu.Unlock()
	var all []*belfryv1.Held
	for id, e := range l.table {
		if e.state == asked {
			continue
		}
		held := &belfryv1.Held{RunId: id, FencingToken: e.token}
		if e.state == running {
			if _, e.toldDeadline = e.attempt.News(); !e.toldDeadline.IsZero() {
				held.ExtendedForMs = millisUntil(e.toldDeadline)
			}
		}
		all = append(all, held)
	}
	return all
}

// connected begins a stream. Everything without an answer is said again.
func (l *leases) connected(welcome *belfryv1.Welcome) {
	defer l.change()()
	l.welcome, l.due = welcome, due{drain: l.isDraining}
	for _, e := range l.table {
		e.sentAt = time.Now()
		switch e.state {
		case asked:
			l.due.begins = append(l.due.begins, e)
		case running:
			e.toldNote, e.readers = "", nil
		case ended:
			l.due.ends = append(l.due.ends, e)
		}
	}
}

// heard returns the entries whose code must be launched.
func (l *leases) heard(reply *belfryv1.ExecutorReply) (starts []*entry) {
	defer l.change()()
	for _, grant := range reply.GetGrants().GetGrants() {
		l.offered(offerOf(grant))
		for _, sibling := range grant.Siblings {
			l.offered(Offer{grant, sibling})
		}
	}
	for _, answer := range reply.GetBeginReplies().GetReplies() {
		if e := l.find(answer.RunId, 0, asked); e != nil && l.answered(e, answer) {
			starts = append(starts, e)
		}
	}
	for _, ack := range reply.GetCompletionAcks().GetAcks() {
		if l.find(ack.RunId, ack.FencingToken, ended) != nil {
			delete(l.table, ack.RunId)
		}
	}
	for _, cancel := range reply.GetCancels().GetCancels() {
		if e := l.find(cancel.RunId, 0, asked); e != nil {
			e.cancel = cancel
		} else if e := l.find(cancel.RunId, cancel.FencingToken, running); e != nil {
			e.attempt.Stop(causeOf(cancel))
		}
	}
	for _, request := range reply.GetOutputRequests().GetRequests() {
		if e := l.find(request.RunId, request.FencingToken, running); e != nil {
			e.readers = slices.DeleteFunc(e.readers, func(former *belfryv1.OutputRequest) bool { return former.Id == request.Id })
			e.readers = append(e.readers[max(0, len(e.readers)+1-readersMax):], request)
		}
	}
	if reply.GetDrainRequest() != nil {
		l.beginDrain()
	}
	return starts
}

func (l *leases) drain() {
	defer l.change()()
	l.beginDrain()
}

// stopAll tells all code to end, because the grace period is over.
func (l *leases) stopAll() {
	defer l.change()()
	for _, e := range l.table {
		if e.state == running {
			e.attempt.Stop(attempt.ErrGraceOver)
		}
	}
}

// names returns the names of the runs in the table, in order.
func (l *leases) names() []string {
	l.mu.Lock()
	defer l.mu.Unlock()
	var names []string
	for _, e := range l.table {
		names = append(names, e.Own.Run)
	}
	slices.Sort(names)
	return names
}

// longestWait is the longest time for which a Begin or a completion has waited for its answer.
func (l *leases) longestWait() time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	var longest time.Duration
	for _, e := range l.table {
		if e.state != running {
			longest = max(longest, time.Since(e.sentAt))
		}
	}
	return longest
}

// change locks the table. Its result unlocks it, and wakes the goroutines that wait for a change.
func (l *leases) change() (done func()) {
	l.mu.Lock()
	return func() {
		if l.isDraining && len(l.table) == 0 && !l.isDrained {
			l.isDrained = true
			close(l.drained)
		}
		l.mu.Unlock()
		signal(l.wake)
	}
}

func (l *leases) beginDrain() {
	if !l.isDraining {
		l.isDraining, l.due.drain = true, true
	}
}

func (l *leases) find(id, token uint64, state state) *entry {
	if e := l.table[id]; e != nil && e.token == token && e.state == state {
		return e
	}
	return nil
}

func (l *leases) offered(offer Offer) {
	l.due.credit = max(0, l.due.credit-1)
	id := offer.Own.RunId
	known := l.table[id]
	if known != nil && known.state == asked && known.Grant.Attempt == offer.Grant.Attempt {
		return
	}
	if known != nil || !l.takes(offer) {
		l.due.declines = append(l.due.declines, id)
		return
	}
	e := &entry{Offer: offer, sentAt: time.Now()}
	l.table[id] = e
	l.due.begins = append(l.due.begins, e)
}

func (l *leases) takes(offer Offer) bool {
	namespace, _ := offer.Place()
	_, isKnown := slices.BinarySearch(l.Hello.Handlers, offer.Grant.Handler)
	hasRoom := !l.isDraining && len(l.table) < int(l.Hello.Slots)
	return isKnown && hasRoom && slices.Contains(l.Hello.Namespaces, namespace) && !l.started.has(offer)
}

// answered returns true if the entry is now running.
func (l *leases) answered(e *entry, answer *belfryv1.BeginReply) bool {
	withdraw := func(result belfryv1.Completion_Result, message string) {
		l.end(e, &belfryv1.Completion{Result: result, Message: attempt.Message(message)}, time.Now())
	}
	switch e.token = answer.FencingToken; {
	case answer.LostFencingToken != 0:
		e.token = answer.LostFencingToken
		withdraw(belfryv1.Completion_NOT_STARTED, "the lease was lost before its answer arrived")
	case e.token == 0:
		delete(l.table, answer.RunId)
	case e.cancel.GetFencingToken() == e.token:
		withdraw(belfryv1.Completion_CANCELLED, "cancelled before it began: "+e.cancel.Reason)
	case l.isDraining:
		withdraw(belfryv1.Completion_NOT_STARTED, "the executor is draining")
	case time.Since(e.sentAt) >= duration(e.Grant.LeaseDurationMs):
		withdraw(belfryv1.Completion_NOT_STARTED, "the answer to the start request took longer than the lease")
	default:
		l.started.add(e.Offer)
		e.state, e.attempt = running, attempt.New(l.values, attempt.Terms{
			Timeout: duration(e.Grant.AttemptTimeoutMs),
			Longest: duration(l.welcome.AttemptMaxMs),
		})
	}
	return e.state == running
}

func (l *leases) end(e *entry, completion *belfryv1.Completion, at time.Time) {
	if completion.Result == belfryv1.Completion_NOT_STARTED || completion.Detail == belfryv1.Completion_BLOCKED {
		l.started.remove(e.Offer)
	}
	completion.RunId, completion.FencingToken = e.Own.RunId, e.token
	e.state, e.attempt, e.readers = ended, nil, nil
	e.completion, e.endedAt, e.sentAt = completion, at, time.Now()
	l.due.ends = append(l.due.ends, e)
}

func causeOf(cancel *belfryv1.Cancel) error {
	if cancel.Reason == "" {
		return attempt.ErrCancelled
	}
	return fmt.Errorf("%w: %s", attempt.ErrCancelled, cancel.Reason)
}

// signal fills a channel with one place, and never blocks.
func signal(channel chan struct{}) {
	select {
	case channel <- struct{}{}:
	default:
	}
}
