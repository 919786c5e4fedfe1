//! The records of stacks. A stack's id is a UUID, and the ids of its other records begin with that and a slash.

use std::collections::{BTreeMap, BTreeSet};

use quorate_base::UnixMillis;
use quorate_control::{CatalogError, Record, StoredRecord, Txn, View};
use quorate_sdk::DelegatedIdentity;
use quorate_templates::types::{
    ResourceApiCallStep, ResourceApiIdentifiers, RollbackSettingValues,
};
use quorate_templates::{
    DeployedResource, REF, ResourceAttributeValues, ResourceChange, StackOutput,
};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

pub(crate) const STACK_TYPE: &str = "AWS::CloudFormation::Stack";

/// The beginning of the reason of a resource that a rollback could not wholly put back.
pub(crate) const NOT_ROLLED_BACK: &str = "Not rolled back";

/// The identifiers of existing resources that a stack takes over, by their logical ids.
pub(crate) type ResourceImports = BTreeMap<String, String>;

/// The status of a stack or a resource. `CreateSkipped` is not AWS's.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
pub(crate) enum StackStatus {
    #[default]
    ReviewInProgress,
    CreateInProgress,
    CreateComplete,
    CreateFailed,
    CreateSkipped,
    RollbackInProgress,
    RollbackComplete,
    RollbackFailed,
    UpdateInProgress,
    UpdateCompleteCleanupInProgress,
    UpdateComplete,
    UpdateFailed,
    UpdateRollbackInProgress,
    UpdateRollbackCompleteCleanupInProgress,
    UpdateRollbackComplete,
    UpdateRollbackFailed,
    DeleteInProgress,
    DeleteComplete,
    DeleteFailed,
    DeleteSkipped,
}

impl StackStatus {
    /// The status that the API shows. An import is stored as a creation or an update, so that earlier versions can read it.
    pub(crate) fn reported(self, is_import: bool) -> String {
        use StackStatus::*;
        String::from(match self {
            _ if !is_import => return self.to_string(),
            CreateInProgress | UpdateInProgress | UpdateCompleteCleanupInProgress => {
                "IMPORT_IN_PROGRESS"
            }
            CreateComplete | UpdateComplete => "IMPORT_COMPLETE",
            UpdateRollbackInProgress | UpdateRollbackCompleteCleanupInProgress => {
                "IMPORT_ROLLBACK_IN_PROGRESS"
            }
            UpdateRollbackComplete => "IMPORT_ROLLBACK_COMPLETE",
            UpdateRollbackFailed => "IMPORT_ROLLBACK_FAILED",
            _ => return self.to_string(),
        })
    }

    pub(crate) fn is_cleanup(self) -> bool {
        matches!(
            self,
            StackStatus::UpdateCompleteCleanupInProgress
                | StackStatus::UpdateRollbackCompleteCleanupInProgress
        )
    }

    pub(crate) fn is_running(self) -> bool {
        self.is_cleanup()
            || matches!(
                self,
                StackStatus::CreateInProgress
                    | StackStatus::RollbackInProgress
                    | StackStatus::UpdateInProgress
                    | StackStatus::UpdateRollbackInProgress
                    | StackStatus::DeleteInProgress
            )
    }
}

impl std::fmt::Display for StackStatus {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(json!(self).as_str().unwrap_or_default())
    }
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
pub(crate) enum OnFailure {
    #[default]
    Rollback,
    DoNothing,
    Delete,
}

