package belfry_test

import (
	"context"
	"crypto/rand"
	"errors"
	"io"
	"log/slog"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	belfry "belfry.example/go"
	"belfry.example/go/belfryv1"
	"belfry.example/go/internal/rig"
)

func TestRemindersRunOnceWithTheirPayload(t *testing.T) {
	t.Parallel()
	cluster := rig.Start(t, rig.Options{})
	client, ctx := clientOf(t, at(cluster), quiet), patient(t)
	type delivery struct {
		Mail
		run string
	}
	sent := make(chan delivery, 10)
	c := belfry.NewCron("", at(cluster), quiet)
	sendMail.Register(c, func(_ context.Context, run belfry.Run, mail Mail) error {
		sent <- delivery{mail, run.Name}
		if mail.To == "nowhere" {
			return belfry.NoRetry(errors.New("no such address"))
		}
		return nil
	})
	serve(t, t.Context(), c)
	remind := func(key string, at time.Time, to string, settings ...belfry.Setting) {
		t.Helper()
		equal(t, "the error of Remind", client.Remind(ctx, key, at, sendMail.With(Mail{To: to}), settings...), nil)
	}
	deliver := func(to string) {
		t.Helper()
		got := rig.Receive(t, sent)
		equal(t, "the address", got.To, to)
		awaitRun(t, client, got.run, hasEnded)
	}

	past, later := time.Now().Add(-time.Minute), time.Now().Add(time.Hour)
	remind("order-1", later, "anna")
	remind("order-1", past, "anna")
	deliver("anna")
	remind("order-1", past, "anna")

	remind("order-2", past, "nowhere")
	deliver("nowhere")
	remind("order-2", past, "ben", belfry.Again())
	deliver("ben")

	remind("order-3", later, "carl")
	equal(t, "the error of Forget", client.Forget(ctx, "order-3"), nil)
	equal(t, "the error of a second Forget", client.Forget(ctx, "order-3"), nil)
	_, err := client.Trigger(ctx, "order-3", nil)
	equal(t, "the code", status.Code(err), codes.NotFound)
	equal(t, "the reason", belfry.Reason(err), "SCHEDULE_NOT_FOUND")
	equal(t, "the number of further mails", len(sent), 0)
}

func TestEnsureChangesOnlyWhatItNames(t *testing.T) {
	t.Parallel()
	cluster := rig.Start(t, rig.Options{})
	client, ctx := clientOf(t, at(cluster), belfry.WithLocation(time.UTC)), patient(t)
	target := sendMail.With(Mail{To: "anna"})
	first := rig.Must(client.Ensure(ctx, "weekly-7", "CRON_TZ=Asia/Tokyo 0 9 * * 1", target, belfry.Retries(2)))(t)
	equal(t, "the zone", first.Timing.TimeZone, "Asia/Tokyo")
	same := rig.Must(client.Ensure(ctx, "weekly-7", "CRON_TZ=Asia/Tokyo 0 9 * * 1", target, belfry.Retries(2)))(t)
	equal(t, "the etag after an equal call", same.Etag, first.Etag)

	changed := rig.Must(client.Ensure(ctx, "weekly-7", "@every 90m", target, belfry.Timeout(time.Minute)))(t)
	equal(t, "the interval", changed.Timing.Include[0].GetInterval().GetEvery().AsDuration(), 90*time.Minute)
	equal(t, "the attempts", changed.Policies.Retry.MaxAttempts, 3)
	equal(t, "the timeout", changed.Policies.AttemptTimeout.AsDuration(), time.Minute)

	params := belfry.Fields(&belfryv1.Schedule{Params: []*belfryv1.Param{{Name: "region", DefaultValue: "eu"}}})
	equal(t, "by hand", rig.Must(client.Ensure(ctx, "export", "", target, belfry.ByHand(), params))(t).Status.ByHand, true)
	run := rig.Must(client.Trigger(ctx, "export", map[string]string{"region": "us"}))(t)
	equal(t, "the parameter", run.Params["region"], "us")

	pages := rig.Must(belfryv1.NewScheduleServiceClient(client).StreamSchedules(ctx,
		&belfryv1.ListSchedulesRequest{Parent: "namespaces/default"}))(t)
	equal(t, "the number of schedules", len(rig.Must(pages.Recv())(t).Schedules), 2)
	_, err := pages.Recv()
	equal(t, "the end of the stream", err, io.EOF)

	errorOf := func(_ any, err error) error { return err }
	for what, err := range map[string]error{
		"an empty spec":     errorOf(client.Ensure(ctx, "weekly-7", "", target)),
		"no target":         errorOf(client.Ensure(ctx, "weekly-7", "@daily", belfry.Target{})),
		"a former name":     errorOf(client.Ensure(ctx, "weekly-7", "@daily", target, belfry.Formerly("old"))),
		"a name with slash": client.Forget(ctx, "../../other/schedules/pay"),
		"a name in Latin-1": client.Forget(ctx, "caf\xe9"),
		"the zero time":     client.Remind(ctx, "order-1", time.Time{}, target),
	} {
		equal(t, what, status.Code(err), codes.InvalidArgument)
		equal(t, what+" may be done", errors.Is(err, belfry.ErrMayBeDone), false)
	}
	equal(t, "the etag after refusals", stored(t, client, "weekly-7").Etag, changed.Etag)
}

