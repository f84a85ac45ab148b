package belfry_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	belfry "belfry.example/go"
	"belfry.example/go/belfryv1"
	"belfry.example/go/internal/rig"
)

var quiet = belfry.WithLogger(slog.New(slog.DiscardHandler))

func at(cluster *rig.Cluster) belfry.ClientOption { return belfry.WithEndpoints(cluster.Endpoints...) }

func succeed(context.Context, belfry.Run) error { return nil }

func clientOf(t *testing.T, options ...belfry.ClientOption) *belfry.Client {
	t.Helper()
	client := rig.Must(belfry.NewClient(options...))(t)
	t.Cleanup(func() { client.Close() })
	return client
}

// patient returns a context whose deadline only a hang reaches.
func patient(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), rig.Patience)
	t.Cleanup(cancel)
	return ctx
}

// serve waits until a Cron is connected. The result stops it, and returns the error of Run.
func serve(t *testing.T, ctx context.Context, c *belfry.Cron) (stop func() error) {
	t.Helper()
	ctx, cancel := context.WithCancel(ctx)
	ended := make(chan error, 1)
	go func() {
		defer close(ended)
		ended <- c.Run(ctx)
	}()
	stop = func() error {
		cancel()
		return rig.Receive(t, ended)
	}
	t.Cleanup(func() { stop() })
	rig.Until(t, "the executor is connected", func() bool { return c.Connected() || len(ended) > 0 })
	if len(ended) > 0 {
		t.Fatalf("Run has ended: %v", <-ended)
	}
	return stop
}

// awaitRun waits until a run has a property.
func awaitRun(t *testing.T, client *belfry.Client, name string, isSo func(*belfryv1.Run) bool) (run *belfryv1.Run) {
	t.Helper()
	rig.Until(t, name+" is as expected", func() bool {
		run = rig.Must(belfryv1.NewRunServiceClient(client).GetRun(patient(t), &belfryv1.GetRunRequest{Name: name}))(t)
		return isSo(run)
	})
	return run
}

func hasEnded(run *belfryv1.Run) bool {
	return run.State != belfryv1.Run_DUE && run.State != belfryv1.Run_RUNNING
}

func trigger(t *testing.T, client *belfry.Client, name string) string {
	t.Helper()
	return rig.Must(client.Trigger(patient(t), name, nil))(t).Name
}

func stored(t *testing.T, client *belfry.Client, name string) *belfryv1.Schedule {
	t.Helper()
	request := &belfryv1.GetScheduleRequest{Name: "namespaces/" + client.Namespace() + "/schedules/" + name}
	return rig.Must(belfryv1.NewScheduleServiceClient(client).GetSchedule(patient(t), request))(t)
}

func equal[T comparable](t *testing.T, what string, got, want T) {
	t.Helper()
	if got != want {
		t.Errorf("%s is %v, and not %v", what, got, want)
	}
}

func contains(t *testing.T, got any, want string) {
	t.Helper()
	if !strings.Contains(fmt.Sprint(got), want) {
		t.Errorf("%q lacks %q", fmt.Sprint(got), want)
	}
}

