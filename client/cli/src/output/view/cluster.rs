//! The status of the cluster for people.

use std::ops::Deref;

use belfry_document::written;
use belfry_sdk::pb;
use serde::{Serialize, Serializer};

use super::member::{last_ack, role};
use super::{ExecutorView, Instant};
use crate::output::{Cell, Printer, Row as _, Table, Tone};
use crate::text;

/// Addresses of callers without a token that the screen names.
const NAMED_MAX: usize = 5;

/// The status of the cluster, as one node knows it.
#[derive(Clone, Debug)]
pub(crate) struct ClusterView(pb::ClusterStatus);

impl From<pb::ClusterStatus> for ClusterView {
    fn from(status: pb::ClusterStatus) -> Self {
        Self(status)
    }
}

impl Deref for ClusterView {
    type Target = pb::ClusterStatus;

    fn deref(&self) -> &pb::ClusterStatus {
        &self.0
    }
}

impl Serialize for ClusterView {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let node =
            |node: &pb::NodeStatus| written(node).with("role", role_name(node)).with("lag", self.lag(node));
        written(&self.0).with("nodes", self.nodes.iter().map(node).collect::<Vec<_>>()).serialize(serializer)
    }
}

fn role_name(node: &pb::NodeStatus) -> &'static str {
    match (node.leader, node.voter) {
        (true, _) => "LEADER",
        (false, true) => "FOLLOWER",
        (false, false) => "LEARNER",
    }
}

impl ClusterView {
    /// Returns true if the cluster takes writes: a leader is known and a quorum answers it.
    pub(crate) fn has_leader(&self) -> bool {
        self.leader_id != 0 && self.writable
    }

    /// The nodes that do not answer, as `2, 3`.
    pub(crate) fn away(&self) -> String {
        let away = self.nodes.iter().filter(|node| node.answers == Some(false));
        away.map(|node| node.node_id.to_string()).collect::<Vec<_>>().join(", ")
    }

    /// Returns true if this node leads. Only the leader knows the executors.
    pub(crate) fn is_answered_by_leader(&self) -> bool {
        self.leader_id != 0 && self.leader_id == self.node_id
    }

    /// All facts about the cluster, for a screen.
    pub(crate) fn screen(&self, printer: &Printer) -> String {
        let leader = match (self.leader_id, self.writable) {
            (0, _) => Cell::new("none known: a majority of nodes must be up and connected", Tone::Bad),
            (id, true) => Cell::new(format!("node {id}, term {}", self.term), Tone::Good),
            (id, false) => Cell::new(format!("node {id}, but no quorum answers it"), Tone::Bad),
        };
        let now = Instant::of(self.now.as_ref()).map_or("-".to_owned(), |now| now.to_string());
        let digest = match self.state_digest.as_str() {
            "" => "not computed, as the state is large",
            digest => digest,
        };
        let own = self.nodes.iter().find(|node| node.node_id == self.node_id);
        let release = text::release(&self.version, own.map_or("", |node| &node.commit));
        let rows = [
            ("Cluster", self.cluster_id.as_str().into()),
            ("Leader", leader),
            ("Answered by", format!("node {}, version {release}", self.node_id).into()),
            ("Its clock", now.into()),
            ("Time zones", self.zones()),
            ("Feature level", self.level()),
            ("Schedules", self.schedule_count.to_string().into()),
            (
                "Runs",
                format!(
                    "{} due, {} running, {} in the ledger",
                    self.due_count, self.running_count, self.run_count
                )
                .into(),
            ),
            ("State", format!("index {}, digest {digest}", self.applied_index).into()),
            ("Callers", self.callers()),
        ];
        let saved =
            Instant::of(self.last_snapshot_time.as_ref()).map(|at| ("Last snapshot", at.to_string().into()));
        let rows = rows.into_iter().chain(saved);
        let rows: Vec<_> = rows.map(|(label, value)| vec![Cell::new(label, Tone::Faint), value]).collect();
        let mut text = printer.lay_out(&mut Table::plain(), &rows);
        if let Some(change) = self.zone_change.as_ref().filter(|change| change.moved_count > 0) {
            text.push('\n');
            text.push_str(&zone_change_table(change, printer));
        }
        text.push('\n');
        text.push_str(&self.node_table(printer));
        text.extend(self.nodes.iter().filter_map(unreachable_api));
        text.push('\n');
        text.push_str(&self.executor_table(printer));
        // The lines above tell of a missing leader.
        for concern in self.concerns.iter().filter(|concern| concern.cause() != pb::concern::Cause::NoLeader)
        {
            let steps: Vec<_> = concern.steps.iter().map(crate::names::step).collect();
            text +=
                &format!("\n{}{}", printer.fitted(&format!("{}.\n", concern.text)), printer.items(&steps));
        }
        text
    }

