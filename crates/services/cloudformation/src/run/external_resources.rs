//! Stack resources of services that Quorate lacks. Each becomes a one-resource stack at the external CloudFormation endpoint, whose
//! outputs are its attributes.

use std::time::{Duration, Instant};

use quorate_sdk::{CallRouting, RegionApiClient};
use quorate_templates::json_values::is_same;
use quorate_templates::{DeclaredResource, REF};
use quorate_wire::in_process_client::{at, text};
use serde_json::{Value, json};

use super::job::StackJob;
use crate::dynamic_references::resolve;
use crate::model::StackResource;
use crate::stack_stop_reason::{Result, StackError, failed};

const READY_WITHIN: Duration = Duration::from_secs(900);
/// The resource's logical id in its one-resource stack at the external endpoint. Generated names contain it, so it is short.
const ID: &str = "R";

impl StackJob<'_> {
    /// A client for the forwarded endpoint. It does not use the stack's role, which seldom has CloudFormation permissions.
    fn forwarded_client(&self) -> RegionApiClient {
        let mut client = self.client.routed(CallRouting::Forwarded);
        client.actor.role = None;
        client
    }

    async fn ask(&self, operation: &str, resource: &StackResource) -> Result<Option<Value>> {
        self.read(
            &self.forwarded_client(),
            "cloudformation",
            operation,
            &json!({ "StackName": resource.identity.name }),
        )
        .await
    }

    /// Waits until the resource's one-resource stack at the external CloudFormation endpoint has no operation in progress, and
    /// describes it. None if that stack is deleted.
    async fn settled(&self, resource: &StackResource) -> Result<Option<Value>> {
        let since = Instant::now();
        while let Some(answer) = self.ask("DescribeStacks", resource).await?
            && let Some(stack) = at(&answer, "Stacks.member").pop()
        {
            match text(stack, "StackStatus").as_str() {
                "DELETE_COMPLETE" => break,
                status if status.ends_with("IN_PROGRESS") => {
                    self.pause(since, READY_WITHIN).await?
                }
                _ => return Ok(Some(stack.clone())),
            }
        }
        Ok(None)
    }

    pub(super) async fn apply_forwarded(
        &self,
        declared: &DeclaredResource,
        resource: &mut StackResource,
    ) -> Result<()> {
        let stack = match self.deploy_forwarded(declared, resource).await {
            // The endpoint has refused the update as well, so there is nothing to put back.
            Err(StackError::Template(_))
                if self.is_rollback()
                    && is_same(&resource.applied, &resource.deployed.properties) =>
            {
                return Ok(());
            }
            outcome => outcome?,
        };
        resource.applied = resource.deployed.properties.clone();
        let missing = read_attributes(&stack, declared, resource);
        if !missing.is_empty() {
            let reason = format!(
                "The forwarded endpoint has no attribute {} for {}.",
                missing.join(", "),
                declared.kind
            );
            if !self.region.skips_other_types {
                return Err(failed(reason));
            }
            resource.reason = Some(format!("Skipped in part: {reason}"));
            self.add_placeholders(declared, resource);
        }
        Ok(())
    }

    /// Creates or updates the resource's stack at the forwarded endpoint, and describes it.
    async fn deploy_forwarded(
        &self,
        declared: &DeclaredResource,
        resource: &mut StackResource,
    ) -> Result<Value> {
        let kind = &declared.kind;
        // Refuse custom resources: an emulator that cannot run their Lambda function would wait for its answer forever.
        if self.region.skips_other_types
            && resource.applied.is_null()
            && resource.deployed.properties.get("ServiceToken").is_some()
        {
            return Err(failed(
                "Custom resources are not run with `skip_other_types`.",
            ));
        }
        let input = json!({
            "StackName": resource.identity.name,
            "TemplateBody": resolve(&self.client, &template(declared, resource)).await?.to_string(),
            "Capabilities": ["CAPABILITY_NAMED_IAM"],
        });
        let exists = resource.identity.id.is_some() && self.settled(resource).await?.is_some();
        resource.identity.id = Some(resource.identity.name.clone());
        self.save(resource).await?;
        let answer = self
            .forwarded_client()
            .call(
                "cloudformation",
                if exists { "UpdateStack" } else { "CreateStack" },
                &input,
            )
            .await;
        let is_unchanged = exists
            && answer.as_ref().is_err_and(|error| {
                ["No updates", "already exists"]
                    .iter()
                    .any(|words| error.message.contains(words))
            });
        if let Err(error) = answer
            && !is_unchanged
        {
            return Err(failed(format!(
                "The forwarded endpoint failed on {kind}: {error}"
            )));
        }
        let stack = self.settled(resource).await?.unwrap_or_default();
        let status = text(&stack, "StackStatus");
        let is_complete = ["CREATE_COMPLETE", "UPDATE_COMPLETE"].contains(&status.as_str())
            || (is_unchanged && status == "UPDATE_ROLLBACK_COMPLETE");
        if !is_complete {
            return Err(failed(format!(
                "The forwarded endpoint failed on {kind}: its stack {} is {status}. {}",
                resource.identity.name,
                text(&stack, "StackStatusReason")
            )));
        }
        // Check that the resource was really created: emulators skip a resource type that they lack, and report success.
        let listed = self
            .ask("DescribeStackResources", resource)
            .await?
            .unwrap_or_default();
        if text(&listed, "StackResources.LogicalResourceId") != ID
            || text(&listed, "StackResources.PhysicalResourceId") == "unknown"
        {
            return Err(failed(format!(
                "The forwarded endpoint does not offer the type {kind}. The setting `skip_other_types` leaves it out."
            )));
        }
        Ok(stack)
    }

    pub(super) async fn delete_forwarded(&self, resource: &StackResource) -> Result<()> {
        self.ask("DeleteStack", resource).await?;
        match self.settled(resource).await? {
            Some(stack) => Err(failed(format!(
                "The forwarded endpoint did not delete it. {}",
                text(&stack, "StackStatusReason")
            ))),
            None => Ok(()),
        }
    }
}

