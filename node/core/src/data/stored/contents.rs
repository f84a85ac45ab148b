//! The sums by which a person tells one snapshot from another.

use super::{Digester, Record};
use crate::data::digest::Digest;
use crate::data::ids::UnixMillis;
use crate::data::run::Census;

/// The sums over the records of a state.
#[derive(Clone, PartialEq, Eq, Default, Debug)]
pub struct Contents {
    /// The digest by which replicas are compared.
    pub digest: Digest,
    /// The feature level.
    pub feature_level: u32,
    /// The number of schedules that are not deleted.
    pub schedules: u64,
    /// The rows of the ledger.
    pub runs: Census,
    /// The newest instant that has a row.
    pub watermark: Option<UnixMillis>,
}

impl Contents {
    /// Adds blocks up. It holds one at a time.
    pub fn of(blocks: impl Iterator<Item = Vec<Record>>) -> Self {
        let (mut sums, mut digester) = (Self::default(), Digester::of_replicas());
        for records in blocks {
            sums.digest = sums.digest.plus(digester.digest_of(&records));
            records.iter().for_each(|record| sums.add(record));
        }
        sums
    }

    fn add(&mut self, record: &Record) {
        match record {
            Record::Totals(totals) => self.feature_level = totals.feature_level,
            Record::Schedule(schedule) => {
                self.schedules += u64::from(!schedule.is_deleted());
                self.watermark = self.watermark.max(Some(schedule.watermark));
            }
            Record::Run(run) => self.runs.add(&run.state),
            Record::Report(..) | Record::Answer(..) | Record::Object(_) | Record::Change(..) => {}
        }
    }
}
