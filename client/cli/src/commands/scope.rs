//! Tells of selections that match nothing, and of the things that lie outside a command's namespace.
//!
//! - SCOPE-1: a mistyped namespace or label never reads as "all is well".

use belfry_diagnosis::words::counted;
use belfry_sdk::{Client, ClientError, pb};

use super::Context;
use crate::exit::{Exit, Failure};
use crate::output::prose;
use crate::text;

/// The failure for a scope without any schedule, or `None` if the user has named no scope (SCOPE-1).
pub(crate) fn nothing_found(context: &Context, selector: &str, verb: &str) -> Option<Failure> {
    let namespace = context.global.names_namespace.then_some(context.global.namespace.as_str());
    let namespace = namespace.filter(|name| *name != "-" || selector.is_empty());
    in_words(namespace, selector, verb).map(Failure::usage)
}

fn in_words(namespace: Option<&str>, selector: &str, verb: &str) -> Option<String> {
    let (scope, slip) = match (namespace, selector) {
        (None, "") => return None,
        (Some("-"), "") => ("in any namespace".to_owned(), "--endpoint"),
        (Some(namespace), "") => (format!("of namespace {namespace}"), "the name, or write -N - for all"),
        (None, selector) => (format!("with the labels {selector}"), "-l, and -N"),
        (Some(namespace), selector) => {
            (format!("of namespace {namespace} with the labels {selector}"), "-l, and -N")
        }
    };
    Some(format!("there is no schedule {scope} to {verb}: check {slip}"))
}

/// The refusal of a command whose labels select no schedule.
pub(crate) fn no_match(context: &Context, selector: impl std::fmt::Display) -> Failure {
    let why = format!("no schedule in {} has the labels {selector}: check -l, and -N", context.parent());
    Failure::new(Exit::NotFound, why)
}

/// Reports whether a namespace, or `-`, has a schedule with some labels.
pub(crate) async fn has_schedule(
    client: &Client,
    namespace: &str,
    selector: &str,
) -> Result<bool, ClientError> {
    // Unlike a list, a report on all namespaces is open to an account that may view only some.
    let mut request = pb::ReportRunsRequest {
        parent: format!("namespaces/{namespace}/schedules/-"),
        selector: selector.to_owned(),
        page_size: 1,
        ..Default::default()
    };
    loop {
        let page = client.report_runs(request.clone()).await?;
        if !page.schedules.is_empty() || page.next_page_token.is_empty() {
            return Ok(!page.schedules.is_empty());
        }
        request.page_token = page.next_page_token;
    }
}

/// Says how many schedules other namespaces have, unless the user has chosen this one.
pub(crate) async fn mention_other_schedules(context: &Context, client: &Client, command: &str) {
    let Some(all) = of_all_namespaces(context, client).await else { return };
    let request = pb::GetAttentionRequest { parent: context.parent(), ..Default::default() };
    let Ok(own) = client.get_attention(request).await else { return };
    if let others @ 1.. = all.schedule_count.saturating_sub(own.schedule_count) {
        prose(&format!(
            "Other namespaces have {}: `belfry {command} -N -`",
            counted(others, "schedule", "schedules")
        ));
    }
}

/// Says why an answer about all schedules of a namespace may be empty (SCOPE-1).
pub(crate) async fn explain_emptiness(context: &Context, client: &Client, selector: &str, command: &str) {
    if let Some(slip) = nothing_found(context, selector, "look at")
        && has_schedule(client, &context.global.namespace, selector).await.is_ok_and(|has| !has)
    {
        prose(&slip.to_string());
    }
    mention_other_schedules(context, client, command).await;
}

/// Says that other namespaces need a repair, unless the user has chosen this one.
pub(crate) async fn mention_other_repairs(context: &Context, client: &Client) {
    let concerns = of_all_namespaces(context, client).await.unwrap_or_default().concerns;
    let mut repairs =
        concerns.iter().flat_map(|it| &it.steps).filter(|step| step.action() == pb::step::Action::Repair);
    if repairs.any(|step| text::namespace_of(&step.subject) != context.global.namespace) {
        prose(&format!(
            "This is only the namespace {}. Others owe work: `belfry repair -N - --reason …`",
            context.global.namespace
        ));
    }
}

/// The judgement of all namespaces. It only adds a remark, so its failure is not that of the command.
async fn of_all_namespaces(context: &Context, client: &Client) -> Option<pb::Attention> {
    if context.global.names_namespace {
        return None;
    }
    client
        .get_attention(pb::GetAttentionRequest { parent: "namespaces/-".into(), ..Default::default() })
        .await
        .ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn scope_1_a_scope_without_schedules_is_a_slip_if_the_user_has_named_it() {
        assert_eq!(in_words(None, "", "repair"), None);
        for (namespace, selector, expected) in [
            (Some("-"), "", "there is no schedule in any namespace to report on: check --endpoint"),
            (Some("ops"), "", "there is no schedule of namespace ops to report on: check the name"),
            (None, "team=billng", "there is no schedule with the labels team=billng to report on: check -l"),
            (Some("ops"), "a=b", "there is no schedule of namespace ops with the labels a=b to"),
        ] {
            let nothing = in_words(namespace, selector, "report on").unwrap();
            assert!(nothing.starts_with(expected), "{nothing}");
        }
    }
}
