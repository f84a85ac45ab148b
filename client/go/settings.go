package belfry

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/fieldmaskpb"

	"belfry.example/go/belfryv1"
)

// Setting configures a schedule or a reminder. The cluster has the default of each.
type Setting func(*definition)

// definition is a schedule as the program gave it.
type definition struct {
	schedule *belfryv1.Schedule
	location *time.Location
	formerly string
	byHand   bool
	again    bool
	mistake  error
}

// Retries allows so many further attempts after a failed one.
func Retries(count int) Setting {
	if count < 0 || int64(count) >= math.MaxInt32 {
		return func(d *definition) {
			d.mistake = fmt.Errorf("the count of Retries is %d: give a small number from 0", count)
		}
	}
	return policies(&belfryv1.Policies{Retry: &belfryv1.Retry{MaxAttempts: uint32(count) + 1}})
}

// Timeout limits each attempt. After it the handler's context ends with [ErrTimedOut].
func Timeout(timeout time.Duration) Setting {
	return func(d *definition) {
		policies(&belfryv1.Policies{})(d)
		d.schedule.Policies.AttemptTimeout = durationpb.New(timeout)
	}
}

// OwesEach says that each period has work of its own. A failed period then needs attention even after a later success.
func OwesEach() Setting {
	return Fields(&belfryv1.Schedule{Liveness: &belfryv1.Liveness{Owes: belfryv1.Owes_OWES_EACH}})
}

// OwesLatest says that the newest run is enough, as for a backup. Without it or [OwesEach], the report asks when a period
// first goes without its run.
func OwesLatest() Setting {
	return Fields(&belfryv1.Schedule{Liveness: &belfryv1.Liveness{Owes: belfryv1.Owes_OWES_LATEST}})
}

// RetryUnknown treats a run whose process has died like a failed one. Use it only for work that may be done twice.
func RetryUnknown() Setting {
	return policies(&belfryv1.Policies{UnknownOutcomePolicy: belfryv1.UnknownOutcomePolicy_UNKNOWN_OUTCOME_POLICY_RETRY})
}

// In sets the time zone of one schedule, in place of [WithLocation].
func In(location *time.Location) Setting { return func(d *definition) { d.location = location } }

// ByHand says that only triggers run the schedule. Its spec must be empty.
func ByHand() Setting { return func(d *definition) { d.byHand = true } }

// Formerly gives the previous name of a schedule of a [Cron]. The schedule keeps its runs, and no period is lost or doubled.
func Formerly(name string) Setting { return func(d *definition) { d.formerly = name } }

// Again lets [Client.Remind] run a reminder whose instant has failed or was missed.
func Again() Setting { return func(d *definition) { d.again = true } }

// Fields sets any field of the schedule, as by [proto.Merge].
func Fields(fields *belfryv1.Schedule) Setting {
	return func(d *definition) { proto.Merge(d.schedule, fields) }
}

func policies(policies *belfryv1.Policies) Setting {
	return Fields(&belfryv1.Schedule{Policies: policies})
}

// ruleOf leaves the reading of a spec to the cluster.
func ruleOf(spec string) *belfryv1.Rule {
	if spec == "" {
		return nil
	}
	return &belfryv1.Rule{Rule: &belfryv1.Rule_Cron{Cron: &belfryv1.Cron{Expression: spec, Dialect: belfryv1.Cron_ROBFIG}}}
}

func define(rule *belfryv1.Rule, target Target, settings []Setting) definition {
	d := definition{schedule: &belfryv1.Schedule{Timing: &belfryv1.Timing{}}, mistake: target.mistake}
	if rule != nil {
		d.schedule.Timing.Include = []*belfryv1.Rule{rule}
	}
	if target.Handler != "" {
		handler := &belfryv1.HandlerTarget{Handler: target.Handler, Payload: slices.Clone(target.Payload)}
		d.schedule.Target = &belfryv1.Target{Target: &belfryv1.Target_Handler{Handler: handler}}
	}
	for _, setting := range settings {
		setting(&d)
	}
	if d.byHand && len(d.schedule.Timing.Include) > 0 {
		d.mistake = errors.New("ByHand cannot be combined with a rule: leave the spec empty")
	}
	return d
}

// resolve fills in the time zone. A schedule without a rule by the clock needs none.
func (d definition) resolve(config *config) (err error) {
	timing := d.schedule.Timing
	readsClock := slices.ContainsFunc(timing.Include, func(rule *belfryv1.Rule) bool { return rule.GetAtTime() == nil })
	if d.mistake != nil || timing.TimeZone != "" || !readsClock && d.location == nil {
		return d.mistake
	}
	timing.TimeZone, err = zoneName(cmp.Or(d.location, config.location, time.Local))
	return err
}

func (d definition) declared(name string, config *config) (*belfryv1.DeclaredSchedule, error) {
	if d.again {
		return nil, errors.New("the setting Again is only for Client.Remind")
	}
	d.schedule.Pool = cmp.Or(d.schedule.Pool, config.pool)
	return &belfryv1.DeclaredSchedule{ScheduleId: name, Schedule: d.schedule, Formerly: d.formerly, ByHand: d.byHand}, d.resolve(config)
}

// update names the target, all rules, and of the other fields those that the program sets. So a rule that is deleted from
// the program ends, and a setting that a person added stays.
func (d definition) update(name string, config *config) (*belfryv1.UpdateScheduleRequest, error) {
	if d.formerly != "" {
		return nil, errors.New("the setting Formerly is only for the schedules of a Cron")
	}
	if err := d.resolve(config); err != nil {
		return nil, err
	}
	if d.byHand {
		d.schedule.Timing.Include = []*belfryv1.Rule{{Rule: &belfryv1.Rule_Cron{Cron: &belfryv1.Cron{Expression: "@by-hand"}}}}
	}
	d.schedule.Name = ""
	paths := append(pathsOf(d.schedule.ProtoReflect()),
		"target", "timing.include", "timing.exclude", "timing.time_zone", "timing.start_time", "timing.end_time")
	// With both named, the node sees a change from one to the other, and says how to make it.
	if each := d.schedule.Each; len(each.GetItems()) > 0 || each.GetExecutors() {
		paths = append(paths, "each.items", "each.executors")
	}
	slices.Sort(paths)
	d.schedule.Name = name
	mask := &fieldmaskpb.FieldMask{Paths: slices.Compact(paths)}
	return &belfryv1.UpdateScheduleRequest{Schedule: d.schedule, UpdateMask: mask, AllowMissing: true, Again: d.again}, nil
}

// pathsOf names the fields that are set, as exactly as a mask can. A duration is one value, and so is a choice.
func pathsOf(message protoreflect.Message) []string {
	var paths []string
	for field, value := range message.Range {
		inner := field.Message()
		if inner == nil || field.IsList() || field.IsMap() || inner.ParentFile().Package() != "belfry.v1" || inner.Oneofs().Len() > 0 {
			paths = append(paths, string(field.Name()))
			continue
		}
		for _, path := range pathsOf(value.Message()) {
			paths = append(paths, string(field.Name())+"."+path)
		}
	}
	return paths
}
