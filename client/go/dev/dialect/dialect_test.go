// Package dialect holds the node's reading of robfig's expressions against robfig's own parser.
//
// BELFRY_TEST_SEED and BELFRY_TEST_EXPRESSIONS give other and more expressions.
package dialect

import (
	"cmp"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"strconv"
	"testing"
	"time"

	"github.com/robfig/cron/v3"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/timestamppb"

	belfry "belfry.example/go"
	"belfry.example/go/belfryv1"
	"belfry.example/go/internal/rig"
)

func TestTheNodeReadsExpressionsAsRobfigDoes(t *testing.T) {
	seed := rig.Must(strconv.ParseUint(cmp.Or(os.Getenv("BELFRY_TEST_SEED"), "1"), 10, 64))(t)
	count := rig.Must(strconv.Atoi(cmp.Or(os.Getenv("BELFRY_TEST_EXPRESSIONS"), "2000")))(t)
	client := rig.Must(belfry.NewClient(belfry.WithEndpoints(rig.Start(t, rig.Options{}).Endpoints...)))(t)
	defer client.Close()
	g := generator{rand.New(rand.NewPCG(seed, 0))}
	specs := append([]string(nil), oddities...)
	for range count {
		specs = append(specs, g.spec())
	}

	var refused, compared, leftOut int
	for _, spec := range specs {
		zone := g.pick(zones...)
		from := time.Date(2031, 1, 1, 0, 0, g.IntN(4*365*86400), 0, time.UTC).In(rig.Must(time.LoadLocation(zone))(t))
		rule := &belfryv1.Rule{Rule: &belfryv1.Rule_Cron{Cron: &belfryv1.Cron{Expression: spec, Dialect: belfryv1.Cron_ROBFIG}}}
		preview, err := belfryv1.NewScheduleServiceClient(client).PreviewTiming(t.Context(), &belfryv1.PreviewTimingRequest{
			Parent: "namespaces/default", Count: 12, FromTime: timestamppb.New(from),
			Timing: &belfryv1.Timing{Include: []*belfryv1.Rule{rule}, TimeZone: zone},
		})
		if err != nil && status.Code(err) != codes.InvalidArgument {
			t.Fatalf("%q: %v", spec, err)
		}
		theirs, theirErr := parse(spec)
		// robfig accepts an expression that never fires. The node refuses it as a mistake.
		if theirErr == nil && theirs.Next(from).IsZero() {
			theirErr = errors.New("it never fires")
		}
		// The same goes for a day field of commas alone, even if the other day field names a day.
		if fields, ok := theirs.(*cron.SpecSchedule); ok && (fields.Dom == 0 || fields.Dow == 0) {
			theirErr = errors.New("a field names no value")
		}
		if (err == nil) != (theirErr == nil) {
			t.Errorf("%q: the node says %v, and robfig says %v", spec, err, theirErr)
			continue
		}
		if err != nil {
			refused++
			continue
		}
		if len(preview.Fires) == 0 {
			t.Errorf("%q: the node has no instants", spec)
		}
		for _, fire := range preview.Fires {
			ours, want := fire.Time.AsTime().In(from.Location()), next(theirs, from)
			if isNearAChangeOfClocks(theirs, ours) || isNearAChangeOfClocks(theirs, want) {
				leftOut++
			} else if compared++; !ours.Equal(want) {
				t.Errorf("%q in %s after %v: the node has %v, and robfig has %v", spec, zone, from, ours, want)
				break
			}
			from = ours
		}
	}
	t.Logf("%d expressions, %d refused by both; %d instants compared, %d left out", len(specs), refused, compared, leftOut)
	if refused < count/10 || compared < 4*count {
		t.Error("the generator gives too few invalid expressions, or too few valid ones")
	}
}

// parse survives the expressions at which robfig's parser panics.
func parse(spec string) (schedule cron.Schedule, err error) {
	defer func() {
		if value := recover(); value != nil {
			err = fmt.Errorf("panic: %v", value)
		}
	}()
	return cron.NewParser(cron.SecondOptional | cron.Minute | cron.Hour | cron.Dom | cron.Month | cron.Dow | cron.Descriptor).Parse(spec)
}

// next takes robfig's delay for `@every`, but counts it from 1970.
func next(schedule cron.Schedule, from time.Time) time.Time {
	if every, ok := schedule.(cron.ConstantDelaySchedule); ok {
		seconds := int64(every.Delay / time.Second)
		return time.Unix((from.Unix()/seconds+1)*seconds, 0)
	}
	return schedule.Next(from)
}

// isNearAChangeOfClocks finds the instants for which Belfry has its own rules.
func isNearAChangeOfClocks(schedule cron.Schedule, instant time.Time) bool {
	fields, ok := schedule.(*cron.SpecSchedule)
	if !ok {
		return false
	}
	if fields.Location != time.Local {
		instant = instant.In(fields.Location)
	}
	_, before := instant.Add(-3 * time.Hour).Zone()
	_, after := instant.Add(3 * time.Hour).Zone()
	return before != after
}
