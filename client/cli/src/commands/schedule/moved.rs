//! The fires that an edit adds to and removes from a schedule, for `belfry schedule set --dry-run`.

use belfry_sdk::{Client, pb};

use crate::exit::Failure;
use crate::output::{Cell, Printer, Table, Tone};
use crate::text;

/// Fires of the new timing to compare, and the most lines shown for either side.
const COMPARED: i32 = 10;

/// Asks for the effect of a checked edit. `None` for a schedule that has the instants of another one.
pub(super) async fn read(
    client: &Client,
    schedule: &pb::Schedule,
) -> Result<Option<pb::TimingPreview>, Failure> {
    if belfry_schedule::after::timing_upstream(schedule).is_some() {
        return Ok(None);
    }
    let request = pb::PreviewTimingRequest {
        parent: format!("namespaces/{}", text::namespace_of(&schedule.name)),
        timing: schedule.timing.clone(),
        schedule_id: text::short_name(&schedule.name).to_owned(),
        count: COMPARED,
        from_time: None,
    };
    Ok(Some(client.preview_timing(request).await?))
}

/// Shows them like a patch, in order of time. Empty if the edit moves none.
pub(super) fn shown(printer: &Printer, preview: &pb::TimingPreview) -> String {
    let (added, removed) = (side(&preview.added), side(&preview.removed));
    if added.is_empty() && removed.is_empty() {
        return String::new();
    }
    let added = added.iter().map(|fire| (*fire, "+", Tone::Good));
    let mut fires: Vec<_> = removed.iter().map(|fire| (*fire, "-", Tone::Bad)).chain(added).collect();
    fires.sort_by_key(|(fire, ..)| fire.time.as_ref().map(text::millis));
    let row = |(fire, sign, tone): (&pb::Fire, &'static str, Tone)| {
        let time = fire.time.as_ref().map_or(0, text::millis);
        vec![
            Cell::new(sign, tone),
            Cell::new(belfry_timing::format_time(time), tone),
            fire.local_time.as_str().into(),
            Cell::new(&fire.note, Tone::Open),
        ]
    };
    let rows: Vec<_> = fires.into_iter().map(row).collect();
    let mut text = format!("\n{}", printer.lay_out(&mut Table::plain(), &rows));
    let more = (preview.added.len() + preview.removed.len()).saturating_sub(rows.len());
    if more > 0 {
        text.push_str(&format!("and {more} more\n"));
    }
    text
}

fn side(fires: &[pb::Fire]) -> Vec<&pb::Fire> {
    fires.iter().take(COMPARED.unsigned_abs() as usize).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::output::Format;

    #[test]
    fn fires_come_and_go_in_order_of_time() {
        let fire = |hour: i64, note: &str| pb::Fire {
            time: Some(text::timestamp(hour * 3_600_000)),
            local_time: format!("Thu 1970-01-01 {hour:02}:00:00 UTC"),
            note: note.into(),
        };
        let preview = pb::TimingPreview {
            added: vec![fire(2, "")],
            removed: (3..14).chain([1]).map(|hour| fire(hour, "")).collect(),
            ..Default::default()
        };
        let printer = Printer::new(Format::Table, true);
        let text = shown(&printer, &preview);
        let lines: Vec<_> = text.lines().collect();
        assert_eq!(lines[1], "+  1970-01-01T02:00:00Z  Thu 1970-01-01 02:00:00 UTC");
        assert_eq!(lines[2], "-  1970-01-01T03:00:00Z  Thu 1970-01-01 03:00:00 UTC");
        assert_eq!((lines.len(), lines[12]), (13, "and 2 more"));
        assert_eq!(shown(&printer, &pb::TimingPreview::default()), "");
    }
}