func TestRemindAndEnsureNameTheOnlyOwnerOfTheProcess(t *testing.T) {
	t.Parallel()
	// All tests share the process, so this one needs a namespace of its own.
	own := belfry.WithNamespace("shop-" + strings.ToLower(rand.Text()))
	client, target := clientOf(t, at(rig.Start(t, rig.Options{})), own, quiet), sendMail.With(Mail{})
	belfry.NewCron("billing")
	for _, step := range []struct{ name, owner, want string }{
		{"none", "", ""},
		{"one", "store", "store"},
		{"the-same", "store", "store"},
		{"only-handlers", "", "store"},
		{"two", "mailer", ""},
		{"still-two", "store", ""},
	} {
		belfry.NewCron(step.owner, own)
		equal(t, "the error of Remind", client.Remind(patient(t), step.name, time.Now().Add(time.Hour), target), nil)
		equal(t, "the owner of "+step.name, stored(t, client, step.name).Labels["belfry/owner"], step.want)
		daily := rig.Must(client.Ensure(patient(t), step.name+"-daily", "@daily", target))(t)
		equal(t, "the owner of "+daily.Name, daily.Labels["belfry/owner"], step.want)
	}
}

func TestAChangeWhoseAnswerIsTooLargeMayBeDone(t *testing.T) {
	t.Parallel()
	client := clientOf(t, at(rig.Start(t, rig.Options{})))
	export := rig.Must(client.Ensure(patient(t), "export", "", sendMail.With(Mail{}), belfry.ByHand()))(t)
	_, err := belfryv1.NewScheduleServiceClient(client).PauseSchedule(patient(t),
		&belfryv1.PauseScheduleRequest{Name: export.Name, Reason: "test"}, grpc.MaxCallRecvMsgSize(10))
	equal(t, "the state", stored(t, client, "export").State, belfryv1.Schedule_PAUSED)
	equal(t, "the code", status.Code(err), codes.ResourceExhausted)
	equal(t, "the change may be done", errors.Is(err, belfry.ErrMayBeDone), true)
}

func TestTheExampleOfTheClient(t *testing.T) {
	t.Parallel()
	var log strings.Builder
	client := clientOf(t, at(rig.Start(t, rig.Options{})), belfry.WithLogger(slog.New(slog.NewTextHandler(&log, nil))))
	equal(t, "the error", welcome(patient(t), client, time.Date(2099, 1, 2, 9, 0, 0, 0, time.UTC)), nil)
	equal(t, "the instant", stored(t, client, "trial-4711").Status.NextTimes[0].AsTime(), time.Date(2099, 1, 1, 9, 0, 0, 0, time.UTC))
	equal(t, "the state", stored(t, client, "weekly-4711").State, belfryv1.Schedule_PAUSED)
	equal(t, "the error", client.Remind(patient(t), "late", time.Now().Add(-time.Hour), sendMail.With(Mail{})), nil)
	equal(t, "the log", log.String(), "")
}
