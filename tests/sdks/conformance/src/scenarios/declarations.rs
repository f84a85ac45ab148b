//! Executors that declare schedules.

use belfry_proto::v1 as pb;
use prost::Message as _;

use crate::breach::{Breach, check};
use crate::stage::{PATIENCE, Stage};

pub(super) async fn declares(stage: &mut Stage) -> Result<(), Breach> {
    let first = stage.book.hello.clone();
    let set = pb::DeclareSchedulesRequest::decode(first.declaration.clone()).unwrap_or_default();
    let names: Vec<_> = set.schedules.iter().map(|it| it.schedule_id.as_str()).collect();
    let is_asked =
        set.name == "namespaces/conformance/owners/conformance" && names == ["nightly"] && set.version == 0;
    check(
        "SET-1",
        is_asked,
        "the schedule `nightly` of the owner `conformance`, without a version",
        format!("{set:?}"),
    )?;
    check("SET-1", !first.has_declared, "the first Hello lacks `has_declared`", "it has it")?;
    // The next leader is of an older release, and the executor serves it.
    stage.manners.takes_declarations = false;
    for _leader in 0..2 {
        stage.new_leader().await?;
        let hello = &stage.book.hello;
        let is_equal = hello.declaration == first.declaration && hello.has_declared;
        check(
            "SET-1",
            is_equal,
            "each later Hello has the same declaration, and `has_declared`",
            format!("{hello:?}"),
        )?;
        stage.fence().await?;
    }
    Ok(())
}

pub(super) async fn declares_to_old_cluster(stage: &mut Stage) -> Result<(), Breach> {
    stage.may_exit();
    let expected = "the executor ends with an error, and asks for no offers";
    check("SET-2", stage.ends_within(PATIENCE).await?, expected, "it goes on")?;
    let has_failed = stage.exit.is_some_and(|exit| !exit.success());
    check("SET-2", has_failed && stage.book.credits == 0, expected, format!("{:?}", stage.exit))
}
