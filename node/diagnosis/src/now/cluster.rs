//! The problems of the cluster as a whole: a restore, missing backups, an unfinished upgrade, old certificates and time zones.

use std::time::Duration;

use belfry_core::UnixMillis;
use belfry_core::recovery::{Recovery, SetBack};
use belfry_proto::v1 as pb;
use pb::concern::Cause;

use super::facts::{Facts, Node};
use crate::causes::traits;
use crate::steps::{self, advice};
use crate::words::{counted, time};

const DAY: Duration = Duration::from_secs(24 * 3600);

/// A held feature level becomes a cause after this long. Until then, the operator is taken to be trying the new release.
const TRIAL_MAX: Duration = DAY.saturating_mul(7);

/// A cluster without any snapshot becomes a cause after this long. Until then, it is taken for a trial.
const WITHOUT_SNAPSHOT_MAX: Duration = DAY.saturating_mul(7);

/// Time-zone data becomes a cause at this age. Some country changes its rules in nearly every year.
const ZONE_DATA_AGE_MAX: Duration = DAY.saturating_mul(366);

/// The end of a certificate is a cause from this long before it, or for the last sixth of its life if that is shorter.
/// Automatic renewals come when a third is left.
const CERTIFICATE_NOTICE: Duration = DAY.saturating_mul(14);

/// The facts about the cluster as a whole.
#[derive(Clone, Debug, Default)]
pub struct Cluster {
    /// Its last snapshot, and the state of a recovery.
    pub recovery: Recovery,
    /// The creation of its oldest schedule, if the cluster can record snapshots.
    pub in_use_since: Option<UnixMillis>,
    /// The last snapshot becomes a cause at this age. Zero turns that off.
    pub snapshot_age_max: Duration,
    /// The feature level that a person has yet to raise.
    pub held: Option<HeldLevel>,
    /// The last time at which an executor has heard from the cluster that a restore replaces.
    pub former_seen_at: Option<UnixMillis>,
    /// The version of the time-zone data, and the time of its publication.
    pub zone_data: Option<(&'static str, UnixMillis)>,
}

/// A feature level that all members understand, and that a setting keeps from coming into force.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct HeldLevel {
    /// The level that all members understand.
    pub level: u32,
    /// The time at which it could first have risen.
    pub since: UnixMillis,
}

impl Cluster {
    /// Keeps only the facts that affect every team's runs: the cluster is paused, or went back in time.
    #[must_use]
    pub fn of_teams(&self) -> Self {
        let recovery = Recovery { snapshot_saved_at: None, ..self.recovery };
        Self { recovery, former_seen_at: self.former_seen_at, ..Self::default() }
    }
}

/// A problem of the cluster as a whole.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) enum ClusterProblem {
    WentBack { set_back: SetBack, lies_ahead: bool },
    Paused,
    BackupsStopped { saved_at: UnixMillis },
    NoBackupYet,
    LevelHeld(HeldLevel),
    Certificate { node: u64, ends_at: UnixMillis, has_ended: bool },
    ZoneDataOld { version: &'static str, published_at: UnixMillis },
}

impl ClusterProblem {
    /// Lists the current problems, each with the time when it began, if that is known.
    pub(super) fn all(facts: &Facts) -> impl Iterator<Item = (Self, Option<UnixMillis>)> {
        let (Cluster { recovery, in_use_since, snapshot_age_max, held, zone_data, .. }, now) =
            (facts.cluster.clone(), facts.now);
        let saved_at = if snapshot_age_max.is_zero() { None } else { recovery.snapshot_saved_at };
        let lacks_first = !snapshot_age_max.is_zero() && saved_at.is_none();
        let by_age = [
            in_use_since
                .and_then(|since| lacks_first.then(|| (Self::NoBackupYet, since.plus(WITHOUT_SNAPSHOT_MAX)))),
            saved_at.map(|saved_at| (Self::BackupsStopped { saved_at }, saved_at.plus(snapshot_age_max))),
            held.map(|held| (Self::LevelHeld(held), held.since.plus(TRIAL_MAX))),
            zone_data.map(|(version, at)| {
                (Self::ZoneDataOld { version, published_at: at }, at.plus(ZONE_DATA_AGE_MAX))
            }),
        ];
        let certificates = facts.nodes.iter().filter_map(move |node| Self::of_certificate(node, now));
        let due = by_age.into_iter().flatten().chain(certificates).filter(move |(_, since)| *since <= now);
        due.map(|(problem, since)| (problem, Some(since)))
            .chain(recovery.set_back.map(|set_back| {
                (
                    Self::WentBack { set_back, lies_ahead: set_back.until > now },
                    Some(set_back.until).filter(|until| *until <= now),
                )
            }))
            .chain(recovery.is_paused.then_some((Self::Paused, None)))
    }

