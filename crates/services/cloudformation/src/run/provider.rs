//! CloudFormation's resource providers: they create each type of stack resource, or skip it.

use quorate_templates::json_values::{set, text};
use quorate_templates::types::{ResourceApiIdentifiers, ResourceLifecycleDefinition};
use quorate_templates::{DeclaredResource, REF, SKIPPED};
use quorate_wire::in_process_client::texts;
use serde_json::{Value, json};

use super::job::StackJob;
use super::resource_deletion_approval::DeletionApproval;
use crate::model::{STACK_TYPE, StackResource};
use crate::stack_stop_reason::{Result, failed};

/// Resource types that are never forwarded. The forwarded endpoint cannot see our resources, so it would only pretend to create
/// these.
const NEVER_FORWARDED: [&str; 5] = [
    "AWS::DynamoDB::",
    "AWS::ElastiCache::",
    "AWS::RDS::",
    "AWS::Serverless::",
    "Custom::DynamoDBReplica",
];

#[derive(Clone, Copy)]
pub(super) enum ResourceProviderKind {
    Own(&'static ResourceLifecycleDefinition),
    Nested,
    SecretAttachment,
    /// The resource exists only as an entry in its stack, and nothing is created for it, as at AWS.
    Inert,
    Other,
}

impl ResourceProviderKind {
    pub(super) fn of(kind: &str) -> ResourceProviderKind {
        match kind {
            STACK_TYPE => ResourceProviderKind::Nested,
            "AWS::SecretsManager::SecretTargetAttachment" => ResourceProviderKind::SecretAttachment,
            "AWS::CDK::Metadata" | "AWS::CloudFormation::WaitConditionHandle" => {
                ResourceProviderKind::Inert
            }
            _ => ResourceLifecycleDefinition::named(kind)
                .map_or(ResourceProviderKind::Other, ResourceProviderKind::Own),
        }
    }
}

impl StackJob<'_> {
    /// Whether a stack resource needs no update, given that its template properties are unchanged.
    pub(super) fn is_current(
        &self,
        provider: ResourceProviderKind,
        resource: &StackResource,
    ) -> Result<bool> {
        Ok(match provider {
            ResourceProviderKind::Own(own) => self.settings(own, resource)? == resource.wanted,
            ResourceProviderKind::Nested => false,
            _ => true,
        })
    }

    /// Creates or updates a resource, and sets its attributes.
    pub(super) async fn apply(
        &self,
        provider: ResourceProviderKind,
        declared: &DeclaredResource,
        resource: &mut StackResource,
        is_retuned: bool,
    ) -> Result<()> {
        let kind = &declared.kind;
        let id = match provider {
            ResourceProviderKind::Own(own) => {
                return Box::pin(self.apply_own(own, resource, is_retuned)).await;
            }
            ResourceProviderKind::Nested => return Box::pin(self.apply_nested(resource)).await,
            ResourceProviderKind::SecretAttachment => {
                Box::pin(self.attach_secret(&resource.deployed.properties)).await?
            }
            ResourceProviderKind::Inert => json!(resource.identity.name),
            ResourceProviderKind::Other
                if NEVER_FORWARDED.iter().any(|start| kind.starts_with(start)) =>
            {
                return Err(failed(format!("Quorate does not offer the type {kind}.")));
            }
            ResourceProviderKind::Other if self.client.endpoints.forwards("cloudformation") => {
                return Box::pin(self.apply_forwarded(declared, resource)).await;
            }
            ResourceProviderKind::Other => {
                return Err(failed(format!(
                    "Quorate does not offer the type {kind}. The setting `forward` names an endpoint for it, and `skip_other_types` leaves it out."
                )));
            }
        };
        resource.applied = json!({});
        resource.deployed.attributes = [REF, "Id"].map(|name| (name.to_owned(), id.clone())).into();
        Ok(())
    }

    /// Applies the destructive parts of a resource's update, which are deferred to the cleanup phase.
    pub(super) async fn finish(&self, resource: &mut StackResource) -> Result<()> {
        match ResourceProviderKind::of(&resource.deployed.kind) {
            ResourceProviderKind::Own(own) => Box::pin(self.take_steps(own, resource, true)).await,
            ResourceProviderKind::Nested => self.finish_nested(resource).await,
            _ => Ok(()),
        }
    }

    pub(super) async fn delete(
        &self,
        provider: ResourceProviderKind,
        resource: &mut StackResource,
        clearance: DeletionApproval,
    ) -> Result<()> {
        match provider {
            ResourceProviderKind::Own(own) => {
                Box::pin(self.delete_own(own, resource, clearance)).await
            }
            ResourceProviderKind::Nested => Box::pin(self.delete_nested(resource)).await,
            ResourceProviderKind::Other if resource.identity.id.is_some() => {
                Box::pin(self.delete_forwarded(resource)).await
            }
            _ => Ok(()),
        }
    }

    /// Whether `skip_other_types` lets the stack skip this resource. That covers other services' types, and Quorate's own that hold
    /// no data and need Lambda or a skipped resource.
    pub(super) fn may_skip(
        &self,
        provider: ResourceProviderKind,
        resource: &StackResource,
    ) -> bool {
        self.region.skips_other_types
            && match provider {
                ResourceProviderKind::Own(own) => {
                    !own.holds_data
                        && (own.api == "lambda"
                            || resource.deployed.properties.to_string().contains(SKIPPED))
                }
                ResourceProviderKind::Other => true,
                _ => false,
            }
    }

