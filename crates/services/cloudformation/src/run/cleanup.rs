//! Removes a stack's resources according to their deletion policies. A resource outlives all that depend on it, so a protected
//! database keeps its KMS key.

use std::cmp::Reverse;

use quorate_templates::RemovalPolicy;

use super::job::Job;
use super::provider::Provider;
use crate::error::{Result, failed};
use crate::model::{Resource, Status};

impl Job<'_> {
    fn all_resources(&self) -> Result<Vec<Resource>> {
        Ok(self
            .stack()
            .records(self.region.view())?
            .into_iter()
            .map(|stored| stored.record)
            .collect())
    }

    pub(super) async fn remove_all(&mut self) -> Result<()> {
        self.region.check_exports(self.stack(), &[])?;
        let is_forced = self.stack().operation.is_forced;
        let failures = self
            .remove_in_order(self.all_resources()?, &[], is_forced)
            .await?;
        if !failures.is_empty() && !is_forced {
            return Err(failed(failures.join(" ")));
        }
        self.stored.record.outputs.clear();
        self.stored.record.imports.clear();
        Ok(())
    }

    /// An update's cleanup phase, which cannot be rolled back. As at AWS, a resource that cannot be deleted is dropped from the
    /// stack.
    pub(super) async fn clean_up(&self) -> Result<()> {
        let (mut kept, old): (Vec<_>, _) = self
            .all_resources()?
            .into_iter()
            .partition(|resource| resource.definition == self.stack().definition);
        let mut failures = self.remove_in_order(old, &kept, true).await?;
        kept.retain(|resource| {
            !self
                .stack()
                .operation
                .passed_over
                .contains(&resource.logical_id)
        });
        for resource in kept.iter_mut().filter(|resource| {
            matches!(
                resource.status,
                Status::CreateComplete | Status::UpdateComplete
            )
        }) {
            if let Err(error) = self.finish(resource).await {
                let reason = error.reason()?;
                failures.push(format!("{}: {reason}", resource.logical_id));
                self.report(resource, Status::UpdateFailed, Some(reason))
                    .await?;
            }
        }
        if failures.is_empty() {
            Ok(())
        } else {
            Err(failed(format!(
                "The cleanup is incomplete. {}",
                failures.join(" ")
            )))
        }
    }

    /// Removes resources in dependency order, and returns the reasons of any failures.
    async fn remove_in_order(
        &self,
        mut left: Vec<Resource>,
        kept: &[Resource],
        abandons: bool,
    ) -> Result<Vec<String>> {
        // Delete in reverse order of creation, which is known to work. Templates omit some dependencies, as when two resources get
        // a name from one parameter.
        left.sort_by_key(|resource| Reverse(resource.position));
        let mut stuck: Vec<Resource> = Vec::new();
        let mut failures = Vec::new();
        loop {
            let free = left.iter().position(|resource| {
                !left
                    .iter()
                    .chain(&stuck)
                    .any(|other| other.depends_on.contains(&resource.id))
            });
            // An update that stopped halfway can leave a cycle of dependencies among the resources. Break it by removing the first
            // one.
            let Some(at) = free.or((stuck.is_empty() && !left.is_empty()).then_some(0)) else {
                break;
            };
            let mut resource = left.remove(at);
            let policy = self.policy(&resource, kept);
            if let Err(error) = Box::pin(self.remove(&mut resource, policy)).await {
                let reason = error.reason()?;
                failures.push(format!("{}: {reason}", resource.logical_id));
                self.report(&mut resource, Status::DeleteFailed, Some(reason))
                    .await?;
                stuck.push(resource);
            }
        }
        if abandons {
            for mut resource in left.into_iter().chain(stuck) {
                self.remove(&mut resource, RemovalPolicy::Retain).await?;
            }
        }
        Ok(failures)
    }

    fn policy(&self, resource: &Resource, kept: &[Resource]) -> RemovalPolicy {
        let operation = &self.stack().operation;
        let is_deletion = self.stack().status == Status::DeleteInProgress;
        let is_rolled_back = !resource.is_stable
            && matches!(
                self.stack().status,
                Status::RollbackInProgress | Status::UpdateRollbackCompleteCleanupInProgress
            );
        let successor = kept
            .iter()
            .find(|other| !is_rolled_back && other.logical_id == resource.logical_id);
        match successor.map_or(resource.deployed.on_delete, |successor| {
            successor.deployed.on_replace
        }) {
            _ if is_deletion && operation.passed_over.contains(&resource.logical_id) => {
                RemovalPolicy::Retain
            }
            RemovalPolicy::RetainExceptOnCreate if is_rolled_back => RemovalPolicy::Delete,
            RemovalPolicy::Retain if is_rolled_back && operation.retains_except_on_create => {
                RemovalPolicy::Delete
            }
            RemovalPolicy::RetainExceptOnCreate => RemovalPolicy::Retain,
            // A resource without a physical id was never created successfully, so no final snapshot is taken of it.
            RemovalPolicy::Snapshot if resource.physical_id().is_empty() => RemovalPolicy::Delete,
            policy => policy,
        }
    }

    async fn remove(&self, resource: &mut Resource, policy: RemovalPolicy) -> Result<()> {
        let provider = Provider::of(&resource.deployed.kind);
        if policy == RemovalPolicy::Retain || resource.status == Status::CreateSkipped {
            if let Provider::Nested = provider {
                self.release_nested(resource).await?;
            }
            return Ok(self.report(resource, Status::DeleteSkipped, None).await?);
        }
        self.report(resource, Status::DeleteInProgress, None)
            .await?;
        match self.delete(provider, resource, policy).await {
            Ok(()) => self.report(resource, Status::DeleteComplete, None).await?,
            Err(error) if self.may_skip(provider, resource) => {
                self.report(resource, Status::DeleteSkipped, Some(error.reason()?))
                    .await?
            }
            Err(error) => return Err(error),
        }
        Ok(())
    }
}
