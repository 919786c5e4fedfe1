//! Change sets. Creation is synchronous: a change set is complete when the call returns.

use quorate_base::UnixMillis;
use quorate_control::{StoredRecord, Txn};
use quorate_sdk::new_uuid;
use quorate_templates::json_values::merge;
use quorate_templates::{ChangeAction, RemovalPolicy, ReplacementRequirement, ResourceChange};
use quorate_wire::error::ApiRequestRejection;
use quorate_wire::framework::{ApiHandlerError, OperationResult, require};
use serde_json::{Value, json};

use super::describe::definition_view;
use super::request_resolution::CloudFormationRequest;
use super::stacks::require_updatable;
use crate::model::{ChangeSet, Stack, StackDefinition, StackResource, StackStatus};

/// The most change sets per stack. Beyond it the oldest is deleted, since tools leave an empty one behind at each run.
const CHANGE_SETS_MAX: usize = 50;
/// The status reason of an empty change set. Tools match this exact message.
const EMPTY: &str = "The submitted information didn't contain changes. Submit different information to create a change set.";

impl CloudFormationRequest<'_> {
    fn find_change_set(
        &self,
        stack: &Stack,
    ) -> Result<Option<StoredRecord<ChangeSet>>, ApiHandlerError> {
        let name = self.input.change_set_name.required_text()?;
        Ok(stack
            .records::<ChangeSet>(self.region.view())?
            .into_iter()
            .find(|set| set.record.name == name || set.record.arn == name))
    }

    pub(super) fn change_set(
        &self,
    ) -> Result<(StoredRecord<Stack>, StoredRecord<ChangeSet>), ApiHandlerError> {
        if let Some(stack) = self.find_stack()?
            && let Some(set) = self.find_change_set(&stack.record)?
        {
            return Ok((stack, set));
        }
        let message = format!(
            "ChangeSet [{:.256}] does not exist",
            self.input.change_set_name.required_text()?
        );
        Err(ApiRequestRejection {
            status: http::StatusCode::NOT_FOUND,
            code: "ChangeSetNotFound",
            message,
        }
        .into())
    }

    /// The stack of a new change set, with the transaction that creates or holds it.
    fn stack_for_change_set(&self, name: &str) -> Result<(Stack, Txn), ApiHandlerError> {
        let input = self.input;
        Ok(match (input.change_set_type.text(), self.find_stack()?) {
            (Some("CREATE" | "IMPORT"), None) => {
                let (mut stack, txn) = self.region.new_stack(
                    input.stack_name.required_text()?,
                    self.claimed_region.clone(),
                )?;
                let txn = stack.enter(
                    StackStatus::ReviewInProgress,
                    Some("User Initiated".into()),
                    self.region.view(),
                    txn,
                );
                (stack, txn)
            }
            (Some("CREATE"), Some(stored)) => {
                require(
                    stored.record.status == StackStatus::ReviewInProgress,
                    || {
                        format!(
                            "Stack [{}] already exists and cannot be created again with the changeSet [{name}].",
                            stored.record.name
                        )
                    },
                )?;
                (stored.record.clone(), Txn::new().hold(&stored))
            }
            (Some("IMPORT"), Some(stored))
                if stored.record.status == StackStatus::ReviewInProgress =>
            {
                (stored.record.clone(), Txn::new().hold(&stored))
            }
            _ => {
                if !self.is_import() {
                    input.change_set_type.only("UPDATE")?;
                }
                let stored = self.stack()?;
                require_updatable(&stored.record)?;
                (stored.record.clone(), Txn::new().hold(&stored))
            }
        })
    }

    pub(super) async fn create_change_set(&self) -> OperationResult {
        let input = self.input;
        let name = input.change_set_name.required_text()?;
        require(
            name.len() <= 128 && name.chars().all(|c| c.is_ascii_alphanumeric() || c == '-'),
            || "ChangeSetName has at most 128 letters, digits and hyphens.".into(),
        )?;
        require(
            self.is_import() || input.resources_to_import.items().is_empty(),
            || "ResourcesToImport needs the ChangeSetType IMPORT.".into(),
        )?;
        let (stack, mut txn) = self.stack_for_change_set(name)?;
        match self.find_change_set(&stack)? {
            Some(set)
                if set.record.token.is_some()
                    && set.record.token == input.client_token.cloned() =>
            {
                return Ok(json!({ "Id": set.record.arn, "StackId": stack.arn }));
            }
            Some(set) if is_executed(&stack, &set.record) => txn = txn.remove(&set),
            Some(_) => {
                return Err(ApiHandlerError::Conflict(format!(
                    "ChangeSet {name} already exists"
                )));
            }
            None => {}
        }
        let definition = self.definition(&stack).await?;
        let changes = self.changes(&stack, &definition).await?;
        let imports = self
            .imports(&stack, &definition, changes.as_deref().unwrap_or_default())
            .await?;
        let set = ChangeSet {
            name: name.to_owned(),
            arn: self
                .client
                .arn("cloudformation", format!("changeSet/{name}/{}", new_uuid())),
            description: input.description.cloned(),
            token: input.client_token.cloned(),
            created_at: UnixMillis::now(),
            role: input.role_arn.non_empty().map(str::to_owned),
            on_failure: input.on_stack_failure.parse()?,
            changes,
            imports,
            is_import: self.is_import(),
        };
        let mut others = stack.records::<ChangeSet>(self.region.view())?;
        others.sort_by_key(|other| other.revision);
        txn = others
            .iter()
            .rev()
            .skip(CHANGE_SETS_MAX - 1)
            .fold(txn, |txn, old| without(txn, &stack, old));
        let id = stack.new_record_id();
        self.region
            .catalog
            .commit(txn.put(&id, &set).put(&id, &definition))
            .await?;
        Ok(json!({ "Id": set.arn, "StackId": stack.arn }))
    }

    pub(super) async fn execute_change_set(&self) -> OperationResult {
        let (stored, set) = self.change_set()?;
        let txn = Txn::new().require(&stored).require(&set);
        let mut stack = stored.record;
        match execution_status(&stack, &set.record) {
            "AVAILABLE" => {}
            _ if self.is_repeated(&stack) => return Ok(json!({ "StackId": stack.arn })),
            status => {
                return Err(ApiHandlerError::coded(
                    "InvalidChangeSetStatus",
                    format!(
                        "ChangeSet [{}] cannot be executed in its current execution status of [{status}]",
                        set.record.arn
                    ),
                ));
            }
        }
        let status = if stack.status == StackStatus::ReviewInProgress {
            StackStatus::CreateInProgress
        } else {
            StackStatus::UpdateInProgress
        };
        // Recompute the changes: an imported export may have changed since, and with it which resources are replaced.
        let present = self
            .changes(&stack, &self.region.definition(&set.id)?.record)
            .await?;
        require(present == set.record.changes, || {
            "The change set is obsolete. Create a new one.".into()
        })?;
        let mut operation = self.operation(&stack)?;
        operation.actor.role = set.record.role.or(operation.actor.role);
        operation.on_failure = set.record.on_failure.unwrap_or(operation.on_failure);
        operation.change_set = Some(set.record.arn);
        operation.imports = set.record.imports;
        operation.is_import = set.record.is_import;
        stack.definition = set.id;
        stack.updated_at = Some(UnixMillis::now());
        self.begin(stack, operation, status, txn).await
    }

    pub(super) async fn delete_change_set(&self) -> OperationResult {
        let stored = self.stack()?;
        if let Some(set) = self.find_change_set(&stored.record)? {
            self.region
                .catalog
                .commit(without(Txn::new().require(&stored), &stored.record, &set))
                .await?;
        }
        Ok(json!({ "StackId": stored.record.arn }))
    }

    pub(super) fn describe_change_set(&self) -> OperationResult {
        let (stack, set) = self.change_set()?;
        let resources = self.region.resources(&stack.record)?;
        let mut view = definition_view(&self.region.definition(&set.id)?.record);
        merge(&mut view, &summary(&stack.record, &set.record));
        view["Changes"] = set
            .record
            .changes
            .iter()
            .flatten()
            .map(|change| {
                change_view(
                    change,
                    resources.get(&change.id),
                    set.record.imports.get(&change.id),
                )
            })
            .collect();
        Ok(view)
    }

    pub(super) fn list_change_sets(&self) -> OperationResult {
        let stack = self.stack()?.record;
        let sets = stack
            .records::<ChangeSet>(self.region.view())?
            .into_iter()
            .filter(|set| !is_executed(&stack, &set.record));
        self.page(
            "Summaries",
            sets.map(|set| (set.id, summary(&stack, &set.record))),
        )
    }
}

