//! Decides where a mark comes from. This is a pure function of the mark and the leader's history.
//!
//! - MARK-4: a mark of another history proves lost data only if a former leader of this one has signed it, or if the other history
//!   has run while this one stood still. Otherwise it proves a second cluster.

use std::cmp::Ordering;
use std::time::Duration;

use belfry_core::UnixMillis;
use belfry_core::recovery::{SetBack, Standstill};
use belfry_internal::Mark;

/// Time after a start in which a later mark can prove a set-back: the lost history had its clocks ahead, or was stopped late.
const JUST_STARTED_FOR: Duration = Duration::from_secs(600);

/// A cluster and its clone that are started together begin to work within this time.
const STARTS_WITHIN: Duration = Duration::from_secs(5);

/// The history that has signed a mark.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Origin {
    /// This one, or one that the cluster has dealt with.
    Known,
    /// One that is lost. This cluster has begun from a copy of that date.
    Lost(UnixMillis),
    /// A copy that runs beside this cluster, or has done so.
    SecondCluster,
}

/// The facts at the start of a reign.
#[derive(Clone, Copy, Debug)]
pub(super) struct Start {
    /// Its time, which tells the marks of the reign from those of others.
    pub(super) at: UnixMillis,
    /// The time at which this process first knew a leader.
    pub(super) led_since: UnixMillis,
    pub(super) term: u64,
    /// The end of the log.
    pub(super) index: u64,
    /// The date of the state.
    pub(super) dated_at: UnixMillis,
    /// The last sign of life before it: that date, or a later entry of the audit.
    pub(super) alive_at: UnixMillis,
}

/// The history of a leader, as far as a mark can contradict it.
#[derive(Clone, Copy)]
pub(super) struct History<'a> {
    pub(super) start: Start,
    pub(super) now: UnixMillis,
    pub(super) restored_at: Option<i64>,
    pub(super) set_back: Option<SetBack>,
    pub(super) applied_index: u64,
    /// The term of the entry that the mark names, if the log still has it.
    pub(super) term: Option<u64>,
    /// Oldest first, with one that has not ended yet.
    pub(super) standstills: &'a [Standstill],
}

