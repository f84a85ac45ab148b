//! `belfry cluster raise-level|resume`: the commands that end the trial of an upgrade, and a recovery.

use belfry_sdk::pb;

use crate::commands::Context;
use crate::commands::common::CheckArgs;
use crate::exit::Failure;
use crate::output::prose;

pub(super) async fn raise_level(context: &Context, check: &CheckArgs) -> Result<(), Failure> {
    let request = pb::RaiseFeatureLevelRequest { validate_only: check.dry_run };
    let answer = context.client()?.raise_feature_level(request).await?;
    let level = answer.feature_level;
    let document = serde_json::json!({ "former_level": answer.former_level, "feature_level": level });
    context.printer.one(&document, &level.to_string(), |_| String::new())?;
    prose(&match (answer.former_level, check.dry_run) {
        (former, _) if former == level => format!("the feature level is {level} already"),
        (former, true) => format!("the feature level would rise from {former} to {level}"),
        (former, false) => format!(
            "the feature level has risen from {former} to {level}: older programs cannot start any more"
        ),
    });
    answer.notes.iter().for_each(|note| prose(note));
    check.remark("changed");
    Ok(())
}

pub(super) async fn resume(context: &Context, check: &CheckArgs) -> Result<(), Failure> {
    let request = pb::ResumeClusterRequest { validate_only: check.dry_run };
    let answer = context.client()?.resume_cluster(request).await?;
    let document =
        serde_json::json!({ "was_paused": answer.was_paused, "had_gone_back": answer.had_gone_back });
    context.printer.one(&document, "", |_| String::new())?;
    prose(match (answer.was_paused, answer.had_gone_back, check.dry_run) {
        (false, false, _) => "the cluster is not paused, and has not gone back in time",
        (true, _, true) => "the cluster would start its runs",
        (true, _, false) => {
            "the cluster starts its runs: `belfry report` shows the periods that are possibly done"
        }
        (false, true, true) => "the warning about the set-back would end",
        (false, true, false) => {
            "the warning has ended: `belfry report` shows any periods that are possibly done"
        }
    });
    check.remark("changed");
    Ok(())
}
