//! The details of a change of a caller.

use belfry_core::change::{Choices, Details, NamedRun, Release, Work};
use belfry_core::coverage::Window;
use belfry_core::{ScheduleId, UnixMillis};
use belfry_internal as pb;
use pb::change_details as wire;

use super::command::decode_resolution;
use super::records::{decode_series, encode_series};
use super::repairs::{decode_list, decode_mode, encode_list};
use super::{CodecError, required};

pub(super) fn encode(Details { mode, work, release, choices }: &Details) -> pb::ChangeDetails {
    pb::ChangeDetails {
        takes_doubtful: choices.takes_doubtful,
        takes_restored: choices.takes_restored,
        since_unix_ms: choices.since.map(|at| at.0),
        mode: mode.map(|mode| mode as u32),
        work: work.iter().map(encode_work).collect(),
        release: release.as_ref().map(|release| wire::Release {
            owner: release.owner.to_string(),
            version: release.version,
            former_names: release.renamed.iter().map(|(former, _)| former.to_string()).collect(),
            new_names: release.renamed.iter().map(|(_, new)| new.to_string()).collect(),
            retired: release.retired.iter().map(ToString::to_string).collect(),
        }),
    }
}

pub(super) fn decode(details: pb::ChangeDetails) -> Result<Details, CodecError> {
    let names = |names: Vec<String>| names.into_iter().map(Into::into);
    Ok(Details {
        choices: Choices {
            takes_doubtful: details.takes_doubtful,
            takes_restored: details.takes_restored,
            since: details.since_unix_ms.map(UnixMillis),
        },
        mode: details.mode.map(decode_mode).transpose()?,
        work: details.work.into_iter().map(decode_work).collect::<Result<_, _>>()?,
        release: details.release.map(|release| Release {
            owner: release.owner.into(),
            version: release.version,
            renamed: names(release.former_names).zip(names(release.new_names)).collect(),
            retired: names(release.retired).collect(),
        }),
    })
}

fn encode_work(work: &Work) -> wire::Work {
    let run = |run: &NamedRun| wire::Run {
        window_start_unix_ms: run.window.start.0,
        nominal_unix_ms: run.window.end.0,
        series: Some(encode_series(run.series)),
        verdict: run.verdict.map(|verdict| verdict as u32),
    };
    wire::Work {
        schedule: work.schedule.0,
        name: work.name.to_string(),
        periods: encode_list(&work.periods),
        runs: work.runs.iter().map(run).collect(),
    }
}

fn decode_work(work: wire::Work) -> Result<Work, CodecError> {
    let run = |run: wire::Run| {
        Ok(NamedRun {
            window: Window::new(UnixMillis(run.window_start_unix_ms), UnixMillis(run.nominal_unix_ms)),
            series: decode_series(required(run.series, "ChangeDetails.Run", "series")?)?,
            verdict: run.verdict.map(decode_resolution).transpose()?,
        })
    };
    Ok(Work {
        schedule: ScheduleId(work.schedule),
        name: work.name.into(),
        periods: decode_list(&work.periods),
        runs: work.runs.into_iter().map(run).collect::<Result<_, CodecError>>()?,
    })
}

#[cfg(test)]
mod tests {
    use belfry_core::repair::Mode;
    use belfry_core::run::{Resolution, Series};

    use super::*;

    #[test]
    fn codec_1_details_come_back_as_they_were() {
        let window = Window::new(UnixMillis(1), UnixMillis(5));
        let run = NamedRun { window, series: Series::Manual, verdict: Some(Resolution::DidNotRun) };
        let details = Details {
            choices: Choices { takes_doubtful: true, takes_restored: true, since: Some(UnixMillis(7)) },
            mode: Some(Mode::Done),
            work: vec![Work {
                schedule: ScheduleId(3),
                name: "a".into(),
                periods: vec![window],
                runs: vec![run],
            }],
            release: Some(Release {
                owner: "shop".into(),
                version: 7,
                renamed: vec![("b".into(), "c".into())],
                retired: vec!["d".into()],
            }),
        };
        assert_eq!(decode(encode(&details)).unwrap(), details);
    }
}
