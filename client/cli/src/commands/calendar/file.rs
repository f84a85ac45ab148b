//! `belfry calendar apply`: `belfry apply` for calendars alone. Their documents may omit the field `kind`.

use belfry_apply::DocumentKind;
use clap::Args;

use crate::commands::Context;
use crate::commands::apply::{FilesArgs, run_only};
use crate::commands::common::CheckArgs;
use crate::exit::Failure;

#[derive(Debug, Args)]
pub(crate) struct ApplyArgs {
    #[command(flatten)]
    files: FilesArgs,
    #[command(flatten)]
    check: CheckArgs,
}

pub(super) async fn run(context: &Context, args: &ApplyArgs) -> Result<(), Failure> {
    run_only(context, DocumentKind::Calendar, &args.files, args.check).await
}