    /// The feature level in force, and the one that waits for a person.
    fn level(&self) -> Cell {
        match (self.feature_level, self.held_feature_level) {
            (level, 0) => level.to_string().into(),
            (level, held) => {
                Cell::new(format!("{level}, held: `belfry cluster raise-level` makes it {held}"), Tone::Open)
            }
        }
    }

    /// The way in which callers are known.
    fn callers(&self) -> Cell {
        use pb::security::Mode;
        let Some(security) = &self.security else { return "-".into() };
        match security.mode() {
            Mode::On => match &security.next_token_expiry {
                Some(at) => {
                    let next = text::relative(text::millis(at), text::now_millis());
                    format!("need a token; the next one expires {next}").into()
                }
                None => "need a token".into(),
            },
            Mode::Open | Mode::Unspecified => {
                Cell::new("have full access: there is no cluster key (`belfry key new`)", Tone::Open)
            }
            Mode::Migrating => {
                let without = &security.callers_without_token;
                let named = without.iter().take(NAMED_MAX).map(|caller| {
                    let last = caller.last_time.as_ref().map_or(0, text::millis);
                    format!("{} ({})", caller.address, text::relative(last, text::now_millis()))
                });
                let named = named.collect::<Vec<_>>().join(", ");
                let more = without.len().saturating_sub(NAMED_MAX);
                let text = match (without.len(), more) {
                    (0, _) => "may still connect without a token, and none did within a day".to_owned(),
                    (_, 0) => format!("connect without a token from {named}"),
                    (_, more) => format!("connect without a token from {named} and {more} more"),
                };
                Cell::new(text, Tone::Open)
            }
        }
    }

    /// The version of the time-zone data in force. A node may have another one during an upgrade.
    fn zones(&self) -> Cell {
        let (own, clusters) = (&self.tzdata_version, &self.cluster_tzdata_version);
        if clusters.is_empty() || own == clusters {
            return format!("tzdata {own}").into();
        }
        format!("tzdata {clusters}; this node has {own}").into()
    }

    fn node_table(&self, printer: &Printer) -> String {
        let mut table =
            Table::new(vec!["NODE", "ROLE", "API", "PEERS", "LAG", "LAST ACK", "CLOCK", "VERSION"])
                .with_optional(&["PEERS", "API"]);
        let row = |node: &pb::NodeStatus| -> Vec<Cell> {
            vec![
                node.node_id.to_string().into(),
                role(role_name(node)),
                node.api_address.as_str().into(),
                node.peer_address.as_str().into(),
                self.lag(node).map_or("-".to_owned(), |lag| lag.to_string()).into(),
                last_ack(node.silent_ms, node.answers),
                self.clock(node),
                if node.version.is_empty() {
                    "-".into()
                } else {
                    text::release(&node.version, &node.commit).into()
                },
            ]
        };
        printer.lay_out(&mut table, &self.nodes.iter().map(row).collect::<Vec<_>>())
    }

    /// The number of log entries of the leader that are not known to be on a node.
    fn lag(&self, node: &pb::NodeStatus) -> Option<u64> {
        let leader = self.nodes.iter().find(|node| node.leader)?;
        Some(leader.matched_index?.saturating_sub(node.matched_index?))
    }