impl History<'_> {
    /// Upholds MARK-4.
    pub(super) fn origin_of(&self, mark: &Mark) -> Origin {
        // A later mark of a history that is known to be lost corrects the time in the alert.
        let unseen = self.set_back.and_then(|it| Some(it.seen_at?.next()..=it.until));
        if unseen.is_some_and(|it| it.contains(&UnixMillis(mark.unix_ms)))
            && let lost @ Origin::Lost(_) =
                (Self { restored_at: mark.restored_unix_ms, ..*self }).compare(mark)
        {
            return lost;
        }
        self.compare(mark)
    }

    fn compare(&self, mark: &Mark) -> Origin {
        let lacks_restore = match mark.restored_unix_ms.cmp(&self.restored_at) {
            Ordering::Less => return Origin::Known,
            order => order == Ordering::Greater,
        };
        if let Some(standstill) = self.lost_in(mark) {
            return Origin::Lost(standstill.dated_at);
        }
        let is_of_reign = mark.reign == self.start.at.0.unsigned_abs();
        let last_index = if is_of_reign { self.applied_index } else { self.start.index };
        let lacks_entry = mark.index > last_index || self.term.is_some_and(|term| term != mark.term);
        if !lacks_restore && !lacks_entry && self.passed_by(mark).next().is_none() {
            Origin::Known
        // A machine that goes back with its memory keeps its reign.
        } else if is_of_reign || self.was_down_for(mark) {
            Origin::Lost(self.start.dated_at)
        } else {
            // The other history may have made only edits.
            let standstill = self.standstills.iter().find(|it| self.ran_in(it, it.until, mark));
            standstill.map_or(Origin::SecondCluster, |it| Origin::Lost(it.dated_at))
        }
    }

    /// The standstill in which the runs of a mark were lost.
    fn lost_in(&self, mark: &Mark) -> Option<&Standstill> {
        let known_until = mark.standstill_unix_ms.map(UnixMillis);
        // The first run of a copy comes after a standstill of its own, which has another end than all of these.
        if self.standstills.iter().any(|it| Some(it.until) == known_until && it.term == mark.term) {
            return self.passed_by(mark).last();
        }
        self.passed_by(mark).find(|it| {
            // A cluster that has worked in place of this one may be stopped only after this one has started.
            let has_stood_in =
                known_until.is_some_and(|at| (it.dated_at..=it.until.minus(STARTS_WITHIN)).contains(&at));
            self.ran_in(it, if has_stood_in { it.until.plus(JUST_STARTED_FOR) } else { it.until }, mark)
        })
    }

    /// Reports whether a mark was signed while this cluster was down, by a history that had not parted from it before.
    fn ran_in(&self, standstill: &Standstill, until: UnixMillis, mark: &Mark) -> bool {
        let signed_at = UnixMillis(mark.unix_ms);
        let was_down = standstill.due_at.is_some_and(|at| (at..until).contains(&signed_at));
        // A short standstill may be a mere election, so the other history must have started in it, too.
        let is_within = |at: UnixMillis| standstill.dated_at < at && at < standstill.until;
        (was_down && !self.has_parted_before(standstill.dated_at, mark))
            || (is_within(signed_at) && mark.standstill_unix_ms.map(UnixMillis).is_some_and(is_within))
    }

    /// Reports whether the writer of a mark had started beside this cluster before a time. A backup that is started for a test has
    /// stood still during the elections of its cluster.
    fn has_parted_before(&self, time: UnixMillis, mark: &Mark) -> bool {
        let was_running =
            |at: i64| self.standstills.iter().all(|it| !(it.dated_at.0..=it.until.0).contains(&at));
        mark.standstill_unix_ms.is_some_and(|at| at < time.0 && was_running(at))
    }

    /// The standstills that the writer of a mark did not know of, although it had begun more runs than came before them.
    fn passed_by(&self, mark: &Mark) -> impl Iterator<Item = &Standstill> {
        let unknown =
            self.standstills.iter().rev().take_while(|it| Some(it.until.0) != mark.standstill_unix_ms);
        unknown.filter(|it| mark.fencing_token > it.token.0)
    }

    /// Reports whether a mark was signed between the last sign of life and the start of this process.
    fn was_down_for(&self, mark: &Mark) -> bool {
        let (signed_at, Start { led_since, alive_at, term, .. }) = (UnixMillis(mark.unix_ms), self.start);
        let began_later = mark.reign > alive_at.0.unsigned_abs();
        let may_be_former_leader = !began_later && mark.term < term;
        if signed_at > self.now {
            return may_be_former_leader && self.now.since(led_since) < JUST_STARTED_FOR;
        }
        (began_later || may_be_former_leader)
            && !self.has_parted_before(alive_at, mark)
            && (alive_at..led_since).contains(&signed_at)
    }
}

#[cfg(test)]
mod tests {
    use belfry_core::FencingToken;

    use super::*;

    fn minute(number: i64) -> UnixMillis {
        UnixMillis(number * 60_000)
    }

