//! CloudFormation's read-only API operations.

use std::collections::BTreeSet;

use quorate_base::UnixMillis;
use quorate_templates::json_values::{fields, items, merge, text};
use quorate_templates::{ValidatedTemplate, is_hidden, parse};
use quorate_wire::framework::{ApiHandlerError, OperationResult, TokenPageRequest, require};
use serde_json::{Value, json};

use super::model::Op;
use super::request_resolution::{CloudFormationRequest, has_iam_resources};
use super::resource_import::identifier_summaries;
use crate::model::{OnFailure, Stack, StackDefinition, StackEvent};
use crate::stack_stop_reason::StackError;

const PAGE: u64 = 100;

pub(super) fn definition_view(definition: &StackDefinition) -> Value {
    let parameters = definition.parameters.iter().map(|(name, value)| {
  if is_hidden(&definition.document, name) { json!({ "ParameterKey": name, "ParameterValue": "****" }) } else { json!({ "ParameterKey": name, "ParameterValue": value, "ResolvedValue": definition.resolved.get(name) }) }
 });
    json!({
        "Description": definition.document.get("Description").map(text),
        "Parameters": Vec::from_iter(parameters),
        "Tags": Vec::from_iter(definition.tags.iter().map(|(key, value)| json!({ "Key": key, "Value": value }))),
        "Capabilities": definition.capabilities,
        "NotificationARNs": [],
    })
}

fn summary(stack: &Stack, drift: &Value) -> Value {
    json!({
        "StackId": stack.arn,
        "StackName": stack.name,
        "StackStatus": stack.reported_status(),
        "StackStatusReason": stack.reason,
        "CreationTime": stack.created_at.to_iso8601(),
        "LastUpdatedTime": stack.updated_at.map(UnixMillis::to_iso8601),
        "DeletionTime": stack.deleted_at.map(UnixMillis::to_iso8601),
        "RootId": stack.ancestors.first(),
        "ParentId": stack.ancestors.last(),
        "DriftInformation": drift,
    })
}

/// Renders a stack event. `time` names the response field for its timestamp.
fn event_view(stack: &Stack, event: &StackEvent, time: &str) -> Value {
    json!({
        "StackId": stack.arn,
        "StackName": stack.name,
        "LogicalResourceId": event.logical_id,
        "PhysicalResourceId": event.physical_id,
        "ResourceType": event.kind,
        "ResourceStatus": event.status.reported(event.is_import),
        "ResourceStatusReason": event.reason,
        "ClientRequestToken": event.token,
        time: event.at.to_iso8601(),
    })
}