// This test is not parallel, so no other one has goroutines meanwhile.
func TestRunLeavesNoGoroutine(t *testing.T) {
	cluster := rig.Start(t, rig.Options{HasKey: true})
	token := belfry.WithToken(cluster.Token("billing"))
	before := goroutines()
	isClean := func() bool {
		for id := range goroutines() {
			if !before[id] {
				return false
			}
		}
		return true
	}

	ran := make(chan struct{}, 1000)
	c := belfry.NewCron("billing", at(cluster), token, quiet)
	c.Handle("tick", "@every 1s", func(context.Context, belfry.Run) error {
		ran <- struct{}{}
		return nil
	})
	stop := serve(t, t.Context(), c)
	rig.Receive(t, ran)
	equal(t, "the error of Run", stop(), nil)
	rig.Until(t, "a drain leaves no goroutine", isClean)

	refused := belfry.NewCron("billing", at(cluster), token, quiet)
	refused.Handle("tick", "every second", succeed)
	equal(t, "the code", status.Code(refused.Run(t.Context())), codes.InvalidArgument)
	rig.Until(t, "a refusal leaves no goroutine", isClean)

	client := clientOf(t, at(cluster), token)
	trigger(t, client, "tick")
	client.Close()
	rig.Until(t, "a closed client leaves no goroutine", isClean)

	hang(t, cluster, 0)
	waiting := belfry.NewCron("", at(cluster), token, quiet)
	waiting.Register("tick", succeed)
	// This time lets the executor dial, and look for another leader.
	ctx, cancel := context.WithTimeout(t.Context(), time.Second)
	defer cancel()
	equal(t, "the error of Run", waiting.Run(ctx), nil)
	rig.Until(t, "a node that hangs leaves no goroutine", isClean)
}

func goroutines() map[string]bool {
	stacks := make([]byte, 1<<20)
	ids := map[string]bool{}
	for stack := range strings.SplitSeq(string(stacks[:runtime.Stack(stacks, true)]), "\n\n") {
		ids[strings.Fields(stack)[1]] = true
	}
	return ids
}

func TestSchedulesAreDeclaredWithTheirSettings(t *testing.T) {
	t.Parallel()
	cluster := rig.Start(t, rig.Options{})
	office := belfry.WithNamespace("office")
	client := clientOf(t, at(cluster), office)
	berlin := rig.Must(time.LoadLocation("Europe/Berlin"))(t)
	runs := make(chan belfry.Run, 1000)

	c := belfry.NewCron("billing", at(cluster), office, quiet, belfry.WithLocation(berlin), belfry.WithPool("money"))
	c.Handle("report", "CRON_TZ=Asia/Tokyo 0 2 * * *", succeed)
	c.Handle("pay", "@monthly", succeed, belfry.OwesEach(), belfry.Retries(3), belfry.RetryUnknown(),
		belfry.Timeout(1500*time.Millisecond), belfry.Timeout(time.Minute), belfry.Fields(&belfryv1.Schedule{Priority: 7}))
	c.Handle("tick", "* * * * * *", func(_ context.Context, run belfry.Run) error {
		runs <- run
		return nil
	}, belfry.In(time.UTC))
	stop := serve(t, t.Context(), c)

	equal(t, "the zone of report", stored(t, client, "report").Timing.TimeZone, "Asia/Tokyo")
	pay := stored(t, client, "pay")
	equal(t, "the zone of pay", pay.Timing.TimeZone, "Europe/Berlin")
	equal(t, "the attempts", pay.Policies.Retry.MaxAttempts, 4)
	equal(t, "the timeout", pay.Policies.AttemptTimeout.AsDuration(), time.Minute)
	equal(t, "the policy", pay.Policies.UnknownOutcomePolicy, belfryv1.UnknownOutcomePolicy_UNKNOWN_OUTCOME_POLICY_RETRY)
	equal(t, "owes", pay.Liveness.Owes, belfryv1.Owes_OWES_EACH)
	equal(t, "the priority", pay.Priority, 7)
	equal(t, "the pool", pay.Pool, "money")

	run := rig.Receive(t, runs)
	row := awaitRun(t, client, run.Name, hasEnded)
	equal(t, "the state", row.State, belfryv1.Run_SUCCEEDED)
	equal(t, "the place", run.Namespace+" "+run.Schedule, "office tick")
	equal(t, "the nominal time", run.NominalTime, row.NominalTime.AsTime().Local())
	equal(t, "the start of the window", run.WindowStart, row.WindowStartTime.AsTime().Local())
	equal(t, "the period key", run.PeriodKey, row.PeriodKey)
	equal(t, "the error of Run", stop(), nil)

	// The next release renames one schedule, and drops the others.
	next := belfry.NewCron("billing", at(cluster), office, quiet, belfry.WithRemoved("report", "tick"))
	next.Handle("payments", "@monthly", succeed, belfry.Formerly("pay"))
	serve(t, t.Context(), next)
	equal(t, "the uid", stored(t, client, "payments").Uid, pay.Uid)
	equal(t, "the state of report", stored(t, client, "report").State, belfryv1.Schedule_COMPLETED)
}

