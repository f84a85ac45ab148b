package nodes

// This file takes the steps of "A silent leader" in proto/executors.md.
//
// Upholds LOOKOUT-1: a late node is left only after another node has found a leader, and only if it does not serve itself.

import (
	"context"
	"slices"
	"strconv"
	"time"

	"google.golang.org/grpc/health/grpc_health_v1"
)

// Recent is the time for which an election still counts for new work: a retry may have turned to the former leader.
const Recent = time.Second

const (
	// An answer is late after this time, which is far above a commit and well below an election.
	lateAfter = 200 * time.Millisecond
	// A late node has a round trip across an ocean to report its health after an election.
	lastChance = 150 * time.Millisecond
	// A leader that is cut off from the other nodes notices that within this time.
	stepDownWithin = time.Second
	// The time for another node's first answer grows by this with each dial, for nodes that are busy or far away.
	answerTimeout = time.Second
	// A load balancer may have chosen the silent node again, so a single address gets less time.
	singleAnswerTimeout = 250 * time.Millisecond
	// A load balancer chooses the same one of three nodes for all these dials once in 243 times.
	dialsMax = 5
	// The search rests for this long after a round of dials that found no node.
	restFor = 10 * time.Second
)

// Detour tells its receiver to go on at another seat, whose connection is ready.
type Detour struct{ Seat int }

func (*Detour) Error() string { return "the node is silent, and another one knows a new leader" }

// wait is a wait for the node of a seat. Elections after `since` can end it.
type wait struct {
	seat  int
	since time.Time
	// conn is nil during the dial.
	conn *Conn
}

// LookOut calls `leave` with a *Detour if an election after `since` passes this node by. It looks until `stop` is called.
func (c *Conn) LookOut(since time.Time, leave context.CancelCauseFunc) (stop func()) {
	return c.pool.lookOut(wait{c.seat, since, c}, leave)
}

func (p *Pool) lookOut(w wait, leave context.CancelCauseFunc) (stop func()) {
	ctx, cancel := context.WithCancel(p.life)
	late := time.AfterFunc(lateAfter, func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		if ctx.Err() == nil {
			p.tasks.Go(func() { p.search(ctx, w, leave) })
		}
	})
	return func() {
		late.Stop()
		cancel()
	}
}

func (p *Pool) search(ctx context.Context, w wait, leave context.CancelCauseFunc) {
	step := answerTimeout
	if p.Size() == 1 {
		step = singleAnswerTimeout
	}
	for {
		seats, rest := p.round(w.seat)
		if !Sleep(ctx, rest) {
			return
		}
		for i, seat := range seats {
			isReplaced := p.isReplaced(ctx, w, seat, step*time.Duration(i+1))
			if ctx.Err() != nil {
				return
			}
			if isReplaced {
				leave(&Detour{seat})
				return
			}
		}
		p.mu.Lock()
		p.restsUntil = time.Now().Add(restFor)
		p.mu.Unlock()
	}
}

// round returns the seats to ask, and the rest before that. Connected seats come first, so a slow leader causes no dials.
func (p *Pool) round(own int) ([]int, time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.Size() == 1 {
		return slices.Repeat([]int{p.Next(own)}, dialsMax), time.Until(p.restsUntil)
	}
	var connected, others []int
	for seat := p.Next(own); seat != own; seat = p.Next(seat) {
		if p.seats[seat] != nil {
			connected = append(connected, seat)
		} else {
			others = append(others, seat)
		}
	}
	seats := append(connected, others...)
	return seats[:min(len(seats), dialsMax)], time.Until(p.restsUntil)
}

// isReplaced follows the health of another node. It returns false if that node does not answer within the limit.
func (p *Pool) isReplaced(ctx context.Context, w wait, seat int, limit time.Duration) bool {
	watching, cancel := context.WithCancel(ctx)
	defer cancel()
	silence := time.AfterFunc(limit, cancel)
	defer silence.Stop()
	other, err := p.connect(watching, seat)
	if err != nil {
		return false
	}
	for health := watchHealth(watching, other); health.next(); {
		silence.Stop()
		if health.serves && health.changedAt.After(w.since) && (w.conn == nil || !keepsServing(ctx, w.conn)) {
			other.Release()
			return true
		}
	}
	other.leave(ctx.Err() == nil)
	return false
}

// keepsServing is true if a node soon says that it serves, and does not take that back.
func keepsServing(ctx context.Context, conn *Conn) bool {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	limit := time.AfterFunc(lastChance, cancel)
	defer limit.Stop()
	health := watchHealth(ctx, conn)
	for !health.serves {
		if !health.next() {
			return false
		}
	}
	limit.Reset(stepDownWithin)
	return !health.next() || health.serves
}

// health is the stream of a node's health.
type health struct {
	stream grpc_health_v1.Health_WatchClient
	serves bool
	// changedAt is the start of the last status.
	changedAt time.Time
	hasBegun  bool
}

func watchHealth(ctx context.Context, conn *Conn) *health {
	// After an error the stream is nil, and next says so.
	stream, _ := grpc_health_v1.NewHealthClient(conn).Watch(ctx, &grpc_health_v1.HealthCheckRequest{})
	return &health{stream: stream}
}

// next waits for a status. It returns false at the end of the stream.
func (h *health) next() bool {
	if h.stream == nil {
		return false
	}
	response, err := h.stream.Recv()
	if err != nil {
		return false
	}
	h.serves = response.Status == grpc_health_v1.HealthCheckResponse_SERVING
	if h.hasBegun {
		h.changedAt = time.Now()
		return true
	}
	h.hasBegun = true
	header, _ := h.stream.Header()
	for _, text := range header.Get("belfry-leader-age-ms") {
		if age, err := strconv.ParseUint(text, 10, 40); err == nil {
			h.changedAt = time.Now().Add(-time.Duration(age) * time.Millisecond)
		}
	}
	return true
}

// Sleep waits, and returns false if the context ends first.
func Sleep(ctx context.Context, duration time.Duration) bool {
	select {
	case <-time.After(duration):
	case <-ctx.Done():
	}
	return ctx.Err() == nil
}