    /// The distance of its clock from the median of all.
    fn clock(&self, node: &pb::NodeStatus) -> Cell {
        let Some(ahead) = node.clock_ahead_ms else { return "-".into() };
        let is_out =
            |ahead: &i64| self.clock_offset_max_ms > 0 && ahead.unsigned_abs() > self.clock_offset_max_ms;
        let known = self.nodes.iter().filter_map(|node| node.clock_ahead_ms);
        let later = known.clone().filter(|ahead| *ahead > 0 && is_out(ahead)).count();
        let verdict = if 2 * later == known.count() {
            "the clocks are evenly split, so the correct one is unknown"
        } else {
            "must not lead"
        };
        let text = format!("{ahead:+} ms");
        if is_out(&ahead) { Cell::new(format!("{text}, {verdict}"), Tone::Bad) } else { text.into() }
    }

    fn where_executors_are_known(&self) -> String {
        match self.nodes.iter().find(|node| node.leader) {
            Some(leader) => format!(
                "Executors are known to the leader only: `belfry cluster status --endpoint {}`.\n",
                belfry_schedule::text::quoted(&leader.api_address)
            ),
            None => "Executors are known to the leader only, and there is none.\n".to_owned(),
        }
    }

    fn executor_table(&self, printer: &Printer) -> String {
        if self.executors.is_empty() {
            return if self.is_answered_by_leader() {
                "No executors: runs wait until one connects (`belfry executor`).\n".to_owned()
            } else {
                self.where_executors_are_known()
            };
        }
        let is_wide = printer.is_wide();
        // Relative times are none of its columns.
        let executors = self.executors.iter().cloned().map(ExecutorView::from);
        let rows: Vec<_> = executors.map(|executor| executor.cells(is_wide, 0)).collect();
        let table = printer.lay_out(&mut ExecutorView::empty_table(is_wide), &rows);
        table + "CREDITS: the runs that an executor would take now.\n"
    }
}

/// A line about a node's API port, if other nodes cannot reach it.
fn unreachable_api(node: &pb::NodeStatus) -> Option<String> {
    let pb::NodeStatus { node_id, api_address, api_unreachable_from: from, .. } = node;
    if from.is_empty() {
        return None;
    }
    let nodes = if from.len() == 1 { "node" } else { "nodes" };
    let from = from.iter().map(u64::to_string).collect::<Vec<_>>().join(", ");
    Some(format!(
        "The API port of node {node_id} ({api_address}) cannot be reached from {nodes} {from}: check the address and the firewalls.\n"
    ))
}

