//! Archives for people.

use belfry_diagnosis::names::short_archive;
use belfry_sdk::pb;

use super::{ArchiveView, Instant, Shown};
use crate::output::{Cell, Row, Tone};
use crate::text;

impl Shown for pb::Archive {}

impl Row for ArchiveView {
    fn headers(_is_wide: bool) -> Vec<&'static str> {
        vec!["ARCHIVE", "NAMESPACES", "EXPORTED", "STATE"]
    }

    fn cells(&self, _is_wide: bool, now: i64) -> Vec<Cell> {
        let exported = Instant::of(self.export_time.as_ref()).map(|time| text::relative(time.0, now));
        let namespace = match text::namespace_of(&self.name) {
            _all if self.has_cluster_changes => "all, and the cluster",
            belfry_core::archive::ALL_NAMESPACES => "all",
            one => one,
        };
        let state = match self.trouble.as_str() {
            "" => Cell::new("ok", Tone::Good),
            trouble => Cell::new(trouble, Tone::Bad),
        };
        vec![short_archive(&self.name).into(), namespace.into(), exported.unwrap_or_default().into(), state]
    }

    fn name(&self) -> &str {
        &self.name
    }
}