    /// Whether a creation that failed for this reason is skipped. A mapping's own mistakes are not.
    pub(super) fn may_skip_creation(
        &self,
        provider: ResourceProviderKind,
        resource: &StackResource,
        reason: &str,
    ) -> bool {
        let is_mapping = matches!(provider, ResourceProviderKind::Own(own) if own.api == "lambda");
        let is_of_table =
            text(&resource.deployed.properties["EventSourceArn"]).contains(":dynamodb:");
        let lacks_other = reason.contains(SKIPPED) || reason.contains("Function not found");
        let is_own_mistake =
            is_mapping && is_of_table && reason.contains("InvalidParameterValue") && !lacks_other;
        self.may_skip(provider, resource) && !is_own_mistake
    }

    /// Marks a resource as skipped, and removes the remains of its failed creation.
    pub(super) async fn skip(
        &self,
        provider: ResourceProviderKind,
        declared: &DeclaredResource,
        resource: &mut StackResource,
    ) -> Result<()> {
        if let Err(error) = self
            .delete(provider, resource, DeletionApproval::OF_REMAINS)
            .await
        {
            let reason = error.reason()?;
            tracing::info!(
                resource = resource.identity.name,
                reason,
                "a skipped resource may have left remains"
            );
        }
        resource.applied = Value::Null;
        resource.deployed.attributes.clear();
        self.add_placeholders(declared, resource);
        Ok(())
    }

    /// Gives the attributes that a resource lacks placeholders, in the forms that Quorate's APIs accept.
    pub(super) fn add_placeholders(
        &self,
        declared: &DeclaredResource,
        resource: &mut StackResource,
    ) {
        let mut words = declared.kind.split("::").skip(1);
        let service = words.next().unwrap_or_default().to_lowercase();
        let noun = words.next().unwrap_or_default();
        let name = format!("{SKIPPED}{}", declared.id);
        for attribute in &declared.attributes {
            let value = match (noun, attribute.as_str()) {
                ("Subnet", REF | "SubnetId") => format!("subnet-00000{}", resource.suffix()),
                ("SecurityGroup", REF | "GroupId") | (_, "DefaultSecurityGroup") => {
                    format!("sg-00000{}", resource.suffix())
                }
                ("Topic" | "StateMachine", REF) => self.client.arn(&service, &name),
                _ if attribute.to_lowercase().ends_with("arn") => self
                    .client
                    .arn(&service, format!("{}:{name}", noun.to_lowercase())),
                _ => name.clone(),
            };
            resource
                .deployed
                .attributes
                .entry(attribute.clone())
                .or_insert(value.into());
        }
    }

    /// Adds a database's address to a secret, and returns the secret's ARN.
    async fn attach_secret(&self, properties: &Value) -> Result<Value> {
        let own = ResourceLifecycleDefinition::named(&text(&properties["TargetType"]))
            .filter(|own| own.api == "rds")
            .ok_or_else(|| failed("TargetType must be a DB instance or a DB cluster."))?;
        let target = StackResource {
            identity: ResourceApiIdentifiers {
                name: text(&properties["TargetId"]),
                ..ResourceApiIdentifiers::default()
            },
            ..StackResource::default()
        };
        let database = self
            .describe(own, &target)
            .await?
            .ok_or_else(|| failed("The target does not exist."))?;
        let mut input = json!({ "SecretId": properties["SecretId"] });
        let stored = self
            .read(&self.client, "secretsmanager", "GetSecretValue", &input)
            .await?
            .ok_or_else(|| failed("The secret does not exist."))?;
        let mut secret = serde_json::from_str(&text(&stored["SecretString"]))
            .ok()
            .filter(Value::is_object)
            .ok_or_else(|| failed("The secret is not a JSON object."))?;
        let first = |paths: &[&str]| paths.iter().find_map(|path| texts(&database, path).pop());
        for (name, value) in [
            (
                "engine",
                json!(first(&["Engine"]).map(|engine| {
                    engine
                        .replace("aurora-", "")
                        .replace("postgresql", "postgres")
                })),
            ),
            ("host", json!(first(&["Endpoint.Address", "Endpoint"]))),
            (
                "port",
                json!(first(&["Endpoint.Port", "Port"]).and_then(|port| port.parse::<u16>().ok())),
            ),
            ("dbname", json!(first(&["DBName", "DatabaseName"]))),
            (
                "dbInstanceIdentifier",
                json!(first(&["DBInstanceIdentifier"])),
            ),
            (
                "dbClusterIdentifier",
                json!(first(&["DBClusterIdentifier"])),
            ),
        ] {
            if !value.is_null() {
                set(&mut secret, name, value);
            }
        }
        input["SecretString"] = json!(secret.to_string());
        input["ClientRequestToken"] = json!(quorate_sdk::new_uuid());
        self.read(&self.client, "secretsmanager", "PutSecretValue", &input)
            .await?
            .ok_or_else(|| failed("The secret does not exist."))?;
        Ok(stored["ARN"].clone())
    }
}