/// The schedules that newer time-zone data moved.
fn zone_change_table(change: &pb::ZoneChange, printer: &Printer) -> String {
    let mut table = Table::new(vec!["SCHEDULE", "WAS NEXT", "IS NEXT"]);
    let time = |at: &Option<_>| Instant::of(at.as_ref()).map_or("never".to_owned(), |at| at.to_string());
    let row = |moved: &pb::zone_change::Move| -> Vec<Cell> {
        vec![moved.schedule.as_str().into(), time(&moved.former_time).into(), time(&moved.next_time).into()]
    };
    let rows: Vec<_> = change.moves.iter().map(row).collect();
    let pb::ZoneChange { from_version, to_version, moved_count, .. } = change;
    let shown = rows.len();
    let listed = if *moved_count > shown as u64 { format!(", {shown} of them:") } else { ":".to_owned() };
    let head = format!("tzdata {to_version} after {from_version} moved {moved_count} schedule(s){listed}\n");
    head + &printer.lay_out(&mut table, &rows)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::output::Format;

    fn status() -> pb::ClusterStatus {
        pb::ClusterStatus {
            node_id: 1,
            leader_id: 1,
            writable: true,
            nodes: vec![pb::NodeStatus { node_id: 1, voter: true, leader: true, ..Default::default() }],
            executors: vec![pb::ExecutorStatus {
                display_name: "host/1".into(),
                pool: "default".into(),
                handlers: vec!["command".into()],
                slots: 4,
                ..Default::default()
            }],
            ..Default::default()
        }
    }

    #[test]
    fn a_leader_without_a_quorum_is_none() {
        assert!(ClusterView::from(status()).has_leader());
        assert!(!ClusterView::from(pb::ClusterStatus { writable: false, ..status() }).has_leader());
        assert!(!ClusterView::from(pb::ClusterStatus { leader_id: 0, ..status() }).has_leader());
    }

    #[test]
    fn a_dead_node_is_shown_as_dead() {
        let node = |node_id: u64, answers, matched_index| pb::NodeStatus {
            node_id,
            voter: true,
            leader: node_id == 1,
            answers,
            matched_index,
            ..Default::default()
        };
        let nodes =
            vec![node(1, None, Some(701)), node(2, Some(false), Some(0)), node(3, Some(true), Some(699))];
        let view = ClusterView::from(pb::ClusterStatus { nodes, ..status() });
        let screen = view.screen(&Printer::new(Format::Table, true));
        let row = |id: &str| screen.lines().find(|line| line.starts_with(id)).unwrap().to_owned();
        assert!(row("2").contains("no answer") && !row("3").contains("no answer"), "{screen}");
        assert_eq!(view.away(), "2");
        let document = serde_json::to_value(&view).unwrap();
        assert_eq!(document["nodes"][1]["answers"], false);
        assert_eq!(document["nodes"][2]["lag"], 2);
    }

    #[test]
    fn a_clock_that_is_out_is_said() {
        let printer = Printer::new(Format::Table, true);
        let mut status = pb::ClusterStatus { clock_offset_max_ms: 500, ..status() };
        status.nodes[0].clock_ahead_ms = Some(-3);
        let screen = ClusterView::from(status.clone()).screen(&printer);
        assert!(screen.contains("-3 ms") && !screen.contains("must not lead"), "{screen}");
        status.nodes[0].clock_ahead_ms = Some(501);
        let screen = ClusterView::from(status.clone()).screen(&printer);
        assert!(screen.contains("+501 ms, must not lead"), "{screen}");
        status.nodes.truncate(1);
        status.nodes.push(pb::NodeStatus { clock_ahead_ms: Some(0), ..Default::default() });
        let screen = ClusterView::from(status).screen(&printer);
        assert!(
            screen.contains("+501 ms, the clocks are evenly split, so the correct one is unknown"),
            "{screen}"
        );
    }

    #[test]
    fn a_change_of_the_zones_says_which_schedules_it_moved() {
        let time = |seconds| Some(prost_types::Timestamp { seconds, nanos: 0 });
        let moved = |schedule: &str, next_time| pb::zone_change::Move {
            schedule: schedule.into(),
            former_time: time(1_800_000_000),
            next_time,
        };
        let change = pb::ZoneChange {
            from_version: "2026a".into(),
            to_version: "2026b".into(),
            moved_count: 30,
            moves: vec![
                moved("namespaces/ops/schedules/backup", time(1_800_003_600)),
                moved("namespaces/ops/schedules/last", None),
            ],
            ..Default::default()
        };
        let changed = pb::ClusterStatus {
            tzdata_version: "2026a".into(),
            cluster_tzdata_version: "2026b".into(),
            zone_change: Some(change),
            ..status()
        };
        let view = ClusterView::from(changed);
        let screen = view.screen(&Printer::new(Format::Table, true));
        for part in [
            "tzdata 2026b; this node has 2026a",
            "moved 30 schedule(s), 2 of them:",
            "2027-01-15T09:00:00Z",
            "never",
            "namespaces/ops/schedules/backup",
        ] {
            assert!(screen.contains(part), "no {part:?} in\n{screen}");
        }
        assert_eq!(serde_json::to_value(&view).unwrap()["zone_change"]["moved_count"], 30);
    }

    #[test]
    fn the_screen_shows_nodes_and_executors() {
        let printer = Printer::new(Format::Table, true);
        let screen = ClusterView::from(status()).screen(&printer);
        assert!(screen.contains("NODE") && screen.contains("host/1") && screen.contains("ready"), "{screen}");
        let alone = ClusterView::from(pb::ClusterStatus { executors: vec![], ..status() }).screen(&printer);
        assert!(alone.contains("No executors"), "{alone}");
    }
}
