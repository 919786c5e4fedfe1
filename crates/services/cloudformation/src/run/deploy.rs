//! Brings each resource in line with the stack's template, for a creation, an update or a rollback. It deletes nothing that existed
//! before.

use std::collections::{BTreeMap, BTreeSet};

use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use quorate_control::Txn;
use quorate_templates::json_values::{differing, is_same};
use quorate_templates::types::ResourceLifecycleDefinition;
use quorate_templates::{
    DeclaredResource, ResourceAttributeValues, ResourceDeploymentQueue, StackPolicyUpdateAction,
    ValidatedTemplate,
};
use serde_json::{Value, json};

use super::job::StackJob;
use super::provider::ResourceProviderKind;
use crate::model::{NOT_ROLLED_BACK, ResourceRollbackData, StackResource, StackStatus};
use crate::stack_stop_reason::{Result, failed};

/// The resources of a stack that this run has deployed.
#[derive(Default)]
struct DeployedResources {
    attributes: BTreeMap<String, ResourceAttributeValues>,
    /// The attributes as they would be if the forwarded endpoint updated its resources in place.
    intended_attributes: BTreeMap<String, ResourceAttributeValues>,
    record_ids: BTreeMap<String, String>,
    /// The parameter groups that this operation has changed, and the clusters that use them.
    retuned: BTreeSet<String>,
}

/// A resource's evaluated properties.
pub(super) struct EvaluatedProperties {
    pub(super) actual: Value,
    /// The same with the attributes that AWS would have kept. An emulator recreates a resource for any change, and its new name or
    /// id must replace nothing of ours.
    pub(super) intended: Value,
}

/// One resource's part in a deployment.
struct ResourceDeployment<'t> {
    declared: &'t DeclaredResource,
    position: usize,
    properties: Result<EvaluatedProperties>,
    /// The records of the logical id. It has several while it is being replaced.
    records: Vec<StackResource>,
    depends_on: BTreeSet<String>,
    /// Whether this operation has changed a parameter group that the resource uses.
    is_retuned: bool,
}

impl DeployedResources {
    fn assign<'t>(
        &self,
        template: &ValidatedTemplate<'_>,
        (position, declared): (usize, &'t DeclaredResource),
        records: Vec<StackResource>,
    ) -> ResourceDeployment<'t> {
        let evaluate = |attributes| match declared.kind.starts_with("AWS::Serverless::") {
            true => Ok(json!({})),
            false => template.properties(&declared.id, attributes),
        };
        let properties = evaluate(&self.attributes).and_then(|actual| {
            let intended = evaluate(&self.intended_attributes)?;
            Ok(EvaluatedProperties { actual, intended })
        });
        let dependencies = declared.depends_on.iter();
        ResourceDeployment {
            declared,
            position,
            properties: properties.map_err(Into::into),
            records,
            is_retuned: !declared.depends_on.is_disjoint(&self.retuned),
            depends_on: dependencies
                .filter_map(|id| self.record_ids.get(id).cloned())
                .collect(),
        }
    }
}

