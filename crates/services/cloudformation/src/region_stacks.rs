//! One region's CloudFormation stacks, and the constraints among them, such as unique names and exports.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;

use quorate_base::UnixMillis;
use quorate_control::{Catalog, CatalogError, StoredRecord, Txn, View};
use quorate_sdk::{RegionApiClient, new_uuid};
use quorate_templates::types::{ResourceApiIdentifiers, ResourceLifecycleDefinition};
use quorate_templates::{ExpressionInputs, StackOutput, ValidatedTemplate};

use crate::model::{Stack, StackDefinition, StackNameClaim, StackResource, StackStatus};
use crate::stack_stop_reason::{Result, failed};

const STACKS_MAX: usize = 2_000;

/// The service's handle on one region.
pub struct CloudFormationRegion {
    /// The region's catalog.
    pub catalog: Catalog,
    /// The client with which CloudFormation calls the region's AWS APIs.
    pub client: RegionApiClient,
    /// Whether stacks skip other services' resources that cannot be created: the setting `skip_other_types`.
    pub skips_other_types: bool,
    /// The Python interpreters that may have AWS's SAM translator installed, the best first.
    pub pythons: Vec<PathBuf>,
}

impl CloudFormationRegion {
    pub(crate) fn view(&self) -> &View {
        self.catalog.view()
    }

    /// Finds a stack by name or ARN. Only its ARN finds a deleted stack.
    pub(crate) fn find(&self, name: &str) -> Result<Option<StoredRecord<Stack>>, CatalogError> {
        if let Some((_, id)) = name.rsplit_once('/') {
            return Ok(self
                .view()
                .read::<Stack>(id)?
                .filter(|stack| stack.record.arn == name));
        }
        self.view()
            .read::<StackNameClaim>(name)?
            .map_or(Ok(None), |claim| self.view().read(&claim.record.stack))
    }

    /// A stack, and the transaction that claims its name.
    pub(crate) fn new_stack(
        &self,
        name: &str,
        claimed_region: Option<String>,
    ) -> Result<(Stack, Txn)> {
        if name.len() > 128
            || !name.starts_with(|c: char| c.is_ascii_alphabetic())
            || !name.chars().all(|c| c.is_ascii_alphanumeric() || c == '-')
        {
            return Err(failed(
                "StackName must match [a-zA-Z][-a-zA-Z0-9]*, with at most 128 characters.",
            ));
        }
        if self.view().table::<StackNameClaim>()?.iter().len() >= STACKS_MAX {
            return Err(failed(format!("A region has at most {STACKS_MAX} stacks.")));
        }
        let id = new_uuid();
        let stack = Stack {
            name: name.to_owned(),
            arn: self
                .client
                .arn("cloudformation", format!("stack/{name}/{id}")),
            created_at: UnixMillis::now(),
            claimed_region,
            ..Stack::default()
        };
        Ok((
            stack,
            Txn::new().insert(name, &StackNameClaim { stack: id }),
        ))
    }

    /// A stack's template and parameters, by id. They are empty for a stack that is under review or deleted.
    pub(crate) fn definition(
        &self,
        id: &str,
    ) -> Result<Arc<StoredRecord<StackDefinition>>, CatalogError> {
        let empty = || {
            Arc::new(StoredRecord {
                id: id.to_owned(),
                revision: Default::default(),
                record: StackDefinition::default(),
            })
        };
        Ok(self.view().table()?.shared(id).unwrap_or_else(empty))
    }

    /// A stack's resources by logical id. A resource that is being replaced has two records: during a rollback this returns the old
    /// one.
    pub(crate) fn resources(
        &self,
        stack: &Stack,
    ) -> Result<BTreeMap<String, StackResource>, CatalogError> {
        let all = self.records_by_logical_id(stack)?.into_iter();
        Ok(all
            .filter_map(|(id, mut records)| Some((id, records.pop()?)))
            .collect())
    }

