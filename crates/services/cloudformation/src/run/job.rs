//! The background job that runs one stack operation. Every write is conditional on the stack's revision, so a cancellation or
//! another gateway ends the job.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use quorate_base::UnixMillis;
use quorate_control::{CatalogError, StoredRecord, Txn, View};
use quorate_sdk::{LeasedJobs, RegionApiClient};
use serde_json::Value;

use crate::model::{Stack, StackResource, StackStatus};
use crate::region_stacks::CloudFormationRegion;
use crate::stack_stop_reason::{Result, StackError, failed};

/// How long a call is retried while its API is unavailable.
pub(super) const OUTAGE_MAX: Duration = Duration::from_secs(300);

impl LeasedJobs for CloudFormationRegion {
    const NAME: &'static str = "stacks";
    /// The ids of a stack and of the operation (such as an update) that runs on it.
    type Key = (String, String);

    fn wanted(&self, view: &View) -> Result<BTreeSet<Self::Key>, CatalogError> {
        let running =
            view.select(|stack: &Stack| stack.status.is_running() && stack.ancestors.is_empty())?;
        Ok(running
            .into_iter()
            .map(|stack| (stack.id, stack.record.operation.id))
            .collect())
    }

    async fn run(&self, (id, operation): &Self::Key) -> Result<(), CatalogError> {
        let Some(stored) = self
            .catalog
            .read::<Stack>(id)
            .await?
            .filter(|stack| stack.record.operation.id == *operation)
        else {
            return Ok(());
        };
        let mut job = StackJob::new(self, stored);
        // Rewrite the stack's record unchanged, which fences any earlier job of this stack.
        job.stored.revision = self.catalog.commit(Txn::new().hold(&job.stored)).await?;
        job.run_until(|_| false).await
    }
}

pub(super) struct StackJob<'a> {
    pub(super) region: &'a CloudFormationRegion,
    pub(super) stored: StoredRecord<Stack>,
    pub(super) client: RegionApiClient,
}

impl<'a> StackJob<'a> {
    pub(super) fn new(
        region: &'a CloudFormationRegion,
        stored: StoredRecord<Stack>,
    ) -> StackJob<'a> {
        StackJob {
            region,
            client: region.client.acting_as(quorate_sdk::DelegatedIdentity {
                source: stored.record.arn.clone(),
                ..stored.record.operation.actor.clone()
            }),
            stored,
        }
    }

    pub(super) fn stack(&self) -> &Stack {
        &self.stored.record
    }

    pub(super) fn is_rollback(&self) -> bool {
        self.stack().status == StackStatus::UpdateRollbackInProgress
    }

    pub(super) async fn commit(&self, txn: Txn) -> Result<(), CatalogError> {
        self.region
            .catalog
            .commit(txn.require(&self.stored))
            .await
            .map(drop)
    }

    /// Commits the stack's record with a new status, in one transaction with the writes in `txn`.
    pub(super) async fn enter(
        &mut self,
        status: StackStatus,
        reason: Option<String>,
        txn: Txn,
    ) -> Result<(), CatalogError> {
        let txn = txn.require(&self.stored);
        let txn = self
            .stored
            .record
            .enter(status, reason, self.region.view(), txn);
        self.stored.revision = self.region.catalog.commit(txn).await?;
        Ok(())
    }

    pub(super) async fn save(&self, resource: &StackResource) -> Result<(), CatalogError> {
        self.commit(Txn::new().put(&resource.id, resource)).await
    }

    /// Writes a stack resource's new status, with an event. A completed deletion removes the resource's record.
    pub(super) async fn report(
        &self,
        resource: &mut StackResource,
        status: StackStatus,
        reason: Option<String>,
    ) -> Result<(), CatalogError> {
        resource.status = status;
        resource.reason = reason;
        resource.changed_at = UnixMillis::now();
        let txn = match status {
            StackStatus::DeleteComplete | StackStatus::DeleteSkipped => {
                Txn::new().discard::<StackResource>(&resource.id)
            }
            _ => Txn::new().put(&resource.id, resource),
        };
        self.commit(
            self.stack()
                .with_event(resource.event(), self.region.view(), txn),
        )
        .await
    }

    pub(super) fn check_deadline(&self) -> Result<()> {
        if self.stack().status == StackStatus::CreateInProgress
            && self
                .stack()
                .operation
                .deadline
                .is_some_and(|deadline| deadline < UnixMillis::now())
        {
            return Err(failed(
                "Stack creation time exceeded the specified timeout.",
            ));
        }
        Ok(())
    }

    /// Sleeps between two polls of a resource. The pause grows with the time since the first poll.
    pub(super) async fn pause(&self, since: Instant, within: Duration) -> Result<()> {
        if since.elapsed() > within {
            return Err(failed(format!(
                "The resource did not stabilize within {} s.",
                within.as_secs()
            )));
        }
        tokio::time::sleep(
            (since.elapsed() / 8).clamp(Duration::from_millis(20), Duration::from_secs(2)),
        )
        .await;
        self.check_deadline()
    }

    /// Makes an API call that is safe to repeat. None if the resource that it names does not exist.
    pub(super) async fn read(
        &self,
        client: &RegionApiClient,
        api: &str,
        operation: &str,
        input: &Value,
    ) -> Result<Option<Value>> {
        let call = || async {
            match client.call(api, operation, input).await {
                Err(error) if error.is_not_found() => Ok(None),
                answer => Ok(Some(answer?)),
            }
        };
        self.retry_while_unavailable(call).await
    }

    /// Repeats reads while their API is unavailable.
    pub(super) async fn retry_while_unavailable<T, F: Future<Output = Result<T>>>(
        &self,
        read: impl Fn() -> F,
    ) -> Result<T> {
        let since = Instant::now();
        loop {
            match read().await {
                Err(StackError::Api(error))
                    if error.is_transient() && since.elapsed() < OUTAGE_MAX => {}
                answer => return answer,
            }
            self.pause(since, Duration::MAX).await?;
        }
    }
}
