//! The gate for a stack's steps that replace or delete a resource (`docs/design/damage.md`).
//!
//! Invariant: only this file makes a [`DeletionApproval`], and no resource is deleted without one.

use quorate_templates::types::ResourceLifecycleDefinition;
use quorate_templates::{
    DeclaredResource, DeployedResource, RemovalPolicy, ReplacementRequirement, StackPolicy,
    StackPolicyUpdateAction,
};
use serde_json::Value;

use super::deploy::EvaluatedProperties;
use super::job::StackJob;
use crate::model::{ChangeSet, StackResource, StackStatus};
use crate::read_resources::read_inherent;
use crate::stack_stop_reason::{Result, failed};

/// The leave to delete a resource.
#[derive(Clone, Copy)]
pub(super) struct DeletionApproval {
    pub(super) takes_snapshot: bool,
    _sealed: (),
}

impl DeletionApproval {
    /// For what a failed creation has left of a resource that is skipped, and so holds no data.
    pub(super) const OF_REMAINS: DeletionApproval = DeletionApproval {
        takes_snapshot: false,
        _sealed: (),
    };
}

impl StackJob<'_> {
    /// Refuses what the stack's policy does not let an update do to a resource that it had before.
    pub(super) fn check_policy(
        &self,
        action: StackPolicyUpdateAction,
        resource: &StackResource,
    ) -> Result<()> {
        let stack = self.stack();
        if let Some(policy) = &stack.operation.policy
            && stack.status == StackStatus::UpdateInProgress
            && !resource.applied.is_null()
        {
            StackPolicy::parse(policy)?.check(
                action,
                &resource.logical_id,
                &resource.deployed.kind,
            )?;
        }
        Ok(())
    }

    /// Returns a record of the logical id that can be updated in place, or else the record of a new resource.
    pub(super) async fn choose(
        &self,
        declared: &DeclaredResource,
        properties: &EvaluatedProperties,
        mut records: Vec<StackResource>,
    ) -> Result<StackResource> {
        let new = self.new_resource(declared, &properties.actual);
        let own = ResourceLifecycleDefinition::named(&declared.kind);
        for present in &mut records {
            let read = || read_inherent(&self.client, present, &properties.actual);
            present.deployed.inherent = self.retry_while_unavailable(read).await?;
        }
        let cause = |present: &StackResource| {
            // A rollback never exchanges the data that it returns to, even if the template's values have changed meanwhile.
            let own =
                own.filter(|own| !(self.is_rollback() && present.is_stable && own.holds_data))?;
            let causes = |new| own.replacement_causes(&present.deployed, new);
            let mut shared = causes(&properties.actual)
                .filter(|it| causes(&properties.intended).any(|other| other == *it));
            shared.next().map(str::to_owned)
        };
        if records.iter().any(|it| it.deployed.kind != declared.kind) {
            return Err(failed("Update of resource type is not permitted."));
        }
        // A failed update may have left both a resource and its replacement. The one with the data comes first.
        records.sort_by_key(|it| (cause(it).is_none(), it.is_stable));
        let Some(present) = records.pop() else {
            return Ok(new);
        };
        for other in records {
            self.outdate(other).await?;
        }
        let is_passed_over = self.stack().operation.passed_over.contains(&declared.id);
        let Some(cause) = cause(&present).filter(|_| !is_passed_over) else {
            return Ok(present);
        };
        if !present.applied.is_null() || present.sent.is_some() {
            self.check_replacement(&present, &new, &cause)?;
        }
        self.outdate(present).await?;
        Ok(new)
    }

    /// Leaves a resource to the cleanup.
    async fn outdate(&self, mut resource: StackResource) -> Result<()> {
        resource.definition.clear();
        Ok(self.save(&resource).await?)
    }

    fn new_resource(&self, declared: &DeclaredResource, properties: &Value) -> StackResource {
        let id = &declared.id;
        let mut new = StackResource {
            id: self.stack().new_record_id(),
            logical_id: id.clone(),
            deployed: DeployedResource {
                kind: declared.kind.clone(),
                properties: properties.clone(),
                ..DeployedResource::default()
            },
            ..StackResource::default()
        };
        let stem = format!("{:.24}-{id:.64}", self.stack().name);
        match (
            ResourceLifecycleDefinition::named(&declared.kind),
            self.stack().operation.imports.get(id),
        ) {
            (Some(own), Some(identifier)) => {
                new.identity = own.imported_identity(identifier);
                new.is_imported = true;
            }
            (Some(own), None) => new.identity.name = own.name_for(properties, &stem, new.suffix()),
            (None, _) => new.identity.name = format!("{stem:.36}-{}", new.suffix()),
        }
        new
    }

    fn check_replacement(
        &self,
        present: &StackResource,
        new: &StackResource,
        cause: &str,
    ) -> Result<()> {
        let stack = self.stack();
        let holds_data = ResourceLifecycleDefinition::named(&present.deployed.kind)
            .is_some_and(|own| own.holds_data);
        self.check_policy(StackPolicyUpdateAction::Replace, present)?;
        let refusal = if present.identity.name == new.identity.name {
            format!(
                "CloudFormation cannot update a stack when a custom-named resource requires replacing, as {cause} does. Rename {} and update the stack again.",
                new.identity.name
            )
        } else if stack.operation.is_rollback_disabled && !present.physical_id().is_empty() {
            format!(
                "Replacement type updates not supported on stack with disable-rollback. {cause} has changed."
            )
        } else if holds_data && !self.is_rollback() && !self.is_announced(present)? {
            format!(
                "The change set did not announce its replacement, which {cause} now requires. Create a new change set."
            )
        } else {
            return Ok(());
        };
        Err(failed(refusal))
    }

    /// Whether the change set that is being executed, if any, has said that the resource may be replaced.
    fn is_announced(&self, resource: &StackResource) -> Result<bool> {
        let stack = self.stack();
        let sets = stack.records::<ChangeSet>(self.region.view())?;
        let executed = sets
            .iter()
            .find(|it| Some(&it.record.arn) == stack.operation.change_set.as_ref());
        Ok(executed.is_none_or(|set| {
            let mut changes = set.record.changes.iter().flatten();
            changes.any(|it| {
                it.id == resource.logical_id && it.replacement() != ReplacementRequirement::False
            })
        }))
    }

    /// Decides whether a resource that leaves the stack is deleted. None if it is retained. `kept` are the resources that stay.
    pub(super) async fn clear_for_deletion(
        &self,
        resource: &StackResource,
        kept: &[StackResource],
    ) -> Result<Option<DeletionApproval>> {
        let stack = self.stack();
        let is_rolled_back = !resource.is_stable
            && matches!(
                stack.status,
                StackStatus::RollbackInProgress
                    | StackStatus::UpdateRollbackCompleteCleanupInProgress
            );
        let is_passed_over = stack.status == StackStatus::DeleteInProgress
            && stack.operation.passed_over.contains(&resource.logical_id);
        // An import that has not succeeded leaves its resources as it found them.
        if is_passed_over
            || (resource.is_imported && !resource.is_stable)
            || resource.status == StackStatus::CreateSkipped
        {
            return Ok(None);
        }
        let successor = kept
            .iter()
            .find(|other| !is_rolled_back && other.logical_id == resource.logical_id);
        let policy = match successor {
            Some(successor) => successor.deployed.on_replace,
            None => self.deletion_policy(resource)?,
        };
        let takes_snapshot = match policy {
            RemovalPolicy::RetainExceptOnCreate if is_rolled_back => false,
            RemovalPolicy::Retain if is_rolled_back && stack.operation.retains_except_on_create => {
                false
            }
            RemovalPolicy::Retain | RemovalPolicy::RetainExceptOnCreate => return Ok(None),
            // A resource without a physical id was never created successfully.
            RemovalPolicy::Snapshot => !resource.physical_id().is_empty(),
            RemovalPolicy::Delete => false,
        };
        let own = ResourceLifecycleDefinition::named(&resource.deployed.kind)
            .filter(|own| own.holds_data);
        if let Some((own, successor)) = own.zip(successor)
            && resource.is_stable
            && self.describe(own, successor).await?.is_none()
        {
            return Err(failed(format!(
                "It stays, because its replacement {} does not exist.",
                successor.identity.name
            )));
        }
        if resource.deployed.kind == "AWS::KMS::Key" {
            self.require_unused(resource, kept).await?;
        }
        Ok(Some(DeletionApproval {
            takes_snapshot,
            _sealed: (),
        }))
    }

    /// Refuses to delete a key that still encrypts a resource of the stack, whatever the template says.
    async fn require_unused(&self, key: &StackResource, kept: &[StackResource]) -> Result<()> {
        for user in kept.iter().filter(|it| !it.applied.is_null()) {
            if let Some(own) =
                ResourceLifecycleDefinition::named(&user.deployed.kind).filter(|own| own.holds_data)
                && let Some((id, found)) = key
                    .identity
                    .id
                    .as_ref()
                    .zip(self.describe(own, user).await?)
                && found.to_string().contains(id)
            {
                return Err(failed(format!(
                    "It stays, because it still encrypts {}.",
                    user.logical_id
                )));
            }
        }
        Ok(())
    }

    /// A resource's `DeletionPolicy`. Earlier versions recorded `Delete` for a replica without one, which may be promoted by now.
    fn deletion_policy(&self, resource: &StackResource) -> Result<RemovalPolicy> {
        let deployed = &resource.deployed;
        let definition = self.region.definition(&resource.definition)?;
        let declared = &definition.record.document["Resources"][&resource.logical_id];
        // An update that failed without a rollback may not have reached the resource with its new policy.
        let latest = self.region.definition(&self.stack().definition)?;
        let latest = &latest.record.document["Resources"][&resource.logical_id]["DeletionPolicy"];
        Ok(match ResourceLifecycleDefinition::named(&deployed.kind) {
            _ if latest == "Retain" => RemovalPolicy::Retain,
            _ if latest == "Snapshot" && deployed.on_delete == RemovalPolicy::Delete => {
                RemovalPolicy::Snapshot
            }
            Some(own) if declared.is_object() && declared["DeletionPolicy"].is_null() => {
                own.default_policy(&deployed.properties)
            }
            _ => deployed.on_delete,
        })
    }
}
