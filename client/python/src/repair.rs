//! Repairs as values for `belfry.results`.

use belfry_sdk::{Client, ClientError, pb};
use pyo3::{pyclass, pymethods};

/// The answers to one repair: one for each page of its plan.
#[pyclass(frozen)]
pub(crate) struct Repair {
    pub(crate) pages: Vec<pb::RepairResponse>,
}

#[pymethods]
impl Repair {
    fn has_work(&self) -> bool {
        self.pages.iter().any(|page| page.has_work)
    }

    fn summary(&self) -> String {
        self.pages.iter().map(|page| page.summary.as_str()).collect::<Vec<_>>().join("\n")
    }

    fn unknown_runs(&self) -> Vec<String> {
        self.pages.iter().flat_map(|page| &page.unknown_runs).cloned().collect()
    }

    /// The fields of each `RepairEntry`, in their order.
    fn entries(&self) -> Vec<(String, u64, u64, String, Vec<String>)> {
        let entries = self.pages.iter().flat_map(|page| &page.entries).cloned();
        entries.map(|it| (it.schedule, it.period_count, it.run_count, it.text, lines(&it.steps))).collect()
    }
}

/// Waits for the end of each page.
pub(crate) async fn ends(
    client: Client,
    pages: Vec<pb::RepairResponse>,
) -> Result<Vec<pb::RepairProgress>, ClientError> {
    let mut ends = Vec::new();
    for page in &pages {
        ends.push(client.wait_for_repair(page, |_| {}).await?);
    }
    Ok(ends)
}

/// Each step as a sentence with its command.
pub(crate) fn lines(steps: &[pb::Step]) -> Vec<String> {
    let line = |pb::Step { text, command, .. }: &pb::Step| {
        if command.is_empty() { text.clone() } else { format!("{text}: `{command}`") }
    };
    steps.iter().map(line).collect()
}