impl StackJob<'_> {
    pub(super) async fn converge(&mut self) -> Result<()> {
        let definition = self.region.definition(&self.stack().definition)?;
        let template = self.region.template(self.stack(), &definition.record)?;
        if !template.imports.is_subset(&self.stack().imports) {
            self.stored.record.imports.extend(template.imports.clone());
            self.stored.revision = self
                .region
                .catalog
                .commit(Txn::new().hold(&self.stored))
                .await?;
        }
        for (id, resource) in self.region.resources(self.stack())? {
            if !template.resources.iter().any(|declared| declared.id == id) {
                self.check_policy(StackPolicyUpdateAction::Delete, &resource)?;
            }
        }
        let attributes = self.deploy_all(&template).await?;
        let outputs = template.outputs(&attributes)?;
        self.region.check_exports(self.stack(), &outputs)?;
        self.stored.record.outputs = outputs;
        self.stored.record.imports = template.imports;
        Ok(())
    }

    /// Deploys independent resources side by side. After a failure, those that have begun come to their end.
    async fn deploy_all(
        &self,
        template: &ValidatedTemplate<'_>,
    ) -> Result<BTreeMap<String, ResourceAttributeValues>> {
        let mut records = self.region.records_by_logical_id(self.stack())?;
        let mut schedule = ResourceDeploymentQueue::new(&template.resources);
        let mut running = FuturesUnordered::new();
        let mut progress = DeployedResources::default();
        let mut failures = Vec::new();
        loop {
            // A rollback puts back as much as it can.
            while (failures.is_empty() || self.is_rollback())
                && let Some(next) = schedule.start()
            {
                let own = records.remove(&next.1.id).unwrap_or_default();
                let assignment = progress.assign(template, next, own);
                let (declared, is_retuned) = (assignment.declared, assignment.is_retuned);
                let deployment = Box::pin(self.deploy(assignment));
                running.push(async move { (declared, is_retuned, deployment.await) });
            }
            let Some((declared, is_retuned, outcome)) = running.next().await else {
                break;
            };
            schedule.end(declared, outcome.is_ok());
            let id = &declared.id;
            match outcome {
                Ok(resource) => {
                    let own = ResourceLifecycleDefinition::named(&declared.kind);
                    if (own.is_some_and(ResourceLifecycleDefinition::is_parameter_group)
                        && self.stack().has_just_updated(&resource))
                        || (is_retuned
                            && own.is_some_and(|own| own.parameter_group_property().is_some()))
                    {
                        progress.retuned.insert(id.clone());
                    }
                    let mut intended = resource.deployed.attributes.clone();
                    intended.extend(resource.undo.into_iter().flat_map(|it| it.attributes));
                    progress.intended_attributes.insert(id.clone(), intended);
                    progress.record_ids.insert(id.clone(), resource.id);
                    progress
                        .attributes
                        .insert(id.clone(), resource.deployed.attributes);
                }
                Err(error) => failures.push(format!("{id}: {}", error.reason()?)),
            }
        }
        if failures.is_empty() {
            Ok(progress.attributes)
        } else {
            Err(failed(failures.join(" ")))
        }
    }

    async fn deploy(&self, assignment: ResourceDeployment<'_>) -> Result<StackResource> {
        self.check_deadline()?;
        let (declared, properties) = (assignment.declared, assignment.properties?);
        let mut resource = self
            .choose(declared, &properties, assignment.records)
            .await?;
        let is_passed_over = self.stack().operation.passed_over.contains(&declared.id);
        let provider = ResourceProviderKind::of(&declared.kind);
        if matches!(provider, ResourceProviderKind::Other)
            && resource.is_stable
            && resource.undo.is_none()
        {
            let is_name = |it: &str| it.ends_with("Name") && it != "DisplayName";
            let is_renamed =
                differing(&resource.deployed.properties, &properties.intended).any(is_name);
            let attributes = (!is_renamed).then(|| resource.deployed.attributes.clone());
            resource.undo = Some(ResourceRollbackData {
                attributes: attributes.unwrap_or_default(),
                ..ResourceRollbackData::default()
            });
        }
        let properties = properties.actual;
        let is_edited = !is_same(&resource.deployed.properties, &properties);
        let restarts = assignment.is_retuned
            && !is_passed_over
            && self.lacks_parameters(provider, &resource).await?;
        if is_edited || restarts {
            self.check_policy(StackPolicyUpdateAction::Modify, &resource)?;
        }
        resource.definition.clone_from(&self.stack().definition);
        resource.position = assignment.position;
        resource.depends_on = assignment.depends_on;
        resource.deployed.on_delete = declared.on_delete;
        resource.deployed.on_replace = declared.on_replace;
        if is_passed_over {
            self.pass_over(properties, &mut resource).await?;
        } else if is_edited || restarts || !self.is_settled(provider, declared, &resource)? {
            resource.deployed.properties = properties;
            self.apply_and_report(provider, declared, &mut resource, assignment.is_retuned)
                .await?;
        } else {
            self.save(&resource).await?;
        }
        Ok(resource)
    }

    /// Whether a resource with unchanged properties needs no call.
    fn is_settled(
        &self,
        provider: ResourceProviderKind,
        declared: &DeclaredResource,
        resource: &StackResource,
    ) -> Result<bool> {
        let is_known = |name| resource.deployed.attributes.contains_key(name);
        Ok(declared.attributes.iter().all(is_known)
            && match resource.status {
                StackStatus::CreateComplete | StackStatus::UpdateComplete => {
                    self.is_current(provider, resource)?
                }
                StackStatus::CreateSkipped => self.region.skips_other_types || self.is_rollback(),
                _ => false,
            })
    }

    /// Leaves a resource that a rollback skips as it is. As at AWS, it counts as rolled back, so that it blocks no later update.
    async fn pass_over(&self, properties: Value, resource: &mut StackResource) -> Result<()> {
        let provider = ResourceProviderKind::of(&resource.deployed.kind);
        if resource.applied.is_null() || matches!(provider, ResourceProviderKind::Nested) {
            return Ok(self.save(resource).await?);
        }
        resource.deployed.properties = properties;
        resource.sent = None;
        if let ResourceProviderKind::Own(own) = provider {
            resource.wanted = self.settings(own, resource)?;
            resource.applied = resource.wanted.clone();
        }
        let reason = format!("{NOT_ROLLED_BACK}: it was in ResourcesToSkip.");
        Ok(self
            .report(resource, StackStatus::UpdateComplete, Some(reason))
            .await?)
    }

    async fn apply_and_report(
        &self,
        provider: ResourceProviderKind,
        declared: &DeclaredResource,
        resource: &mut StackResource,
        is_retuned: bool,
    ) -> Result<()> {
        use StackStatus::*;
        let is_new = resource.applied.is_null() || resource.status == CreateInProgress;
        let [begun, complete, failure] = if is_new {
            [CreateInProgress, CreateComplete, CreateFailed]
        } else {
            [UpdateInProgress, UpdateComplete, UpdateFailed]
        };
        self.report(resource, begun, None).await?;
        let Err(error) = self.apply(provider, declared, resource, is_retuned).await else {
            let remark = resource.reason.take();
            return Ok(self.report(resource, complete, remark).await?);
        };
        let reason = error.reason()?;
        let (status, remark) = match provider {
            _ if is_new && self.may_skip_creation(provider, resource, &reason) => {
                self.skip(provider, declared, resource).await?;
                (CreateSkipped, reason)
            }
            ResourceProviderKind::Other if self.region.skips_other_types => {
                self.add_placeholders(declared, resource);
                (complete, format!("Skipped the update: {reason}"))
            }
            _ => {
                self.report(resource, failure, Some(reason.clone())).await?;
                return Err(failed(reason));
            }
        };
        Ok(self.report(resource, status, Some(remark)).await?)
    }
}
