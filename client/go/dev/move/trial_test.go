//go:build trial

package move

import (
	"os/exec"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	belfry "belfry.example/go"
	"belfry.example/go/belfryv1"
	"belfry.example/go/internal/rig"
)

// The second release pays half as often. All its instants are instants of the first one.
const first, second = "@every 1s", "*/2 * * * * *"

// Three replicas go through a rollout, a roll-back, a kill and a hanging leader, on three nodes with a key. The service
// gets the SDK from a clone of the last commit. The test gives Belfry no command that writes.
func TestThreeReplicasThroughABadDay(t *testing.T) {
	clone := t.TempDir()
	rig.Must(exec.Command("git", "clone", "--quiet", "--shared", rig.Root, clone).Output())(t)
	s := moved(t, clone, rig.Options{Nodes: 3, HasKey: true})
	client := rig.Must(belfry.NewClient(belfry.WithEndpoints(s.cluster.Endpoints...), belfry.WithToken(s.cluster.Token("judge"))))(t)
	defer client.Close()

	replicas := []*exec.Cmd{s.start(first), s.start(first), s.start(first)}
	s.works()
	deploy := func(spec string) {
		for i, old := range replicas {
			replicas[i] = s.start(spec)
			s.works()
			s.stop(old)
		}
	}
	hasInterval := func() bool {
		request := &belfryv1.GetScheduleRequest{Name: "namespaces/default/schedules/pay"}
		pay := rig.Must(belfryv1.NewScheduleServiceClient(client).GetSchedule(t.Context(), request))(t)
		return pay.Timing.Include[0].GetInterval() != nil
	}

	rolledOut := time.Now().Unix()
	deploy(second)
	if hasInterval() {
		t.Fatal("the second release is not in force")
	}
	deploy(first)
	began := time.Now()
	rig.Until(t, "the first release is in force again", hasInterval)
	rolledBack := time.Now().Unix()
	t.Logf("the first release is in force again after %.0f s", time.Since(began).Seconds())
	s.works()

	// A replica is killed in the middle of a payment.
	count := len(s.lines("began"))
	rig.Until(t, "a payment begins", func() bool { return len(s.lines("began")) > count })
	killed := s.lines("began")[count]
	victim := slices.IndexFunc(replicas, func(replica *exec.Cmd) bool { return replica.Process.Pid == killed.pid })
	rig.Kill(replicas[victim])
	replicas[victim] = s.start(first)
	s.works()

	leader := s.cluster.Nodes[s.cluster.Leader()].Process
	count, began = len(s.lines("began")), time.Now()
	rig.Must(leader, leader.Signal(syscall.SIGSTOP))(t)
	// The first payment may have had its lease already.
	rig.Until(t, "two payments begin", func() bool { return len(s.lines("began")) > count+1 })
	t.Logf("two payments have begun %.1f s after the leader hung", time.Since(began).Seconds())
	s.works()
	rig.Must(leader, leader.Signal(syscall.SIGCONT))(t)
	s.works()
	// An instant that the cluster has missed runs after those that are on time.
	last := time.Now().Unix()
	rig.Until(t, "no earlier period waits", func() bool {
		for instant, state := range ledger(t, client) {
			if instant <= last && state == belfryv1.Run_DUE {
				return false
			}
		}
		return true
	})
	for _, replica := range replicas {
		s.stop(replica)
	}

	rows := ledger(t, client)
	starts, ends := countByInstant(s.lines("began")), countByInstant(s.lines("ended"))
	states := map[string]int{}
	all := s.lines("began")
	for instant := all[0].instant; instant <= last; instant++ {
		state := rows[instant]
		states[state.String()]++
		switch {
		case starts[instant] > 1:
			t.Errorf("the period %d began %d times", instant, starts[instant])
		case instant == killed.instant:
			if state != belfryv1.Run_UNKNOWN || ends[instant] != 0 {
				t.Errorf("the killed period %d is %v, and ended %d times", instant, state, ends[instant])
			}
		case state == belfryv1.Run_SUCCEEDED && ends[instant] == 1:
		// The second release has no odd seconds.
		case state == belfryv1.Run_STATE_UNSPECIFIED && starts[instant] == 0 && instant%2 == 1 && rolledOut <= instant && instant <= rolledBack:
		default:
			t.Errorf("the period %d is %v, began %d times and ended %d times", instant, state, starts[instant], ends[instant])
		}
	}
	if len(starts) != len(all) {
		t.Errorf("%d payments began for %d periods", len(all), len(starts))
	}
	t.Logf("%d payments began and %d ended; the seconds by their rows: %v", len(all), len(ends), states)
	if log := s.shell("cat log"); strings.Contains(log, "ERROR") {
		t.Errorf("the replicas have logged errors:\n%s", log)
	}
}

// works waits until the next three seconds are paid.
func (s *service) works() {
	s.t.Helper()
	goal := time.Now().Unix() + 3
	rig.Until(s.t, "the payments are up to date", func() bool {
		return slices.ContainsFunc(s.lines("ended"), func(one line) bool { return one.instant >= goal })
	})
}

func countByInstant(lines []line) map[int64]int {
	counts := map[int64]int{}
	for _, one := range lines {
		counts[one.instant]++
	}
	return counts
}

// ledger returns the state of each instant of the payments.
func ledger(t *testing.T, client *belfry.Client) map[int64]belfryv1.Run_State {
	states := map[int64]belfryv1.Run_State{}
	request := &belfryv1.ListRunsRequest{Parent: "namespaces/default/schedules/pay"}
	for {
		page := rig.Must(belfryv1.NewRunServiceClient(client).ListRuns(t.Context(), request))(t)
		for _, run := range page.Runs {
			states[run.NominalTime.Seconds] = run.State
		}
		if request.PageToken = page.NextPageToken; request.PageToken == "" {
			return states
		}
	}
}