    fn of_certificate(node: &Node, now: UnixMillis) -> Option<(Self, UnixMillis)> {
        if node.is_away {
            return None;
        }
        let valid = node.certificate.as_ref()?;
        let warn_for = CERTIFICATE_NOTICE.min(valid.end.since(valid.start) / 6);
        Some((
            Self::Certificate { node: node.id, ends_at: valid.end, has_ended: valid.end < now },
            valid.end.minus(warn_for),
        ))
    }

    pub(super) fn cause(&self) -> Cause {
        match self {
            Self::WentBack { .. } => Cause::WentBack,
            Self::Paused => Cause::ClusterPaused,
            Self::BackupsStopped { .. } | Self::NoBackupYet => Cause::BackupsStopped,
            Self::LevelHeld(_) => Cause::LevelHeld,
            Self::Certificate { .. } => Cause::CertificateExpiring,
            Self::ZoneDataOld { .. } => Cause::ZoneDataOld,
        }
    }

    pub(super) fn can_wait(&self) -> bool {
        traits(self.cause()).can_wait && !matches!(self, Self::Certificate { has_ended: true, .. })
    }

    /// The node that it is about, if it is about one.
    pub(super) fn node(&self) -> Option<u64> {
        if let Self::Certificate { node, .. } = self { Some(*node) } else { None }
    }

