//! Repairs: plans all pages, starts them, and waits for their end.

use std::time::Duration;

use super::Client;
use crate::error::ClientError;
use crate::pb;

/// Shortest and longest wait between two looks at a repair.
const CHECK_AFTER_MIN: Duration = Duration::from_millis(100);
const CHECK_AFTER_MAX: Duration = Duration::from_secs(2);

impl Client {
    /// Runs the work that schedules owe, and returns the pages of the plan. With `validate_only` it only plans. An empty
    /// `parent` stands for the namespace of the client. It is safe to call twice.
    ///
    /// ```no_run
    /// # async fn example(client: belfry_sdk::Client) -> Result<(), belfry_sdk::ClientError> {
    /// let (selector, reason) = ("team=fin".into(), "the database is back".into());
    /// for page in client.repair_all(belfry_sdk::pb::RepairRequest { selector, reason, ..Default::default() }).await? {
    ///     let end = client.wait_for_repair(&page, |progress| println!("{}", progress.summary)).await?;
    ///     assert_eq!(end.left_count, 0, "some work needs a person");
    /// }
    /// # Ok(()) }
    /// ```
    pub async fn repair_all(
        &self,
        request: pb::RepairRequest,
    ) -> Result<Vec<pb::RepairResponse>, ClientError> {
        let mut asked =
            pb::RepairRequest { validate_only: true, request_id: String::new(), ..request.clone() };
        if asked.parent.is_empty() {
            asked.parent = format!("namespaces/{}", self.namespace);
        }
        let mut pages = Vec::new();
        loop {
            let mut page = self.repair(asked.clone()).await?;
            asked.page_token = std::mem::take(&mut page.next_page_token);
            if pages.is_empty() || !is_empty(&page) || !page.left_out.is_empty() {
                pages.push(page);
            }
            if asked.page_token.is_empty() {
                break;
            }
        }
        if !request.validate_only {
            for page in &mut pages {
                self.start_repair(page, &request.reason, &request.actor).await?;
            }
        }
        Ok(pages)
    }

    /// Starts a page that was planned with `validate_only`, and sets its `start_time` and its `repairs`.
    ///
    /// # Errors
    /// [`ClientError::FailedPrecondition`] with the reason PLAN_CHANGED if one of its schedules was edited meanwhile.
    pub async fn start_repair(
        &self,
        page: &mut pb::RepairResponse,
        reason: &str,
        actor: &str,
    ) -> Result<(), ClientError> {
        if is_empty(page) {
            return Ok(());
        }
        let request = pb::RepairRequest {
            parent: page.parent.clone(),
            plan: page.plan.clone(),
            reason: reason.to_owned(),
            actor: actor.to_owned(),
            ..Default::default()
        };
        let started = self.repair(request).await?;
        (page.start_time, page.repairs) = (started.start_time, started.repairs);
        Ok(())
    }

    /// Waits until no run of a started page can go on without a person, and calls `on_change` on the way. It has no time limit.
    /// The repair has succeeded if `left_count` is 0.
    pub async fn wait_for_repair(
        &self,
        page: &pb::RepairResponse,
        mut on_change: impl FnMut(&pb::RepairProgress),
    ) -> Result<pb::RepairProgress, ClientError> {
        if is_empty(page) {
            return Ok(pb::RepairProgress {
                is_over: true,
                summary: page.summary.clone(),
                ..Default::default()
            });
        }
        let request = pb::CheckRepairRequest {
            parent: page.parent.clone(),
            plan: page.plan.clone(),
            start_time: page.start_time,
        };
        let mut last = pb::RepairProgress::default();
        let mut pause = CHECK_AFTER_MIN;
        while !last.is_over {
            tokio::time::sleep(pause).await;
            pause = (pause * 2).min(CHECK_AFTER_MAX);
            let progress = self.check_repair(request.clone()).await?;
            if progress != last {
                on_change(&progress);
            }
            last = progress;
        }
        Ok(last)
    }
}

fn is_empty(page: &pb::RepairResponse) -> bool {
    !page.has_work && page.entries.is_empty()
}
