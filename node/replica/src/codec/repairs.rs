//! Plans of repairs, and the windows that a repair has left.

use belfry_core::coverage::Window;
use belfry_core::repair::{Mode, Plan, Request, Target, Windows};
use belfry_core::{Generation, RunId, ScheduleId, UnixMillis};
use belfry_internal as pb;
use prost::Message as _;

use super::CodecError;
use super::command::{decode_resolution, unknown};

/// A plan as clients carry it.
pub fn write_plan(plan: &Plan) -> Vec<u8> {
    encode_plan(plan).encode_to_vec()
}

/// Reads the bytes of [`write_plan`].
pub fn read_plan(bytes: &[u8]) -> Result<Plan, CodecError> {
    decode_plan(pb::RepairPlan::decode(bytes)?)
}

pub(super) fn encode_plan(Plan { request, targets }: &Plan) -> pb::RepairPlan {
    let target = |target: &Target| pb::repair_plan::Target {
        schedule: target.schedule.0,
        generation: target.generation.0,
        windows: Some(encode_windows(&target.windows)),
        triggers: target.triggers.iter().map(|run| run.0).collect(),
        replaced: target.replaced.iter().map(|run| run.0).collect(),
        exact: target.is_exact,
        resumes: target.resumes,
    };
    pb::RepairPlan {
        mode: request.mode as u32,
        range: encode_list(request.range.as_slice()),
        verdicts: request.verdicts.iter().map(|(run, verdict)| (run.0, *verdict as u32)).collect(),
        targets: targets.iter().map(target).collect(),
        takes_doubtful: request.takes_doubtful,
        takes_restored: request.takes_restored,
        renews_keys: request.renews_keys,
    }
}

pub(super) fn decode_plan(plan: pb::RepairPlan) -> Result<Plan, CodecError> {
    let target = |target: pb::repair_plan::Target| Target {
        schedule: ScheduleId(target.schedule),
        generation: Generation(target.generation),
        windows: target.windows.as_ref().map(decode_windows).unwrap_or_default(),
        triggers: target.triggers.into_iter().map(RunId).collect(),
        replaced: target.replaced.into_iter().map(RunId).collect(),
        is_exact: target.exact,
        resumes: target.resumes,
    };
    let verdicts =
        plan.verdicts.into_iter().map(|(run, verdict)| Ok((RunId(run), decode_resolution(verdict)?)));
    let request = Request {
        mode: decode_mode(plan.mode)?,
        range: decode_list(&plan.range).pop(),
        takes_doubtful: plan.takes_doubtful,
        takes_restored: plan.takes_restored,
        renews_keys: plan.renews_keys,
        verdicts: verdicts.collect::<Result<_, CodecError>>()?,
    };
    Ok(Plan { request, targets: plan.targets.into_iter().map(target).collect() })
}

pub(super) fn decode_mode(mode: u32) -> Result<Mode, CodecError> {
    match mode {
        1 => Ok(Mode::Run),
        2 => Ok(Mode::Done),
        3 => Ok(Mode::Stale),
        other => Err(unknown("mode of a repair", other)),
    }
}

pub(super) fn encode_windows(windows: &Windows) -> pb::RepairWindows {
    pb::RepairWindows {
        owed: encode_list(&windows.owed),
        stale: encode_list(&windows.stale),
        renewed: encode_list(&windows.renewed),
    }
}

pub(super) fn decode_windows(windows: &pb::RepairWindows) -> Windows {
    Windows {
        owed: decode_list(&windows.owed),
        stale: decode_list(&windows.stale),
        renewed: decode_list(&windows.renewed),
    }
}

pub(super) fn encode_list(windows: &[Window]) -> Vec<i64> {
    windows.iter().flat_map(|window| [window.start.0, window.end.0]).collect()
}

pub(super) fn decode_list(ends: &[i64]) -> Vec<Window> {
    let instant = |at: i64| UnixMillis(at).clamp(Window::ALL.start, Window::ALL.end);
    ends.as_chunks().0.iter().map(|[start, end]| Window::new(instant(*start), instant(*end))).collect()
}

#[cfg(test)]
mod tests {
    use belfry_core::run::Resolution;

    use super::*;

    #[test]
    fn codec_1_a_plan_comes_back_as_it_was() {
        let window = |start, end| Window::new(UnixMillis(start), UnixMillis(end));
        let target = Target {
            schedule: ScheduleId(3),
            generation: Generation(2),
            windows: Windows {
                owed: vec![window(-5, 10), window(20, 30)],
                stale: vec![window(10, 20)],
                renewed: vec![window(20, 30)],
            },
            triggers: vec![RunId(7)],
            replaced: vec![RunId(8)],
            resumes: true,
            is_exact: true,
        };
        let verdicts = [(RunId(9), Resolution::DidNotRun)].into();
        let plan = Plan {
            request: Request {
                mode: Mode::Stale,
                range: Some(Window::ALL),
                verdicts,
                takes_doubtful: true,
                takes_restored: true,
                renews_keys: true,
            },
            targets: vec![target],
        };
        assert_eq!(read_plan(&write_plan(&plan)).unwrap(), plan);
        assert!(read_plan(b"").is_err());
    }
}
