//! Resolves the stack, the template with its parameters, and the permissions of a CloudFormation request.

use std::collections::BTreeMap;

use quorate_control::StoredRecord;
use quorate_sdk::RegionApiClient;
use quorate_templates::json_values::{fields, is_true, text};
use quorate_templates::{ResourceChange, changes};
use quorate_wire::call_permissions::{
    CallerAllowRequirement, RequiredPermission, condition_keys, pass_role,
};
use quorate_wire::framework::{ApiHandlerError, require};
use quorate_wire::model::OperationEnum;
use quorate_wire::tags::check_tag_map;
use serde_json::Value;

use super::model::{Input, Op};
use crate::definition::{fetch, prepare};
use crate::model::{ChangeSet, Stack, StackDefinition, StackResource, StackStatus};
use crate::read_resources::read_inherent;
use crate::region_stacks::CloudFormationRegion;
use crate::stack_stop_reason::StackError;

pub(super) struct CloudFormationRequest<'a> {
    pub(super) region: &'a CloudFormationRegion,
    pub(super) input: &'a Input,
    pub(super) client: RegionApiClient,
    /// The region that the request is signed for, if it is another than the one that serves it.
    pub(super) claimed_region: Option<String>,
}

pub(super) fn has_iam_resources(document: &Value) -> bool {
    fields(&document["Resources"])
        .any(|(_, resource)| text(&resource["Type"]).starts_with("AWS::IAM::"))
}

