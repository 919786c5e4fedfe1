//! Removes a stack's resources according to their deletion policies. A resource outlives all that depend on it, so a protected
//! database keeps its KMS key.

use std::cmp::Reverse;

use super::job::StackJob;
use super::provider::ResourceProviderKind;
use crate::model::{STACK_TYPE, StackResource, StackStatus};
use crate::stack_stop_reason::{Result, failed};

impl StackJob<'_> {
    fn all_resources(&self) -> Result<Vec<StackResource>> {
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
        let mut failures = Vec::new();
        let is_due = |resource: &&mut StackResource| {
            matches!(
                resource.status,
                StackStatus::CreateComplete | StackStatus::UpdateComplete
            ) && !self
                .stack()
                .operation
                .passed_over
                .contains(&resource.logical_id)
        };
        // A replica is promoted before its source goes.
        let is_nested = |resource: &&mut StackResource| resource.deployed.kind == STACK_TYPE;
        for resource in kept.iter_mut().filter(is_due).filter(|it| !is_nested(it)) {
            failures.extend(self.finish_and_report(resource).await?);
        }
        failures.extend(self.remove_in_order(old, &kept, true).await?);
        // The parent's old resources may have used those of a nested stack.
        for resource in kept.iter_mut().filter(is_due).filter(is_nested) {
            failures.extend(self.finish_and_report(resource).await?);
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

    /// Takes a resource's last steps, and returns the reason of their failure.
    async fn finish_and_report(&self, resource: &mut StackResource) -> Result<Option<String>> {
        let Err(error) = self.finish(resource).await else {
            return Ok(None);
        };
        let reason = error.reason()?;
        self.report(resource, StackStatus::UpdateFailed, Some(reason.clone()))
            .await?;
        Ok(Some(format!("{}: {reason}", resource.logical_id)))
    }

    /// Removes resources in dependency order, and returns the reasons of any failures.
    async fn remove_in_order(
        &self,
        mut left: Vec<StackResource>,
        kept: &[StackResource],
        abandons: bool,
    ) -> Result<Vec<String>> {
        // Delete in reverse order of creation, which is known to work. Templates omit some dependencies, as when two resources get
        // a name from one parameter.
        // Groups go last, since a database keeps one that its template no longer names.
        let is_group = |it: &StackResource| {
            ["ParameterGroup", "OptionGroup"]
                .iter()
                .any(|end| it.deployed.kind.ends_with(end))
        };
        left.sort_by_key(|resource| (is_group(resource), Reverse(resource.position)));
        let mut stuck: Vec<StackResource> = Vec::new();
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
            if let Err(error) = Box::pin(self.remove(&mut resource, kept)).await {
                let reason = error.reason()?;
                failures.push(format!("{}: {reason}", resource.logical_id));
                self.report(&mut resource, StackStatus::DeleteFailed, Some(reason))
                    .await?;
                stuck.push(resource);
            }
        }
        if abandons {
            for mut resource in left.into_iter().chain(stuck) {
                self.retain(&mut resource).await?;
            }
        }
        Ok(failures)
    }

    /// Takes a resource out of the stack, and deletes it if the gate clears that.
    async fn remove(&self, resource: &mut StackResource, kept: &[StackResource]) -> Result<()> {
        let Some(clearance) = self.clear_for_deletion(resource, kept).await? else {
            return self.retain(resource).await;
        };
        let provider = ResourceProviderKind::of(&resource.deployed.kind);
        self.report(resource, StackStatus::DeleteInProgress, None)
            .await?;
        match self.delete(provider, resource, clearance).await {
            Ok(()) => {
                self.report(resource, StackStatus::DeleteComplete, None)
                    .await?
            }
            Err(error) if self.may_skip(provider, resource) => {
                self.report(resource, StackStatus::DeleteSkipped, Some(error.reason()?))
                    .await?
            }
            Err(error) => return Err(error),
        }
        Ok(())
    }

    async fn retain(&self, resource: &mut StackResource) -> Result<()> {
        if let ResourceProviderKind::Nested = ResourceProviderKind::of(&resource.deployed.kind) {
            self.release_nested(resource).await?;
        }
        Ok(self
            .report(resource, StackStatus::DeleteSkipped, None)
            .await?)
    }
}