impl CloudFormationRequest<'_> {
    pub(super) fn page(
        &self,
        name: &str,
        all: impl IntoIterator<Item = (String, Value)>,
    ) -> OperationResult {
        let (items, token) = TokenPageRequest::new(PAGE, &self.input.next_token)?.cut(all);
        Ok(json!({ name: items, "NextToken": token }))
    }

    fn stack_view(&self, stack: &Stack) -> OperationResult {
        let outputs = stack.outputs.iter().map(|it| {
            json!({
                "OutputKey": it.key,
                "OutputValue": it.value,
                "Description": it.description,
                "ExportName": it.export,
            })
        });
        let mut view = json!({
            "Outputs": (!stack.outputs.is_empty()).then(|| Vec::from_iter(outputs)),
            "ChangeSetId": stack.operation.change_set,
            "RoleARN": stack.operation.actor.role,
            "DisableRollback": stack.operation.on_failure == OnFailure::DoNothing,
            "EnableTerminationProtection": stack.is_protected,
        });
        merge(&mut view, &summary(stack, &self.stack_drift(stack)?));
        merge(
            &mut view,
            &definition_view(&self.region.definition(&stack.definition)?.record),
        );
        Ok(view)
    }

    pub(super) fn describe_stacks(&self) -> OperationResult {
        let stacks = match self.input.stack_name.non_empty() {
            Some(_) => vec![self.stack()?],
            None => self
                .region
                .view()
                .select(|stack: &Stack| stack.deleted_at.is_none())?,
        };
        let view = stacks
            .iter()
            .map(|stack| Ok((stack.record.arn.clone(), self.stack_view(&stack.record)?)));
        self.page("Stacks", view.collect::<Result<Vec<_>, ApiHandlerError>>()?)
    }

    pub(super) fn list_stacks(&self) -> OperationResult {
        let statuses = self.input.stack_status_filter.items();
        let stacks = self.region.view().select(|stack: &Stack| {
            statuses.is_empty() || statuses.contains(&stack.reported_status())
        })?;
        let summaries = stacks.iter().map(|it| {
            Ok((
                it.record.arn.clone(),
                summary(&it.record, &self.stack_drift(&it.record)?),
            ))
        });
        self.page(
            "StackSummaries",
            summaries.collect::<Result<Vec<_>, ApiHandlerError>>()?,
        )
    }

    pub(super) fn describe_events(&self) -> OperationResult {
        let stack = self.stack()?.record;
        let newest_first = stack
            .records::<StackEvent>(self.region.view())?
            .into_iter()
            .map(|event| {
                let mut view = event_view(&stack, &event.record, "Timestamp");
                view["EventId"] = json!(event.id);
                ((u64::MAX - event.revision.0).to_string(), view)
            });
        self.page("StackEvents", newest_first)
    }

    pub(super) fn describe_resources(&self, operation: Op) -> OperationResult {
        let stack = self.stack()?.record;
        let requested = &self.input.logical_resource_id;
        let time = if operation == Op::DescribeStackResources {
            "Timestamp"
        } else {
            "LastUpdatedTimestamp"
        };
        let all = self
            .region
            .resources(&stack)?
            .into_iter()
            .filter(|(id, _)| requested.admits(id))
            .map(|(id, resource)| {
                let mut view = event_view(&stack, &resource.event(), time);
                view["DriftInformation"] = self.resource_drift(&stack, &resource)?;
                Ok((id, view))
            });
        let mut all = all
            .collect::<Result<Vec<_>, ApiHandlerError>>()?
            .into_iter();
        match operation {
            Op::ListStackResources => self.page("StackResourceSummaries", all),
            Op::DescribeStackResources => {
                Ok(json!({ "StackResources": Vec::from_iter(all.map(|(_, view)| view)) }))
            }
            _ => {
                let missing = format!(
                    "Resource {:.255} does not exist for stack {}",
                    requested.required_text()?,
                    stack.name
                );
                Ok(
                    json!({ "StackResourceDetail": all.next().ok_or(ApiHandlerError::NotFound(missing))?.1 }),
                )
            }
        }
    }

    pub(super) fn get_template(&self) -> OperationResult {
        let id = match self.input.change_set_name.get() {
            Some(_) => self.change_set()?.1.id,
            None => self.stack()?.record.definition,
        };
        let definition = &self.region.definition(&id)?.record;
        let body = if self.input.template_stage.text() == Some("Processed") {
            text(&definition.document)
        } else {
            definition.body.clone()
        };
        Ok(json!({ "TemplateBody": body, "StagesAvailable": ["Original", "Processed"] }))
    }

    pub(super) async fn summarize(&self) -> OperationResult {
        let document = match self.body().await? {
            Some(body) => parse(&body)
                .and_then(|document| ValidatedTemplate::check_form(&document).map(|()| document))
                .map_err(StackError::from)?,
            None => self
                .region
                .definition(&self.stack()?.record.definition)?
                .record
                .document
                .clone(),
        };
        let parameters = fields(&document["Parameters"]).map(|(name, declared)| {
            json!({
                "ParameterKey": name,
                "ParameterType": text(&declared["Type"]),
                "DefaultValue": declared.get("Default").map(text),
                "Description": declared.get("Description").map(text),
                "NoEcho": is_hidden(&document, name),
            })
        });
        Ok(json!({
            "Description": document.get("Description").map(text),
            "Parameters": Vec::from_iter(parameters),
            "Capabilities": Vec::from_iter(has_iam_resources(&document).then_some("CAPABILITY_IAM")),
            "ResourceTypes": BTreeSet::from_iter(fields(&document["Resources"]).map(|(_, it)| text(&it["Type"]))),
            "ResourceIdentifierSummaries": identifier_summaries(&document),
            "DeclaredTransforms": Vec::from_iter(items(&document["Transform"]).iter().map(text)),
        }))
    }

    pub(super) fn list_exports(&self) -> OperationResult {
        let stacks = self.region.view().table::<Stack>()?;
        let all = stacks.iter().flat_map(|stack| {
            stack.record.exports().map(|(name, value)| {
                (
                    name.clone(),
                    json!({ "ExportingStackId": stack.record.arn, "Name": name, "Value": value }),
                )
            })
        });
        self.page("Exports", all)
    }

    pub(super) fn list_imports(&self) -> OperationResult {
        let name = self.input.export_name.required_text()?;
        let stacks = self
            .region
            .view()
            .select(|stack: &Stack| stack.imports.contains(name))?;
        require(!stacks.is_empty(), || {
            format!("Export '{name:.255}' is not imported by any stack.")
        })?;
        self.page(
            "Imports",
            stacks
                .into_iter()
                .map(|stack| (stack.id, json!(stack.record.name))),
        )
    }
}