impl CloudFormationRequest<'_> {
    pub(super) fn find_stack(&self) -> Result<Option<StoredRecord<Stack>>, ApiHandlerError> {
        if let Some(name) = self.input.stack_name.non_empty() {
            return Ok(self.region.find(name)?);
        }
        let view = self.region.view();
        let record_id = match (
            self.input.change_set_name.non_empty(),
            self.input.physical_resource_id.non_empty(),
        ) {
            (Some(arn), _) => view
                .find(|set: &ChangeSet| set.arn == arn)?
                .map(|set| set.id),
            (_, Some(id)) => view
                .find(|resource: &StackResource| resource.physical_id() == id)?
                .map(|resource| resource.id),
            _ => None,
        };
        Ok(record_id
            .and_then(|id| Some(view.read(id.split_once('/')?.0)))
            .transpose()?
            .flatten())
    }

    pub(super) fn stack(&self) -> Result<StoredRecord<Stack>, ApiHandlerError> {
        self.find_stack()?.ok_or_else(|| {
            ApiHandlerError::NotFound(format!(
                "Stack with id {:.256} does not exist",
                self.input.stack_name.text().unwrap_or_default()
            ))
        })
    }

    fn tags(&self) -> Option<impl Iterator<Item = (String, String)>> {
        self.input.tags.get().map(|tags| tags.0.iter().cloned())
    }

    /// The permissions that the request needs. The calls that a stack makes are authorized one by one, later.
    pub(super) fn needs(&self, operation: Op) -> Result<Vec<RequiredPermission>, ApiHandlerError> {
        let action = format!("cloudformation:{}", operation.name());
        let requested = || self.tags().into_iter().flatten();
        let mut untags = false;
        let stack = self.find_stack()?;
        let sets_policy = operation == Op::UpdateStack
            && self.changes_policy(stack.as_ref().map(|it| &it.record));
        let own = match (stack, self.input.stack_name.non_empty()) {
            (Some(stack), _) => {
                let definition = self.region.definition(&stack.record.definition)?;
                let tags = &definition.record.tags;
                let is_kept = |key: &String| requested().any(|(other, _)| other == *key);
                untags = self.tags().is_some() && !tags.keys().all(is_kept);
                RequiredPermission::new(action, &stack.record.arn).resource_tags(tags)
            }
            (None, Some(name)) => {
                let arn = self.client.arn("cloudformation", format!("stack/{name}/*"));
                RequiredPermission::new(action, arn).resource_tags(requested())
            }
            (None, None) => RequiredPermission::new(action, "*"),
        };
        let mut needs = vec![
            own.request_tags(requested())
                .key(
                    condition_keys::cloudformation::ChangeSetName,
                    self.input.change_set_name.non_empty(),
                )
                .key(
                    condition_keys::cloudformation::RoleArn,
                    self.input.role_arn.non_empty(),
                )
                .key(
                    condition_keys::cloudformation::TemplateUrl,
                    self.input.template_url.non_empty(),
                )
                .key(
                    condition_keys::cloudformation::ImportResourceTypes,
                    self.imported_types(),
                )
                .key(
                    condition_keys::cloudformation::StackPolicyUrl,
                    self.input.stack_policy_url.non_empty(),
                ),
        ];
        let has_tags = requested().next().is_some();
        let lists = operation == Op::DescribeStacks && self.input.stack_name.non_empty().is_none();
        for (applies, dependent) in [
            (has_tags, "TagResource"),
            (untags, "UntagResource"),
            (lists, "ListStacks"),
            (
                operation == Op::DetectStackDrift,
                "DetectStackResourceDrift",
            ),
        ] {
            if applies {
                let need = needs[0].for_action(format!("cloudformation:{dependent}"));
                needs.push(need.demanding(CallerAllowRequirement::AllowIfStrict));
            }
        }
        needs.extend(
            sets_policy.then(|| needs[0].for_action(String::from("cloudformation:SetStackPolicy"))),
        );
        needs.extend(
            self.input
                .role_arn
                .non_empty()
                .map(|role| pass_role(role, "cloudformation")),
        );
        Ok(needs)
    }

    pub(super) async fn body(&self) -> Result<Option<String>, ApiHandlerError> {
        Ok(match self.input.template_url.non_empty() {
            Some(url) => Some(fetch(&self.client, url).await?),
            None => self.input.template_body.cloned(),
        })
    }

    pub(super) async fn definition(
        &self,
        stack: &Stack,
    ) -> Result<StackDefinition, ApiHandlerError> {
        let previous = &self.region.definition(&stack.definition)?.record;
        require(
            !self
                .input
                .rollback_configuration
                .get()
                .is_some_and(|requested| requested["RollbackTriggers"].is_array()),
            || "Quorate does not offer RollbackTriggers.".into(),
        )?;
        let body = self.body().await?.or(self
            .input
            .use_previous_template
            .is_true()
            .then(|| previous.body.clone()));
        let mut definition = StackDefinition {
            body: body.ok_or(ApiHandlerError::Missing("TemplateBody"))?,
            tags: self
                .tags()
                .map_or_else(|| previous.tags.clone(), Iterator::collect),
            capabilities: self.input.capabilities.items().to_vec(),
            ..StackDefinition::default()
        };
        check_tag_map(&definition.tags).map_err(ApiHandlerError::Invalid)?;
        for parameter in self.input.parameters.items() {
            let name = text(&parameter["ParameterKey"]);
            let value = if is_true(&parameter["UsePreviousValue"]) {
                previous.parameters.get(&name).cloned()
            } else {
                Some(text(&parameter["ParameterValue"]))
            };
            let value = value.ok_or_else(|| {
                ApiHandlerError::Invalid(format!(
                    "The parameter {name:.255} has no previous value."
                ))
            })?;
            definition.parameters.insert(name, value);
        }
        let definition = prepare(self.region, &self.client, stack, definition).await?;
        if has_iam_resources(&definition.document)
            && !definition
                .capabilities
                .iter()
                .any(|name| name.ends_with("_IAM"))
        {
            return Err(ApiHandlerError::coded(
                "InsufficientCapabilitiesException",
                "Requires capabilities : [CAPABILITY_IAM]",
            ));
        }
        Ok(definition)
    }

    /// The resource changes that a new template and parameters would make to a stack. None if the stack already has them.
    pub(super) async fn changes(
        &self,
        stack: &Stack,
        new: &StackDefinition,
    ) -> Result<Option<Vec<ResourceChange>>, StackError> {
        let old = &self.region.definition(&stack.definition)?.record;
        let mut resources = self.region.resources(stack)?;
        let template = self.region.template(stack, new)?;
        for declared in &template.resources {
            let Some(resource) = resources.get_mut(&declared.id) else {
                continue;
            };
            let properties = template.preview(&declared.id, &BTreeMap::new())?;
            resource.deployed.inherent =
                match read_inherent(&self.client, resource, &properties).await {
                    // The caller may leave such calls to the stack's role. The replacement is then announced, to be safe.
                    Err(StackError::Api(_)) => Value::Null,
                    read => read?,
                };
        }
        let deployed = resources
            .iter()
            .map(|(id, resource)| (id.as_str(), &resource.deployed));
        let changes = changes(&template, deployed.collect())?;
        let is_settled = |resource: &StackResource| match resource.status {
            StackStatus::CreateSkipped => self.region.skips_other_types,
            status => matches!(
                status,
                StackStatus::CreateComplete | StackStatus::UpdateComplete
            ),
        };
        let is_same = (&old.document, &old.parameters, &old.resolved, &old.tags)
            == (&new.document, &new.parameters, &new.resolved, &new.tags);
        Ok(
            (!is_same || !changes.is_empty() || !resources.values().all(is_settled))
                .then_some(changes),
        )
    }
}