func TestARefusedSetEndsRun(t *testing.T) {
	t.Parallel()
	cluster := rig.Start(t, rig.Options{})
	first := belfry.NewCron("billing", at(cluster), quiet)
	first.Handle("pay", "@monthly", succeed)
	serve(t, t.Context(), first)

	// A role without schedules is no mistake.
	web := belfry.NewCron("billing", at(cluster), quiet)
	web.Register("send-mail", succeed)
	serve(t, t.Context(), web)

	renamed := belfry.NewCron("billing", at(cluster), quiet)
	renamed.Register("pay", succeed)
	renamed.Schedule("payments", "@monthly", belfry.Target{Handler: "pay"})
	err := renamed.Run(patient(t))
	contains(t, err, "`belfry.Formerly`")
	contains(t, err, "`belfry.WithRemoved`")
	equal(t, "the reason", belfry.Reason(err), "SET_REFUSED")
}

// logLines passes on the lines of a log.
type logLines chan string

func (l logLines) Write(line []byte) (int, error) {
	l <- string(line)
	return len(line), nil
}

func TestARefusalAfterAStartWithoutAClusterIsOnlyLogged(t *testing.T) {
	t.Parallel()
	cluster := rig.Start(t, rig.Options{})
	hang(t, cluster, 0)
	log := make(logLines, 1000)
	c := belfry.NewCron("billing", at(cluster), belfry.WithLogger(slog.New(slog.NewTextHandler(log, nil))))
	c.Handle("pay", "61 * * * *", succeed)
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	go func() { log <- fmt.Sprint("Run has returned ", c.Run(ctx)) }()

	outage := rig.Receive(t, log)
	contains(t, outage, "its jobs do not run")
	contains(t, outage, "`belfry dev`")
	equal(t, "the error of SIGCONT", cluster.Nodes[0].Process.Signal(syscall.SIGCONT), nil)
	if line := rig.Receive(t, log); !strings.Contains(line, "the executor is refused") {
		t.Fatal(line)
	}
	stop()
	equal(t, "the last line", rig.Receive(t, log), "Run has returned <nil>")
}

func TestTheCauseSaysWhyAContextEnds(t *testing.T) {
	t.Parallel()
	cluster := rig.Start(t, rig.Options{})
	client := clientOf(t, at(cluster))
	began, causes := make(chan any, 3), make(chan error, 3)
	type key struct{}
	wait := func(ctx context.Context, _ belfry.Run) error {
		began <- ctx.Value(key{})
		<-ctx.Done()
		causes <- context.Cause(ctx)
		return errors.New("signal: killed")
	}
	c := belfry.NewCron("billing", at(cluster), quiet, belfry.WithGrace(100*time.Millisecond))
	c.Handle("wait", "", wait, belfry.ByHand())
	c.Handle("short", "", wait, belfry.ByHand(), belfry.Timeout(time.Second))
	stop := serve(t, context.WithValue(t.Context(), key{}, "a value"), c)

	for _, one := range []struct {
		schedule string
		end      func(run string)
		cause    error
		state    belfryv1.Run_State
	}{
		{"short", func(string) {}, belfry.ErrTimedOut, belfryv1.Run_TIMED_OUT},
		{"wait", func(run string) { cluster.Do("run", "cancel", run, "--reason", "test") }, belfry.ErrCancelled, belfryv1.Run_CANCELLED},
		{"wait", func(string) { equal(t, "the error of Run", stop(), nil) }, belfry.ErrGraceOver, belfryv1.Run_FAILED},
	} {
		run := trigger(t, client, one.schedule)
		equal(t, "the value of the context", rig.Receive(t, began), "a value")
		one.end(run)
		if cause := rig.Receive(t, causes); !errors.Is(cause, one.cause) {
			t.Errorf("the cause is %v, and not %v", cause, one.cause)
		}
		equal(t, "the state", awaitRun(t, client, run, hasEnded).State, one.state)
	}
}

