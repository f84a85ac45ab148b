package link

import (
	"hash/maphash"
	"math"
	"strings"
	"time"

	"belfry.example/go/belfryv1"
)

// BEGIN-2 sets the number of attempts to remember.
const startedMax = 10_000

// Offer is the offer of one run. Siblings share their grant.
type Offer struct {
	Grant *belfryv1.Grant
	// Own has the fields in which siblings differ. They replace those of the grant.
	Own *belfryv1.Sibling
}

func offerOf(grant *belfryv1.Grant) Offer {
	return Offer{grant, &belfryv1.Sibling{
		RunId: grant.RunId, Run: grant.Run, IdempotencyKey: grant.IdempotencyKey, PeriodKey: grant.PeriodKey,
		NominalUnixMs: grant.NominalUnixMs, ScheduledUnixMs: grant.ScheduledUnixMs, WindowStartUnixMs: grant.WindowStartUnixMs,
	}}
}

// Place reads the name of the run: namespaces/NAMESPACE/schedules/SCHEDULE/runs/RUN.
func (o Offer) Place() (namespace, schedule string) {
	namespace, rest, _ := strings.Cut(strings.TrimPrefix(o.Own.Run, "namespaces/"), "/")
	schedule, _, _ = strings.Cut(strings.TrimPrefix(rest, "schedules/"), "/")
	return namespace, schedule
}

// started remembers the last attempts whose code has started.
type started struct {
	// places has the index of each attempt in ring.
	places map[attemptID]int
	ring   []attemptID
	next   int
}

// attemptID has both the name and the id of a run. The name may come again after retention, and the id after a restore.
type attemptID struct{ runID, nameHash, attempt uint64 }

var seed = maphash.MakeSeed()

func idOf(o Offer) attemptID {
	return attemptID{o.Own.RunId, maphash.String(seed, o.Own.Run), uint64(o.Grant.Attempt)}
}

func (s *started) has(o Offer) bool {
	_, ok := s.places[idOf(o)]
	return ok
}

func (s *started) add(o Offer) {
	if s.places == nil {
		s.places = map[attemptID]int{}
	}
	if len(s.ring) < startedMax {
		s.ring = append(s.ring, attemptID{})
	} else if oldest := s.ring[s.next]; s.places[oldest] == s.next {
		delete(s.places, oldest)
	}
	id := idOf(o)
	s.ring[s.next], s.places[id] = id, s.next
	s.next = (s.next + 1) % startedMax
}

func (s *started) remove(o Offer) { delete(s.places, idOf(o)) }

// duration stays far enough below the longest time.Duration for sums.
func duration(millis uint64) time.Duration {
	return time.Duration(min(millis, math.MaxInt64/4/uint64(time.Millisecond))) * time.Millisecond
}

func millisUntil(deadline time.Time) uint64 {
	return uint64(max(1, time.Until(deadline).Milliseconds()))
}
