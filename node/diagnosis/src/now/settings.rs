//! Nodes whose settings differ from those of the others.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use super::facts::Node;

/// The first character of a value that a node reveals only as a digest.
pub const DIGEST: char = '#';

/// The most keys that a sentence names with their values.
const NAMED_MAX: usize = 5;

/// The settings in which one node differs.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) struct DifferingSettings {
    pub(super) node: u64,
    settings: Vec<DifferingSetting>,
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
struct DifferingSetting {
    key: String,
    own: String,
    usual: String,
    /// The first node with the usual value.
    other: u64,
}

impl DifferingSettings {
    /// Compares each node with the value that most nodes have. In a tie, the value of the first node wins. A node that does not know
    /// a key is left out for that key.
    pub(super) fn among(nodes: &[Node]) -> Vec<Self> {
        let mut holders = BTreeMap::<&str, BTreeMap<&str, Vec<u64>>>::new();
        for node in nodes {
            for (key, value) in node.settings.iter() {
                holders.entry(key).or_default().entry(value).or_default().push(node.id);
            }
        }
        let mut all = BTreeMap::<u64, Vec<DifferingSetting>>::new();
        for (key, values) in holders {
            let Some((usual, others)) =
                values.iter().max_by_key(|(_, nodes)| (nodes.len(), Reverse(nodes[0])))
            else {
                continue;
            };
            for (own, nodes) in values.iter().filter(|(own, _)| *own != usual) {
                let difference = DifferingSetting {
                    key: key.into(),
                    own: (*own).into(),
                    usual: (*usual).into(),
                    other: others[0],
                };
                nodes.iter().for_each(|node| all.entry(*node).or_default().push(difference.clone()));
            }
        }
        all.into_iter().map(|(node, settings)| Self { node, settings }).collect()
    }

    pub(super) fn text(&self) -> String {
        let clause =
            |DifferingSetting { key, own, usual, other }: &DifferingSetting| match own.starts_with(DIGEST) {
                true => format!("{key} is not that of node {other}"),
                false => format!("{key} is {own}, and {usual} on node {other}"),
            };
        let mut clauses: Vec<_> = self.settings.iter().take(NAMED_MAX).map(clause).collect();
        let further: Vec<_> = self.settings.iter().skip(NAMED_MAX).map(|it| it.key.as_str()).collect();
        if !further.is_empty() {
            clauses.push(format!("also {}", further.join(", ")));
        }
        let keeps = self.settings.iter().any(|it| it.key.starts_with("retention."));
        let effect =
            if keeps { ". Meanwhile the cluster keeps all history that any node would keep" } else { "" };
        format!("The settings of node {} differ: {}{effect}", self.node, clauses.join("; "))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn texts(nodes: &[&[(&str, &str)]]) -> Vec<String> {
        let node = |(id, settings): (u64, &&[(&str, &str)])| {
            let settings = settings.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned()));
            Node { id, settings: std::sync::Arc::new(settings.collect()), ..Node::default() }
        };
        let nodes: Vec<_> = (1..).zip(nodes).map(node).collect();
        DifferingSettings::among(&nodes).iter().map(DifferingSettings::text).collect()
    }

    #[test]
    fn the_odd_node_is_named_with_its_keys() {
        let usual: &[_] = &[("notify.hosts", "#1"), ("retention.rows_for", "2557d")];
        let odd: &[_] = &[("notify.hosts", "#2"), ("retention.rows_for", "30d")];
        assert_eq!(
            texts(&[odd, usual, usual]),
            [
                "The settings of node 1 differ: notify.hosts is not that of node 2; retention.rows_for is 30d, and 2557d on \
              node 2. Meanwhile the cluster keeps all history that any node would keep"
            ]
        );
        assert_eq!(texts(&[usual, odd]).len(), 1);
    }

    #[test]
    fn a_node_that_does_not_know_a_key_does_not_differ() {
        assert_eq!(texts(&[&[("a.b", "1"), ("a.c", "2")], &[("a.b", "1")], &[]]), [""; 0]);
    }
}