/// A stack's last creation, update or deletion.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct StackOperation {
    pub(crate) id: String,
    pub(crate) actor: DelegatedIdentity,
    pub(crate) token: Option<String>,
    pub(crate) change_set: Option<String>,
    pub(crate) on_failure: OnFailure,
    pub(crate) deadline: Option<UnixMillis>,
    /// The logical ids of the stack's resources that a deletion retains, or that a rollback skips.
    pub(crate) passed_over: BTreeSet<String>,
    /// Whether a deletion leaves behind what it cannot delete.
    pub(crate) is_forced: bool,
    pub(crate) retains_except_on_create: bool,
    /// Whether the user has disabled the rollback. A nested stack leaves that to its root, whatever its `on_failure`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_rollback_disabled: bool,
    /// The stack policy that binds this update.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) policy: Option<String>,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) imports: ResourceImports,
    /// Whether a change set of the type `IMPORT` began the operation.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_import: bool,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct Stack {
    pub(crate) name: String,
    pub(crate) arn: String,
    /// The ARNs of the stacks that this stack is nested in, the root first.
    pub(crate) ancestors: Vec<String>,
    pub(crate) status: StackStatus,
    pub(crate) reason: Option<String>,
    pub(crate) created_at: UnixMillis,
    pub(crate) updated_at: Option<UnixMillis>,
    pub(crate) deleted_at: Option<UnixMillis>,
    pub(crate) is_protected: bool,
    pub(crate) operation: StackOperation,
    /// The id of the template and parameters (definition) that the stack has, or is being updated to.
    pub(crate) definition: String,
    /// The id of the template and parameters (definition) that a rollback returns to.
    pub(crate) stable_definition: Option<String>,
    pub(crate) outputs: Vec<StackOutput>,
    pub(crate) imports: BTreeSet<String>,
    /// In test mode, the region that the stack's creator has named, if this one stands in for it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) claimed_region: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) policy: Option<String>,
}

impl Stack {
    pub(crate) fn id(&self) -> &str {
        self.arn.rsplit('/').next().unwrap_or_default()
    }

    pub(crate) fn reported_status(&self) -> String {
        self.status.reported(self.operation.is_import)
    }

    /// Whether the present update, or its rollback, has changed a resource.
    pub(crate) fn has_just_updated(&self, resource: &StackResource) -> bool {
        resource.status == StackStatus::UpdateComplete
            && self.updated_at.is_some_and(|at| resource.changed_at >= at)
    }

    pub(crate) fn exports(&self) -> impl Iterator<Item = (&String, &String)> {
        self.outputs
            .iter()
            .filter_map(|output| Some((output.export.as_ref()?, &output.value)))
    }

    pub(crate) fn new_record_id(&self) -> String {
        format!("{}/{}", self.id(), quorate_sdk::new_uuid())
    }

    /// The stack's catalog records of type `R`.
    pub(crate) fn records<R: Record>(
        &self,
        view: &View,
    ) -> Result<Vec<StoredRecord<R>>, CatalogError> {
        Ok(view.table::<R>()?.with_prefix(self.id()).cloned().collect())
    }

    /// Sets the stack's status, and adds the stack's record and a stack event to `txn`. The caller must add the condition that
    /// guards against concurrent changes.
    pub(crate) fn enter(
        &mut self,
        status: StackStatus,
        reason: Option<String>,
        view: &View,
        txn: Txn,
    ) -> Txn {
        self.status = status;
        self.reason.clone_from(&reason);
        if status == StackStatus::UpdateRollbackInProgress
            && let Some(stable) = &self.stable_definition
        {
            self.definition.clone_from(stable);
        }
        let event = StackEvent {
            logical_id: self.name.clone(),
            physical_id: self.arn.clone(),
            kind: STACK_TYPE.into(),
            status,
            reason,
            at: UnixMillis::now(),
            token: None,
            is_import: self.operation.is_import,
        };
        self.with_event(event, view, txn.put(self.id(), self))
    }

    /// Adds an event to a transaction. One resource's transactions follow each other, so the catalog view's revision orders its events.
    pub(crate) fn with_event(&self, event: StackEvent, view: &View, txn: Txn) -> Txn {
        txn.put(
            &format!(
                "{}/{:020}{}",
                self.id(),
                view.revision().0,
                event.logical_id
            ),
            &StackEvent {
                token: self.operation.token.clone(),
                ..event
            },
        )
    }
}

/// Claims the name of a stack that is not deleted. Id in the catalog: that name.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct StackNameClaim {
    pub(crate) stack: String,
}

/// A template with its parameters. It never changes.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct StackDefinition {
    pub(crate) body: String,
    /// The template after transforms.
    pub(crate) document: Value,
    pub(crate) parameters: BTreeMap<String, String>,
    /// The resolved values of the parameters that refer to SSM.
    pub(crate) resolved: BTreeMap<String, String>,
    pub(crate) tags: BTreeMap<String, String>,
    pub(crate) capabilities: Vec<String>,
}