    /// The state on its card.
    pub(super) fn state(&self) -> &'static str {
        match self {
            Self::WentBack { .. } => "Went back in time",
            Self::Paused => "Cluster paused",
            Self::BackupsStopped { .. } | Self::NoBackupYet => "No backup",
            Self::LevelHeld(_) => "Upgrade unfinished",
            Self::Certificate { has_ended: true, .. } => "Certificate expired",
            Self::Certificate { has_ended: false, .. } => "Certificate expires soon",
            Self::ZoneDataOld { .. } => "Old time zones",
        }
    }

    pub(super) fn text(&self) -> String {
        match self {
            Self::WentBack { set_back: SetBack { from, until, doubled, seen_at }, lies_ahead } => {
                let seen = seen_at.map_or_else(String::new, |at| {
                    format!(
                        ". It worked at least until {}, so give a repair no earlier --from",
                        time(at.next())
                    )
                });
                let again = match doubled {
                    0 => String::new(),
                    count => format!(
                        ". {} again before Belfry noticed",
                        counted(*count, "run had started", "runs had started")
                    ),
                };
                let copy = from
                    .map_or_else(|| "an older copy".to_owned(), |from| format!("a copy of {}", time(from)));
                let ahead = if *lies_ahead {
                    ". That time lies ahead, so correct the clocks first: every instant is skipped until then, or until the \
                     cluster is resumed"
                } else {
                    ""
                };
                format!(
                    "The cluster went back in time: its data is {copy}. Later changes are lost, and the work up to {} is \
                     possibly done{ahead}{seen}{again}",
                    time(*until)
                )
            }
            Self::Paused => "The cluster was restored, and starts no run until it is resumed".to_owned(),
            Self::BackupsStopped { saved_at } => {
                format!("No snapshot has been saved since {}", time(*saved_at))
            }
            Self::NoBackupYet => {
                "The cluster has run for over a week, and no snapshot of it was saved".to_owned()
            }
            Self::LevelHeld(HeldLevel { level, since }) => {
                format!(
                    "All nodes have understood feature level {level} since {}, and it is still held",
                    time(*since)
                )
            }
            Self::Certificate { node, ends_at, has_ended } => {
                let ends = if *has_ended { "expired" } else { "expires" };
                format!(
                    "The certificate of node {node} {ends} at {}: callers that verify it cannot connect after that",
                    time(*ends_at)
                )
            }
            Self::ZoneDataOld { version, published_at } => format!(
                "The time-zone data {version} is of {:.10}: schedules in zones with newer rules fire at wrong times",
                time(*published_at)
            ),
        }
    }

    pub(super) fn steps(&self, former_seen_at: Option<UnixMillis>) -> Vec<pb::Step> {
        let changes =
            || advice("Repeat the lost changes, above all pauses, deletions and revoked tokens", "");
        let resume = |text| advice(text, "belfry cluster resume");
        match self {
            Self::WentBack { .. } => {
                vec![changes(), steps::repair_restored("-N -"), resume("Then end this warning")]
            }
            Self::Paused => {
                let repair = former_seen_at.map(|at| steps::repair_restored_after("-N -", at));
                [changes()].into_iter().chain(repair).chain([resume("Then let the runs start")]).collect()
            }
            Self::BackupsStopped { .. } => vec![
                advice("Check the timer or the CronJob that saves snapshots", "journalctl -u belfry-backup"),
                advice("Save one now", "belfry cluster snapshot save FILE"),
            ],
            Self::NoBackupYet => {
                vec![advice(
                    "Save one now, and then each day by a timer",
                    "belfry cluster snapshot save FILE",
                )]
            }
            Self::LevelHeld(_) => {
                vec![advice(
                    "If this release works, raise the level. Older programs cannot start then",
                    "belfry cluster raise-level",
                )]
            }
            Self::Certificate { .. } => {
                vec![advice("Put a new certificate into security.tls_dir. The node needs no restart", "")]
            }
            Self::ZoneDataOld { .. } => vec![advice("Upgrade Belfry: each release has the current data", "")],
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn day(number: u32) -> UnixMillis {
        UnixMillis(0).plus(DAY * number)
    }

    fn causes(cluster: &Cluster, certificate: Option<(u32, u32)>, now: UnixMillis) -> Vec<(Cause, bool)> {
        let nodes = vec![Node {
            certificate: certificate.map(|(start, end)| day(start)..day(end)),
            ..Node::default()
        }];
        let facts = Facts { now, cluster: cluster.clone(), nodes, ..Facts::default() };
        ClusterProblem::all(&facts).map(|(problem, _)| (problem.cause(), problem.can_wait())).collect()
    }

    #[test]
    fn each_kind_of_decay_has_its_day() {
        let mut cluster = Cluster {
            recovery: Recovery { snapshot_saved_at: Some(day(0)), ..Recovery::default() },
            snapshot_age_max: 2 * DAY,
            held: Some(HeldLevel { level: 9, since: day(0) }),
            zone_data: Some(("1970a", day(0))),
            ..Cluster::default()
        };
        let count = |cluster: &Cluster, number| causes(cluster, None, day(number)).len();
        assert_eq!([1, 2, 6, 7, 365, 366].map(|number| count(&cluster, number)), [0, 1, 1, 2, 2, 3]);
        assert!(causes(&cluster, None, day(366)).iter().all(|(_, can_wait)| *can_wait));
        assert_eq!(count(&cluster.of_teams(), 366), 0);
        cluster.snapshot_age_max = Duration::ZERO;
        assert_eq!(count(&cluster, 6), 0);
    }

    #[test]
    fn a_cluster_gets_a_week_for_its_first_snapshot() {
        let cluster = Cluster { in_use_since: Some(day(0)), snapshot_age_max: 2 * DAY, ..Cluster::default() };
        assert_eq!(causes(&cluster, None, day(6)), []);
        assert_eq!(causes(&cluster, None, day(7)), [(Cause::BackupsStopped, true)]);
        assert_eq!(causes(&cluster.of_teams(), None, day(7)), []);
        assert_eq!(causes(&Cluster { snapshot_age_max: Duration::ZERO, ..cluster }, None, day(7)), []);
    }

    #[test]
    fn a_set_back_that_stops_all_runs_says_so() {
        let set_back = Some(SetBack { from: None, until: day(30), doubled: 0, seen_at: None });
        let cluster =
            Cluster { recovery: Recovery { set_back, ..Recovery::default() }, ..Cluster::default() };
        let text = |now| {
            ClusterProblem::all(&Facts { now, cluster: cluster.clone(), ..Facts::default() })
                .next()
                .unwrap()
                .0
                .text()
        };
        assert!(text(day(1)).contains("every instant is skipped") && !text(day(30)).contains("skipped"));
    }

    #[test]
    fn a_certificate_is_named_only_after_its_renewal_is_overdue() {
        let at = |valid, now| causes(&Cluster::default(), Some(valid), now);
        assert_eq!(at((0, 90), day(75)), []);
        assert_eq!(at((0, 90), day(76)), [(Cause::CertificateExpiring, true)]);
        assert_eq!(at((0, 90), day(91)), [(Cause::CertificateExpiring, false)]);
        assert_eq!((at((0, 6), day(4)).len(), at((0, 6), day(5)).len()), (0, 1));
    }
}