func TestHandlersOutlastTheContextOfRun(t *testing.T) {
	t.Parallel()
	cluster := rig.Start(t, rig.Options{})
	client := clientOf(t, at(cluster))
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	c := belfry.NewCron("billing", at(cluster), quiet)
	// A handler may itself end the service.
	c.Handle("last", "", func(own context.Context, _ belfry.Run) error {
		cancel()
		if c.Connected() {
			return errors.New("a draining executor is ready")
		}
		select {
		case <-own.Done():
			return own.Err()
		case <-time.After(300 * time.Millisecond):
			return nil
		}
	}, belfry.ByHand())
	stop := serve(t, ctx, c)
	equal(t, "the state", awaitRun(t, client, trigger(t, client, "last"), hasEnded).State, belfryv1.Run_SUCCEEDED)
	equal(t, "the error of Run", stop(), nil)
	contains(t, c.Run(t.Context()), "runs only once")
}

func TestRunNamesTheRunsThatItGivesUp(t *testing.T) {
	t.Parallel()
	cluster := rig.Start(t, rig.Options{})
	began := make(chan struct{})
	c := belfry.NewCron("billing", at(cluster), quiet, belfry.WithGrace(0))
	c.Handle("stuck", "", func(context.Context, belfry.Run) error {
		close(began)
		<-t.Context().Done()
		return nil
	}, belfry.ByHand())
	stop := serve(t, t.Context(), c)
	run := trigger(t, clientOf(t, at(cluster)), "stuck")
	rig.Receive(t, began)
	err := stop()
	equal(t, "the kind of the error", errors.Is(err, belfry.ErrUnreported), true)
	contains(t, err, run)
}

type pointerError struct{ cause error }

func (e *pointerError) Error() string { return e.cause.Error() }
func (e *pointerError) Unwrap() error { return e.cause }

func TestNoHandlerBreaksTheExecutor(t *testing.T) {
	t.Parallel()
	cluster := rig.Start(t, rig.Options{})
	client := clientOf(t, at(cluster))
	cases := map[string]struct {
		work    func(context.Context) error
		message string
	}{
		"panic":     {func(context.Context) error { panic("no account") }, "panic: no account"},
		"panic-nil": {func(context.Context) error { panic(nil) }, "panic called with nil"},
		"goexit":    {func(context.Context) error { runtime.Goexit(); return nil }, "runtime.Goexit"},
		"typed-nil": {func(context.Context) error { return (*pointerError)(nil) }, "a nil *belfry_test.pointerError"},
		"bytes": {func(ctx context.Context) error {
			belfry.Progress(ctx, "\xff\n")
			return errors.New("bad \xff\xfe")
		}, "bad \uFFFD"},
		"huge": {func(ctx context.Context) error {
			text := strings.Repeat("é", 10<<20)
			fmt.Fprint(belfry.Output(ctx), text)
			return errors.New("x" + text)
		}, "xéé"},
	}
	// With one slot, each case also shows that the one before has freed it.
	c := belfry.NewCron("billing", at(cluster), quiet, belfry.WithSlots(1))
	for name, one := range cases {
		c.Handle(name, "", func(ctx context.Context, _ belfry.Run) error { return one.work(ctx) }, belfry.ByHand())
	}
	serve(t, t.Context(), c)
	for name, one := range cases {
		run := awaitRun(t, client, trigger(t, client, name), hasEnded)
		equal(t, name, run.State, belfryv1.Run_FAILED)
		contains(t, run.Message, one.message)
	}
}