fn is_executed(stack: &Stack, set: &ChangeSet) -> bool {
    stack.operation.change_set.as_ref() == Some(&set.arn)
}

/// Adds a change set's removal to a transaction. An executed change set's template is kept, because the stack uses it.
fn without(txn: Txn, stack: &Stack, set: &StoredRecord<ChangeSet>) -> Txn {
    if is_executed(stack, &set.record) {
        txn.remove(set)
    } else {
        txn.remove(set).discard::<StackDefinition>(&set.id)
    }
}

fn execution_status(stack: &Stack, set: &ChangeSet) -> &'static str {
    match stack.status {
        _ if set.changes.is_none() => "UNAVAILABLE",
        _ if !is_executed(stack, set) => "AVAILABLE",
        StackStatus::CreateComplete | StackStatus::UpdateComplete => "EXECUTE_COMPLETE",
        status if status.is_running() => "EXECUTE_IN_PROGRESS",
        _ => "EXECUTE_FAILED",
    }
}

fn summary(stack: &Stack, set: &ChangeSet) -> Value {
    json!({
        "StackId": stack.arn,
        "StackName": stack.name,
        "ChangeSetId": set.arn,
        "ChangeSetName": set.name,
        "Description": set.description,
        "CreationTime": set.created_at.to_iso8601(),
        "Status": if set.changes.is_some() { "CREATE_COMPLETE" } else { "FAILED" },
        "StatusReason": set.changes.is_none().then_some(EMPTY),
        "ExecutionStatus": execution_status(stack, set),
    })
}

