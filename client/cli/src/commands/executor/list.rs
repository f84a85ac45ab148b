//! `belfry executor list`.

use belfry_sdk::pb;
use clap::Args;

use super::listed;
use crate::commands::Context;
use crate::exit::Failure;
use crate::output::view::ExecutorView;
use crate::output::{prose, warning};
use crate::text;

#[derive(Debug, Args)]
pub(super) struct ListArgs {
    /// List only executors of this pool.
    #[arg(long)]
    pool: Option<String>,
}

pub(super) async fn run(context: &Context, args: &ListArgs) -> Result<(), Failure> {
    let pb::ListExecutorsResponse { executors, refused } =
        listed(context, args.pool.clone().unwrap_or_default()).await?;
    let executors: Vec<_> = executors.into_iter().map(ExecutorView::from).collect();
    let mut listing = context.printer.listing::<ExecutorView>("executors", text::now_millis());
    listing.page(&executors)?;
    if listing.end()? == 0 {
        prose(&match &args.pool {
            Some(pool) => format!("no executors in pool {pool}: its runs wait until one connects"),
            None => "no executors: runs wait until one connects (`belfry executor`)".to_owned(),
        });
    }
    let all = executors.iter().map(|view| &**view).chain(&refused);
    for pb::ExecutorStatus { display_name, pool, refusal, .. } in all.filter(|one| !one.refusal.is_empty()) {
        let name = if display_name.is_empty() { "an executor" } else { display_name };
        warning(&format!("{name} of pool {pool} is refused ({refusal})"));
    }
    Ok(())
}