    /// The state is of minute 10. The nodes start at minute 60.
    fn restarted() -> History<'static> {
        let (dated_at, at) = (minute(10), minute(60));
        let start = Start { at, led_since: at, term: 4, index: 10, dated_at, alive_at: dated_at };
        History {
            start,
            now: minute(65),
            restored_at: Some(50),
            applied_index: 20,
            term: None,
            standstills: &[],
            set_back: None,
        }
    }

    fn mark(index: u64, signed_at: i64) -> Mark {
        let unix_ms = minute(signed_at).0;
        Mark { restored_unix_ms: Some(50), index, term: 3, unix_ms, fencing_token: index, ..Mark::default() }
    }

    #[test]
    fn a_history_lacks_later_entries_and_those_of_other_terms() {
        let (own, lost) = (restarted(), Origin::Lost(minute(10)));
        assert_eq!([10, 11].map(|index| own.origin_of(&mark(index, 30))), [Origin::Known, lost]);
        let with_term = |term| History { term: Some(term), ..own }.origin_of(&mark(9, 30));
        assert_eq!([3, 4].map(with_term), [Origin::Known, lost]);
        let after_restore =
            |restored_unix_ms, index| own.origin_of(&Mark { restored_unix_ms, ..mark(index, 30) });
        assert_eq!([after_restore(None, 99), after_restore(Some(51), 1)], [Origin::Known, lost]);
        let of_reign = |index| own.origin_of(&Mark { reign: 3_600_000, ..mark(index, 64) });
        assert_eq!([20, 21].map(of_reign), [Origin::Known, lost]);
    }

    #[test]
    fn mark_4_a_mark_of_a_time_in_which_this_cluster_ran_proves_a_second_one() {
        let own = restarted();
        assert_eq!([9, 61].map(|at| own.origin_of(&mark(99, at))), [Origin::SecondCluster; 2]);
        let has_refused = History { start: Start { alive_at: minute(31), ..own.start }, ..own };
        assert_eq!(has_refused.origin_of(&mark(99, 30)), Origin::SecondCluster);
        let of_running_copy =
            [Mark { term: 4, ..mark(99, 30) }, Mark { standstill_unix_ms: Some(1), ..mark(99, 30) }];
        assert_eq!(of_running_copy.map(|mark| own.origin_of(&mark)), [Origin::SecondCluster; 2]);
        let idle_failover = History { start: Start { led_since: minute(0), ..own.start }, ..own };
        assert_eq!(idle_failover.origin_of(&mark(99, 30)), Origin::SecondCluster);
    }

    #[test]
    fn a_mark_from_the_future_proves_a_set_back_only_after_a_start() {
        let (own, ahead) = (restarted(), mark(99, 900));
        assert_eq!(own.origin_of(&ahead), Origin::Lost(minute(10)));
        assert_eq!(History { now: minute(80), ..own }.origin_of(&ahead), Origin::SecondCluster);
        assert_eq!(own.origin_of(&Mark { reign: 50_000_000, ..ahead }), Origin::SecondCluster);
    }

    #[test]
    fn mark_4_a_late_proof_counts_under_any_leader_and_after_the_log_has_caught_up() {
        let standstill = |from, until, token| Standstill {
            dated_at: minute(from),
            due_at: Some(minute(from + 5)),
            term: 3,
            until: minute(until),
            token: FencingToken(token),
        };
        let standstills = &[standstill(10, 60, 10), standstill(70, 90, 500)];
        let (at, dated_at) = (minute(90), minute(70));
        let start = Start { at, led_since: at, term: 4, index: 500, dated_at, alive_at: dated_at };
        let own = History { start, now: minute(900), applied_index: 900, standstills, ..restarted() };
        assert_eq!(
            [10, 11].map(|index| own.origin_of(&mark(index, 30))),
            [Origin::Known, Origin::Lost(minute(10))]
        );
        let after = |known, signed_at| {
            own.origin_of(&Mark { standstill_unix_ms: Some(minute(known).0), ..mark(501, signed_at) })
        };
        assert_eq!(
            [71, 95, 9000].map(|at| after(60, at)),
            [Origin::Lost(minute(70)); 3],
            "by a former leader, at any time"
        );
        assert_eq!([69, 71].map(|known| after(known, 80)), [Origin::SecondCluster, Origin::Lost(minute(70))]);
        assert_eq!(
            [95, 200].map(|at| after(71, at)),
            [Origin::Lost(minute(70)), Origin::SecondCluster],
            "it was stopped late"
        );
        assert_eq!(
            [80, 95].map(|at| after(30, at)),
            [Origin::Lost(minute(70)), Origin::SecondCluster],
            "this is a backup that was tested from minute 60 to 70"
        );
        assert_eq!([69, 71].map(|known| after(known, 72)), [Origin::SecondCluster, Origin::Lost(minute(70))]);
        assert_eq!(after(30, 72), Origin::Lost(minute(70)), "the tested backup has taken over at once");
        let of_edits = |signed_at| own.origin_of(&Mark { fencing_token: 10, ..mark(501, signed_at) });
        assert_eq!([30, 61].map(of_edits), [Origin::Lost(minute(10)), Origin::SecondCluster]);
        let by_slow_clock = Mark { standstill_unix_ms: Some(minute(60).0), ..mark(11, 59) };
        assert_eq!(own.origin_of(&by_slow_clock), Origin::Known);
    }
}