fn change_view(
    change: &ResourceChange,
    resource: Option<&StackResource>,
    imported: Option<&String>,
) -> Value {
    let fate = match change.policy {
        RemovalPolicy::Delete => "Delete",
        RemovalPolicy::Snapshot => "Snapshot",
        RemovalPolicy::Retain | RemovalPolicy::RetainExceptOnCreate => "Retain",
    };
    let policy = match change.action {
        ChangeAction::Remove => Some(fate.to_owned()),
        _ => (change.replacement() != ReplacementRequirement::False)
            .then(|| format!("ReplaceAnd{fate}")),
    };
    let details = change.properties.iter().map(|(name, replacement)| {
        let (evaluation, recreation) = match replacement {
            ReplacementRequirement::False => ("Static", "Never"),
            ReplacementRequirement::Conditional => ("Dynamic", "Conditionally"),
            ReplacementRequirement::True => ("Static", "Always"),
        };
        json!({
            "Evaluation": evaluation,
            "Target": { "Attribute": "Properties", "Name": name, "RequiresRecreation": recreation },
        })
    });
    json!({ "Type": "Resource", "ResourceChange": {
        "Action": imported.map_or(json!(change.action), |_| json!("Import")),
        "LogicalResourceId": change.id,
        "PhysicalResourceId": imported.map(String::as_str).or(resource.map(StackResource::physical_id)),
        "ResourceType": change.kind,
        "Replacement": (change.action == ChangeAction::Modify).then(|| change.replacement()),
        "PolicyAction": policy,
        "Scope": Vec::from_iter((!change.properties.is_empty()).then_some("Properties")),
        "Details": Vec::from_iter(details),
    } })
}