func TestProgressAndLogsReachTheCluster(t *testing.T) {
	t.Parallel()
	cluster := rig.Start(t, rig.Options{})
	client := clientOf(t, at(cluster))
	logger := slog.New(belfry.LogHandler(slog.DiscardHandler))
	seen := make(chan struct{})
	c := belfry.NewCron("billing", at(cluster), quiet)
	c.Handle("pay", "", func(ctx context.Context, _ belfry.Run) error {
		belfry.Hide(ctx, "key", "sesame-street")
		logger.InfoContext(ctx, "paying", "key", "sesame-street")
		belfry.Progress(ctx, "1 of 2")
		select {
		case <-seen:
		case <-t.Context().Done():
		}
		return nil
	}, belfry.ByHand())
	serve(t, t.Context(), c)
	run := trigger(t, client, "pay")
	awaitRun(t, client, run, func(run *belfryv1.Run) bool { return strings.Contains(run.String(), "1 of 2") })
	close(seen)
	contains(t, string(awaitRun(t, client, run, hasEnded).OutputTail), "msg=paying key=[secret key]")
}

func TestMistakesEndRun(t *testing.T) {
	t.Parallel()
	cluster := rig.Start(t, rig.Options{})
	const channel belfry.Typed[chan int] = "job"
	add := func(spec string, settings ...belfry.Setting) func(*belfry.Cron) {
		return func(c *belfry.Cron) { c.Handle("job", spec, succeed, settings...) }
	}
	for _, one := range []struct {
		add  func(*belfry.Cron)
		want string
	}{
		{add("61 * * * *"), "61"},
		{add(""), "job"},
		// These three make robfig's own parser panic.
		{add("TZ=0"), "job"},
		{add("CRON_TZ="), "job"},
		{add("TZ=TZ=TZ="), "job"},
		{add("\xff"), "UTF-8"},
		{add("@daily", belfry.ByHand()), "ByHand"},
		{add("@daily", belfry.Retries(-1)), "Retries"},
		{add("@daily", belfry.Again()), "Again"},
		{add("@daily", belfry.In(time.FixedZone("CET", 3600))), "no IANA name"},
		{func(c *belfry.Cron) { add("@daily")(c); add("@hourly")(c) }, "added twice"},
		{func(c *belfry.Cron) { c.Handle("job", "@daily", nil) }, "is nil"},
		// A node refuses a message of this size before it reads the schedules.
		{func(c *belfry.Cron) {
			c.Register("job", succeed)
			c.Schedule("job", "@daily", belfry.Target{Handler: "job", Payload: make([]byte, 17<<20)})
		}, "make their payloads smaller"},
		{func(c *belfry.Cron) { c.Schedule("job", "@daily", channel.With(nil)) }, "JSON"},
	} {
		c := belfry.NewCron("billing", at(cluster), quiet)
		one.add(c)
		contains(t, c.Run(patient(t)), one.want)
	}
	unowned := belfry.NewCron("", at(cluster), belfry.WithSlots(0))
	add("@daily")(unowned)
	err := unowned.Run(patient(t))
	contains(t, err, "need an owner")
	contains(t, err, "WithSlots")

	defer func() { contains(t, recover(), "before Run") }()
	add("@daily")(unowned)
}

func TestRunWithAnEndedContextDeclaresNothing(t *testing.T) {
	t.Parallel()
	cluster := rig.Start(t, rig.Options{})
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	c := belfry.NewCron("billing", at(cluster), quiet)
	c.Handle("pay", "@monthly", succeed)
	equal(t, "the error of Run", c.Run(ctx), nil)
	equal(t, "the list of schedules", cluster.Do("schedule", "list", "-o", "name"), "")
}