    /// All records of a stack's resources. The last of each logical id is the one that the stack has now.
    pub(crate) fn records_by_logical_id(
        &self,
        stack: &Stack,
    ) -> Result<BTreeMap<String, Vec<StackResource>>, CatalogError> {
        let mut all = stack.records::<StackResource>(self.view())?;
        all.sort_by_key(|it| {
            (
                it.record.definition == stack.definition,
                it.record.is_stable == (stack.status == StackStatus::UpdateRollbackInProgress),
                it.revision,
            )
        });
        let mut grouped: BTreeMap<String, Vec<StackResource>> = BTreeMap::new();
        for stored in all {
            grouped
                .entry(stored.record.logical_id.clone())
                .or_default()
                .push(stored.record);
        }
        Ok(grouped)
    }

    /// Refuses to import a resource that a stack has under a record other than `own_record`.
    pub(crate) fn require_unowned(
        &self,
        own: &ResourceLifecycleDefinition,
        identity: &ResourceApiIdentifiers,
        own_record: &str,
    ) -> Result<()> {
        let owner = self.view().find(|other: &StackResource| {
            let names = [other.identity.name.as_str(), other.physical_id()];
            other.id != own_record
                && (!other.applied.is_null() || other.sent.is_some())
                && ResourceLifecycleDefinition::named(&other.deployed.kind)
                    .is_some_and(|it| (&it.api, &it.at) == (&own.api, &own.at))
                && (names.contains(&identity.name.as_str())
                    || other.identity.arn.as_ref() == Some(&identity.name))
        })?;
        let Some(owner) = owner else { return Ok(()) };
        let stack = self
            .view()
            .read::<Stack>(owner.id.split('/').next().unwrap_or_default())?;
        let arn = stack.map(|it| it.record.arn).unwrap_or_default();
        Err(failed(format!(
            "{} already exists in stack {arn}",
            identity.name
        )))
    }

    pub(crate) fn environment(
        &self,
        stack: &Stack,
        definition: &StackDefinition,
    ) -> Result<ExpressionInputs, CatalogError> {
        let mut parameters = definition.parameters.clone();
        parameters.extend(definition.resolved.clone());
        let pseudo = [
            ("AWS::AccountId", self.client.account.as_str()),
            (
                "AWS::Region",
                stack
                    .claimed_region
                    .as_deref()
                    .unwrap_or(self.client.region.as_str()),
            ),
            ("AWS::StackId", &stack.arn),
            ("AWS::StackName", &stack.name),
        ];
        parameters.extend(pseudo.map(|(name, value)| (name.to_owned(), value.to_owned())));
        let stacks = self.view().table::<Stack>()?;
        let others = stacks.iter().filter(|other| {
            other.record.arn != stack.arn && other.record.status != StackStatus::DeleteInProgress
        });
        Ok(ExpressionInputs {
            serving_region: stack
                .claimed_region
                .as_ref()
                .map(|_| self.client.region.to_string()),
            parameters,
            exports: others
                .flat_map(|other| other.record.exports())
                .map(|(name, value)| (name.clone(), value.clone()))
                .collect(),
        })
    }

    pub(crate) fn template<'d>(
        &self,
        stack: &Stack,
        definition: &'d StackDefinition,
    ) -> Result<ValidatedTemplate<'d>> {
        Ok(ValidatedTemplate::new(
            &definition.document,
            self.environment(stack, definition)?,
        )?)
    }

    /// Checks that a stack may have these outputs in place of its present ones.
    pub(crate) fn check_exports(&self, stack: &Stack, outputs: &[StackOutput]) -> Result<()> {
        let exported = |name: &String| {
            outputs
                .iter()
                .find(|output| output.export.as_ref() == Some(name))
                .map(|output| &output.value)
        };
        for other in self
            .view()
            .table::<Stack>()?
            .iter()
            .map(|other| &other.record)
            .filter(|other| other.arn != stack.arn)
        {
            if let Some((name, _)) = other.exports().find(|(name, _)| exported(name).is_some()) {
                return Err(failed(format!(
                    "Export with name {name} is already exported by stack {}.",
                    other.name
                )));
            }
            if let Some((name, _)) = stack.exports().find(|(name, value)| {
                other.imports.contains(*name) && exported(name) != Some(value)
            }) {
                return Err(failed(format!(
                    "Export {name} cannot be updated or deleted as it is in use by {}.",
                    other.name
                )));
            }
        }
        Ok(())
    }
}
