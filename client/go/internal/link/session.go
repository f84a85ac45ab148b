package link

import (
	"context"
	"errors"
	"io"
	"slices"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"

	"belfry.example/go/belfryv1"
	"belfry.example/go/internal/nodes"
)

const (
	// This is the time for a Welcome, and the time without one before a warning. An election takes about a second.
	welcomeTimeout = 5 * time.Second
	// ALIVE-2 sets the number of silent intervals.
	silentIntervalsMax = 3
	// After this time without an answer, the next stream repeats a Begin or a completion.
	answerTimeout = 30 * time.Second
	// Notes, extensions and output are gathered for this long.
	newsEvery = 100 * time.Millisecond
)

var (
	errTooOld   = errors.New("the cluster is too old to take schedules from an executor: upgrade it")
	errReplaced = errors.New("the node belongs to a cluster that a restore has replaced")
	errSilent   = errors.New("the node does not answer")
	errEnded    = errors.New("the node has ended the stream")
)

// session is one stream. One goroutine reads, one writes, and one keeps the time, because a write may block.
type session struct {
	*link
	conn   *nodes.Conn
	stream belfryv1.ExecutorService_SessionClient
	// ctx ends with the cause for which the stream is left.
	ctx   context.Context
	leave context.CancelCauseFunc
	// heard and keepAlive have one place each.
	heard     chan struct{}
	keepAlive chan struct{}
}

// serve keeps one stream until it ends, and returns the cause.
func (l *link) serve(ctx context.Context, seat int, since time.Time) (wasWelcomed bool, err error) {
	conn, err := l.pool.Connect(ctx, seat, since)
	if err != nil {
		return false, err
	}
	defer conn.Drop()
	s := &session{link: l, conn: conn, heard: make(chan struct{}, 1), keepAlive: make(chan struct{}, 1)}
	s.ctx, s.leave = context.WithCancelCause(ctx)
	var tasks sync.WaitGroup
	defer tasks.Wait()
	defer s.leave(nil)

	welcome, err := s.greet(since)
	if err != nil {
		return false, s.causeOf(err)
	}
	l.leases.connected(welcome)
	tasks.Go(s.write)
	tasks.Go(func() { s.keepTime(duration(uint64(max(1, welcome.KeepAliveMs)))) })
	l.Connected.Store(welcome.Refusal == "" && !l.isDismissed)
	defer l.Connected.Store(false)
	l.logWelcome(welcome, l.pool.Address(seat))
	for {
		reply, err := s.stream.Recv()
		if err != nil {
			return true, s.causeOf(err)
		}
		signal(s.heard)
		if len(reply.Mark) > 0 {
			l.mark = reply.Mark
		}
		if reply.GetDrainRequest() != nil {
			l.isDismissed = true
			l.Connected.Store(false)
			l.Logger.Warn("belfry: the cluster drains this executor")
		}
		l.leases.launch(l.leases.heard(reply))
	}
}

// greet sends Hello, and returns a Welcome that is accepted.
func (s *session) greet(since time.Time) (_ *belfryv1.Welcome, err error) {
	defer time.AfterFunc(welcomeTimeout, func() { s.leave(errSilent) }).Stop()
	defer s.conn.LookOut(since, s.leave)()
	if s.stream, err = belfryv1.NewExecutorServiceClient(s.conn).Session(s.ctx); err != nil {
		return nil, err
	}
	hello := proto.CloneOf(s.Hello)
	hello.Held, hello.Mark, hello.HasDeclared = s.leases.held(), s.mark, s.declared != nil
	// The cause of a failed write shows in the next read.
	_ = s.stream.Send(&message{Message: &belfryv1.ExecutorMessage_Hello{Hello: hello}})
	var reply *belfryv1.ExecutorReply
	for reply.GetWelcome() == nil {
		if reply, err = s.stream.Recv(); err != nil {
			return nil, err
		}
	}
	welcome := reply.GetWelcome()
	// DIAL-6
	isSameLine := welcome.OriginClusterId == "" || welcome.OriginClusterId == s.served.GetOriginClusterId()
	if isSameLine && welcome.RestoredUnixMs < s.served.GetRestoredUnixMs() {
		return nil, errReplaced
	}
	// SET-2
	if len(hello.Declaration) > 0 && s.declared == nil && welcome.Declared == nil {
		return nil, errTooOld
	}
	s.served, s.mark = welcome, reply.Mark
	return welcome, nil
}

func (s *session) write() {
	var news <-chan time.Time
	for {
		var messages []*message
		select {
		case <-s.ctx.Done():
			return
		case <-s.keepAlive:
			messages = []*message{{Message: &belfryv1.ExecutorMessage_KeepAlive{KeepAlive: &belfryv1.KeepAlive{}}}}
		case <-s.leases.wake:
			messages = s.leases.outgoing()
			if news == nil {
				news = time.After(newsEvery)
			}
		case <-news:
			var isRunning bool
			if messages, isRunning = s.leases.news(); isRunning {
				news = time.After(newsEvery)
			} else {
				news = nil
			}
		}
		for _, one := range messages {
			if s.stream.Send(one) != nil {
				return
			}
		}
	}
}

// keepTime counts silence, and does not time it: a process that was itself stopped has asked only once.
func (s *session) keepTime(interval time.Duration) {
	ticker := time.NewTicker(interval)
	defer ticker.Stop()
	silent, stopLooking := 0, func() {}
	defer func() { stopLooking() }()
	for {
		select {
		case <-s.ctx.Done():
			return
		case <-s.heard:
			silent = 0
			stopLooking()
		case <-ticker.C:
			if silent++; silent > silentIntervalsMax || s.leases.longestWait() > answerTimeout {
				s.leave(errSilent)
				return
			}
			if silent == 1 {
				stopLooking = s.conn.LookOut(time.Now().Add(-interval), s.leave)
			}
			signal(s.keepAlive)
		}
	}
}

func (s *session) causeOf(err error) error {
	switch {
	case s.ctx.Err() != nil:
		return context.Cause(s.ctx)
	case err == io.EOF:
		return errEnded
	case err == errTooOld || err == errReplaced:
		return err
	}
	return nodes.RefusalOf(err)
}

// logWelcome logs the sentences about the declaration that the former answer lacked (SET-1).
func (l *link) logWelcome(welcome *belfryv1.Welcome, address string) {
	if welcome.Refusal != "" {
		l.refusals.log(l.Logger.Error, "belfry: the executor gets no runs", welcome.Refusal)
	} else {
		l.Logger.Info("belfry: connected", "node", address)
	}
	if welcome.Declared == nil {
		return
	}
	for _, note := range welcome.Declared.Notes {
		if !slices.Contains(l.declared.GetNotes(), note) {
			l.Logger.Info("belfry: " + note)
		}
	}
	for _, warning := range welcome.Declared.Warnings {
		if !slices.Contains(l.declared.GetWarnings(), warning) {
			l.Logger.Warn("belfry: " + warning)
		}
	}
	l.declared = welcome.Declared
}