fn template(declared: &DeclaredResource, resource: &StackResource) -> Value {
    let mut properties = resource.deployed.properties.clone();
    // Give the function a fixed name: moto would otherwise rename it at each update.
    if declared.kind == "AWS::Lambda::Function" && properties["FunctionName"].is_null() {
        properties["FunctionName"] = json!(resource.identity.name);
    }
    let outputs = declared
        .attributes
        .iter()
        .enumerate()
        .map(|(number, name)| {
            // moto lacks a state machine's `Arn` attribute, so use `Ref`, which has the same value.
            let is_ref = name == REF
                || (name == "Arn" && declared.kind == "AWS::StepFunctions::StateMachine");
            let value = if is_ref {
                json!({ REF: ID })
            } else {
                json!({ "Fn::GetAtt": [ID, name] })
            };
            (format!("A{number}"), json!({ "Value": value }))
        });
    let mut own = json!({ "Type": declared.kind, "Properties": properties, "UpdateReplacePolicy": declared.on_replace });
    if declared.on_delete == quorate_templates::RemovalPolicy::Snapshot {
        own["DeletionPolicy"] = json!(declared.on_delete);
    }
    json!({ "Resources": { ID: own }, "Outputs": Value::from_iter(outputs) })
}

/// Sets a resource's attributes from its stack's outputs, and returns the names of those that it lacks.
fn read_attributes<'d>(
    stack: &Value,
    declared: &'d DeclaredResource,
    resource: &mut StackResource,
) -> Vec<&'d str> {
    let mut missing = Vec::new();
    let outputs = at(stack, "Outputs.member");
    for (number, name) in declared.attributes.iter().enumerate() {
        let value = outputs
            .iter()
            .find(|output| text(output, "OutputKey") == format!("A{number}"))
            .map(|output| text(output, "OutputValue"));
        // For an attribute that it lacks, moto outputs the `Fn::GetAtt` expression or a Python object. Ignore those; `Ref` falls
        // back on the resource's name.
        let own_name = resource.deployed.properties["Name"]
            .as_str()
            .unwrap_or(&resource.identity.name);
        let value = value
            .filter(|value| !value.contains("Fn::GetAtt") && !value.starts_with("<moto."))
            .or((name == REF).then(|| own_name.to_owned()));
        match value {
            Some(value) => drop(
                resource
                    .deployed
                    .attributes
                    .insert(name.clone(), output_value(value)),
            ),
            None => missing.push(name.as_str()),
        }
    }
    missing
}

/// An output's value. moto writes a list as Python does.
fn output_value(text: String) -> Value {
    let list = serde_json::from_str::<Vec<String>>(&text.replace('\'', "\""));
    list.map_or(Value::String(text), Value::from)
}
