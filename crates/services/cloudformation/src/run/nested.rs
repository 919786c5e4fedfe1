//! Nested stacks run within their root's job. Their cleanup waits for the root's, so a later failure still rolls them back.

use quorate_base::UnixMillis;
use quorate_control::Txn;
use quorate_templates::REF;
use quorate_templates::json_values::{fields, items, text};
use serde_json::json;

use super::job::StackJob;
use crate::definition::{fetch, prepare};
use crate::model::{
    OnFailure, ResourceImports, Stack, StackDefinition, StackOperation, StackResource, StackStatus,
};
use crate::stack_stop_reason::{Result, failed};

const DEPTH_MAX: usize = 8;

impl StackJob<'_> {
    fn inherited_operation(&self, resource: &StackResource, child: &Stack) -> StackOperation {
        let own = &self.stack().operation;
        let prefix = format!("{}.", resource.identity.name);
        let passed_over = own
            .passed_over
            .iter()
            .filter(|id| id.contains('.'))
            .map(|id| id.strip_prefix(&prefix).unwrap_or(id).to_owned());
        StackOperation {
            on_failure: OnFailure::DoNothing,
            change_set: None,
            policy: child.policy.clone(),
            imports: ResourceImports::new(),
            is_import: false,
            passed_over: passed_over.collect(),
            ..own.clone()
        }
    }

    fn child(&self, resource: &StackResource) -> Result<Option<StackJob<'_>>> {
        let stored = self
            .region
            .find(&resource.identity.name)?
            .filter(|child| child.record.ancestors.last() == Some(&self.stack().arn));
        Ok(stored.map(|mut stored| {
            stored.record.operation = self.inherited_operation(resource, &stored.record);
            StackJob::new(self.region, stored)
        }))
    }

    pub(super) async fn apply_nested(&self, resource: &mut StackResource) -> Result<()> {
        let is_rollback = self.is_rollback();
        if !is_rollback {
            self.begin_nested(resource).await?;
        }
        let mut child = self
            .child(resource)?
            .ok_or_else(|| failed("The nested stack does not exist."))?;
        resource.applied = json!({});
        resource
            .deployed
            .attributes
            .insert(REF.into(), json!(child.stack().arn));
        if is_rollback
            && matches!(
                child.stack().status,
                StackStatus::UpdateInProgress
                    | StackStatus::UpdateCompleteCleanupInProgress
                    | StackStatus::UpdateFailed
                    | StackStatus::UpdateRollbackFailed
            )
        {
            child
                .enter(
                    StackStatus::UpdateRollbackInProgress,
                    Some("Initiated by parent stack".into()),
                    Txn::new(),
                )
                .await?;
        }
        child.run_until(StackStatus::is_cleanup).await?;
        require_success(child.stack())?;
        resource.deployed.attributes.retain(|name, _| name == REF);
        resource.deployed.attributes.extend(
            child
                .stack()
                .outputs
                .iter()
                .map(|output| (format!("Outputs.{}", output.key), json!(output.value))),
        );
        Ok(())
    }

    async fn begin_nested(&self, resource: &StackResource) -> Result<()> {
        if self.stack().ancestors.len() >= DEPTH_MAX {
            return Err(failed(format!(
                "Stacks are nested deeper than {DEPTH_MAX} levels."
            )));
        }
        let (mut child, txn, status) = match self.region.find(&resource.identity.name)? {
            Some(begun) if begun.record.operation.id == self.stack().operation.id => return Ok(()),
            Some(stored) if stored.record.ancestors.last() != Some(&self.stack().arn) => {
                return Err(failed("Another stack has its name."));
            }
            Some(stored) => (
                Stack {
                    updated_at: Some(UnixMillis::now()),
                    ..stored.record.clone()
                },
                Txn::new().require(&stored),
                StackStatus::UpdateInProgress,
            ),
            None => {
                let (stack, txn) = self
                    .region
                    .new_stack(&resource.identity.name, self.stack().claimed_region.clone())?;
                (stack, txn, StackStatus::CreateInProgress)
            }
        };
        let properties = &resource.deployed.properties;
        let mut tags = self
            .region
            .definition(&self.stack().definition)?
            .record
            .tags
            .clone();
        tags.extend(
            items(&properties["Tags"])
                .iter()
                .map(|tag| (text(&tag["Key"]), text(&tag["Value"]))),
        );
        let parameters = fields(&properties["Parameters"])
            .map(|(name, value)| {
                (
                    name.clone(),
                    Vec::from_iter(items(value).iter().map(text)).join(","),
                )
            })
            .collect();
        let body = fetch(&self.client, &text(&properties["TemplateURL"])).await?;
        let definition = prepare(
            self.region,
            &self.client,
            &child,
            StackDefinition {
                body,
                parameters,
                tags,
                ..StackDefinition::default()
            },
        )
        .await?;
        child.ancestors = self
            .stack()
            .ancestors
            .iter()
            .chain([&self.stack().arn])
            .cloned()
            .collect();
        child.operation = self.inherited_operation(resource, &child);
        child.definition = child.new_record_id();
        let txn = txn.put(&child.definition, &definition);
        Ok(self
            .commit(child.enter(status, None, self.region.view(), txn))
            .await?)
    }

    pub(super) async fn finish_nested(&self, resource: &StackResource) -> Result<()> {
        if let Some(mut child) = self.child(resource)? {
            child.run_until(|_| false).await?;
        }
        Ok(())
    }

    pub(super) async fn delete_nested(&self, resource: &StackResource) -> Result<()> {
        let Some(mut child) = self.child(resource)? else {
            return Ok(());
        };
        child
            .enter(StackStatus::DeleteInProgress, None, Txn::new())
            .await?;
        child.run_until(|_| false).await?;
        require_success(child.stack())
    }

    /// Detaches a retained nested stack, which becomes a root stack.
    pub(super) async fn release_nested(&self, resource: &StackResource) -> Result<()> {
        let Some(mut child) = self.child(resource)? else {
            return Ok(());
        };
        child.stored.record.ancestors.clear();
        Ok(self.commit(Txn::new().hold(&child.stored)).await?)
    }
}

fn require_success(child: &Stack) -> Result<()> {
    if child.status.to_string().ends_with("FAILED") {
        return Err(failed(format!(
            "Embedded stack {} is {}: {}",
            child.name,
            child.status,
            child.reason.as_deref().unwrap_or_default()
        )));
    }
    Ok(())
}
