//! The folder in which an executor keeps whole outputs.

use std::path::PathBuf;
use std::time::Duration;

use belfry_executor::{OutputFolder, OutputLimits};
use belfry_timing::parse_duration;
use clap::Args;

use crate::exit::Failure;

#[derive(Debug, Args)]
pub(super) struct OutputArgs {
    /// Keep the whole output of each run in a file in this folder. The ledger keeps only the last 64 KiB.
    #[arg(long, value_name = "DIR", conflicts_with = "jobs")]
    log_dir: Option<PathBuf>,
    /// Total size limit of these files. The oldest are deleted first.
    #[arg(long, value_name = "SIZE", default_value = "4GiB", value_parser = size)]
    log_dir_size: u64,
    /// Maximum age of a file.
    #[arg(long, value_name = "DURATION", default_value = "30d", value_parser = parse_duration)]
    log_dir_age: Duration,
}

impl OutputArgs {
    /// Opens the folder, if there is to be one.
    pub(super) fn open(&self) -> Result<Option<OutputFolder>, Failure> {
        let Some(folder) = &self.log_dir else { return Ok(None) };
        let limits = OutputLimits { bytes_max: self.log_dir_size, age_max: self.log_dir_age };
        let refuse = |cause| {
            let folder = folder.display();
            Failure::usage(format!("--log-dir {folder} cannot be used: {cause}"))
        };
        OutputFolder::open(folder, limits).map(Some).map_err(refuse)
    }
}

/// Least size of the folder. The output of one run takes half of it at most.
const SIZE_MIN: u64 = 1 << 20;

/// Reads a size, such as `500MiB`.
fn size(text: &str) -> Result<u64, &'static str> {
    Some(belfry_schedule::container::size(text)?)
        .filter(|bytes| *bytes >= SIZE_MIN)
        .ok_or("must be at least 1MiB")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_size_has_a_unit() {
        assert_eq!(size("500MiB"), Ok(500 << 20));
        assert_eq!(size("4 GiB"), Ok(4 << 30));
        for bad in ["", "4", "GiB", "1.5GiB", "-1GiB", "4GB", "99999999999TiB"] {
            assert!(size(bad).unwrap_err().contains("500MiB"), "{bad}");
        }
        assert!(size("1KiB").unwrap_err().contains("1MiB"));
    }
}