/// One physical resource. During a replacement, a logical id has two.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct StackResource {
    pub(crate) id: String,
    pub(crate) logical_id: String,
    pub(crate) deployed: DeployedResource,
    pub(crate) identity: ResourceApiIdentifiers,
    pub(crate) status: StackStatus,
    pub(crate) reason: Option<String>,
    pub(crate) changed_at: UnixMillis,
    /// The id of the last version of the stack's template (definition) that included this resource. Cleanup removes resources whose
    /// id is outdated.
    pub(crate) definition: String,
    /// Whether the resource was part of the stack before the present operation.
    pub(crate) is_stable: bool,
    /// The record ids of the resources that this one depends on. It must be deleted before them.
    pub(crate) depends_on: BTreeSet<String>,
    /// This resource's index in the creation order of its template's resources.
    #[serde(default)]
    pub(crate) position: usize,
    /// The properties last applied. Null until the stack has created the resource.
    pub(crate) applied: Value,
    pub(crate) wanted: Value,
    /// The API call that was sent for this resource, and whose outcome is not yet known.
    pub(crate) sent: Option<ResourceApiCallStep>,
    #[serde(default)]
    pub(crate) references: DynamicReferenceValues,
    /// The resource's state before the stack's unfinished update.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) undo: Option<ResourceRollbackData>,
    /// The settings that a rollback could not put back, with the values that they have kept.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) kept: RollbackSettingValues,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_imported: bool,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) has_system_tags: bool,
}

/// The values of a resource's dynamic references when it was last deployed.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct DynamicReferenceValues {
    /// The resolved properties, except those with passwords.
    pub(crate) values: BTreeMap<String, Value>,
    /// Salted digests of the settings with passwords.
    pub(crate) digests: BTreeMap<String, String>,
}

/// The state that a resource's rollback needs beyond the former template.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct ResourceRollbackData {
    /// The live values of the settings that the update has changed.
    pub(crate) settings: RollbackSettingValues,
    pub(crate) references: DynamicReferenceValues,
    /// A forwarded resource's attributes before an update that has not renamed it.
    pub(crate) attributes: ResourceAttributeValues,
}

impl StackResource {
    pub(crate) fn physical_id(&self) -> &str {
        self.deployed
            .attributes
            .get(REF)
            .and_then(Value::as_str)
            .unwrap_or_default()
    }

    /// Twelve random hexadecimal digits, for generated names.
    pub(crate) fn suffix(&self) -> &str {
        self.id.rsplit('-').next().unwrap_or_default()
    }

    pub(crate) fn event(&self) -> StackEvent {
        StackEvent {
            logical_id: self.logical_id.clone(),
            physical_id: self.physical_id().to_owned(),
            kind: self.deployed.kind.clone(),
            status: self.status,
            reason: self.reason.clone(),
            at: self.changed_at,
            token: None,
            is_import: self.is_imported
                && matches!(
                    self.status,
                    StackStatus::CreateInProgress | StackStatus::CreateComplete
                ),
        }
    }
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct StackEvent {
    pub(crate) logical_id: String,
    pub(crate) physical_id: String,
    pub(crate) kind: String,
    pub(crate) status: StackStatus,
    pub(crate) reason: Option<String>,
    pub(crate) at: UnixMillis,
    pub(crate) token: Option<String>,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_import: bool,
}

/// A change set. It shares its id with the record of its template and parameters. Any operation on its stack removes it, except its
/// own execution.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct ChangeSet {
    pub(crate) name: String,
    pub(crate) arn: String,
    pub(crate) description: Option<String>,
    pub(crate) token: Option<String>,
    pub(crate) created_at: UnixMillis,
    pub(crate) role: Option<String>,
    pub(crate) on_failure: Option<OnFailure>,
    /// The planned changes; none if nothing would change.
    pub(crate) changes: Option<Vec<ResourceChange>>,
    /// Those of the added resources that exist already.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) imports: ResourceImports,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_import: bool,
}

macro_rules! records {
    ($($record:ty = $table:literal),*) => {
        $(impl Record for $record {
            const TABLE: &'static str = concat!("cloudformation/", $table);
            const VERSION: u32 = 1;
        })*
    };
}

records!(
    Stack = "stack",
    StackNameClaim = "name",
    StackDefinition = "definition",
    StackResource = "resource",
    StackEvent = "event",
    ChangeSet = "change-set"
);
