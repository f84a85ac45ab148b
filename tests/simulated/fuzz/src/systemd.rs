//! Targets for the import of systemd's units.

use belfry_import::Import;
use belfry_import::systemd::{ORIGIN, SystemdArgs, read_listing};
use clap::Parser;

/// 2027-01-01T00:00:00Z.
const NOW: i64 = 1_798_761_600_000;

#[derive(Parser)]
struct Line {
    #[command(flatten)]
    args: SystemdArgs,
}

/// Reads the settings of a user's timer and, after `[Service]`, those of its service. The timer is reported once
/// (IMPORT-4), it never runs as root by default, and a comment with the path of another unit changes nothing.
pub fn systemd(input: &[u8]) {
    let text = String::from_utf8_lossy(input);
    let (timer, service) = text.split_once("[Service]").unwrap_or((&*text, ""));
    let listing = |comment: &str| {
        let header = "# /home/anna/.config/systemd/user/a";
        format!(
            "{header}.timer\n{comment}[Timer]\n{timer}\n\n{header}.service\n{comment}[Service]\n{service}"
        )
    };
    let plain = import(&listing(""), &["--user=anna"]);
    let plan = plain.plans.iter().find(|plan| plan.place == "a.timer");
    let refused = plain.rejected.iter().filter(|it| it.place == "a.timer").count();
    let masked = plain.remarks.iter().filter(|it| it.starts_with("a.timer: ignored")).count();
    assert_eq!(usize::from(plan.is_some()) + refused + masked, 1, "{text:?}");
    let Some(plan) = plan else { return };
    assert!(
        text.contains("User") || plan.remarks.notes.iter().any(|note| note.starts_with("runs as anna:")),
        "{text:?}"
    );
    assert!(
        import(&listing(""), &[]).plans.iter().all(|plan| plan.place != "a.timer"),
        "{text:?} needs no --user"
    );
    let commented = import(&listing("# /etc/systemd/system/other.service\n"), &["--user=anna"]);
    assert_eq!(format!("{:?}", plain.plans), format!("{:?}", commented.plans), "{text:?}");
}

/// Reads each line as a value of `OnCalendar=`. The timer is refused, or its fires rise. In UTC its translation has the
/// fires of the import's model of systemd, which walks through the days.
pub fn on_calendar(input: &[u8]) {
    let text = String::from_utf8_lossy(input);
    let lines: Vec<_> = text.lines().map(|line| format!("OnCalendar={line}")).collect();
    let listing =
        format!("# /a.service\n[Service]\nExecStart=/a\n\n# /a.timer\n[Timer]\n{}", lines.join("\n"));
    let Import { plans, rejected, .. } = import(&listing, &[]);
    assert_eq!(plans.len() + rejected.len(), 1, "{text:?}");
    for plan in plans {
        let fires = [NOW].into_iter().chain(plan.next.iter().map(|fire| fire.0));
        assert!(fires.is_sorted_by(|earlier, later| earlier < later), "{text:?}: {:?}", plan.next);
        assert!(plan.time_zone != "UTC" || plan.differences.is_empty(), "{text:?}: {:?}", plan.differences);
    }
}

fn import(listing: &str, flags: &[&str]) -> Import {
    let Line { args } = Line::parse_from(["belfry", "-", "--tz=UTC"].iter().chain(flags));
    let found = read_listing("fuzz", &args, listing).expect("the zone exists");
    found.plan(&ORIGIN, &args.import, NOW).expect("no flag selects entries")
}
