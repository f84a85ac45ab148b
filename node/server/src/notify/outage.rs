//! The message about an outage of the cluster. It belongs to no incident, because the outage is over when it is sent.
//!
//! The message is lost if the new leader dies before storing it. A single node that is suspended and continues reports no outage.

use belfry_core::UnixMillis;
use belfry_diagnosis::incidents::single;
use belfry_internal::notice::Kind;
use belfry_internal::{ChannelMemory, Notice};

use crate::leader::Outage;

/// Queues the message about the part of an outage that has none yet. Returns true if there was such a part.
pub(super) fn report(memory: &mut ChannelMemory, uid: u64, outage: &Outage) -> bool {
    let Some(outage) = outage.after(UnixMillis(memory.outage_unix_ms)) else { return false };
    memory.outage_unix_ms = outage.until.0;
    memory.outbox.push(Notice {
        text: outage.text(),
        since_unix_ms: outage.from.0,
        next_step: format!(
            "Schedules fire again. If the nodes came back from a backup and all executors have restarted, Belfry cannot notice \
             that, and runs this time a second time. Check its work: `belfry report -N - --from {}`",
            belfry_timing::format_time(outage.from.0)
        ),
        ..single(Kind::Outage, format!("{uid}-{}-outage", outage.until.0), outage.until)
    });
    true
}
