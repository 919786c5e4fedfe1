//! Builds API requests from the calls in a resource type's definition.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::aws_schemas::FACTS;
use super::definitions::{ApiCallDefinition, ResourceLifecycleDefinition};
use crate::json_values::{fields, merge, set, take};

/// The identifiers of a CloudFormation stack's resource in API calls: name, id and ARN.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ResourceApiIdentifiers {
    /// The resource's physical name, chosen before the resource is created.
    pub name: String,
    /// The id that the service assigns, for some types.
    pub id: Option<String>,
    /// The ARN, known once the resource has been read.
    pub arn: Option<String>,
}

/// One AWS API request for a stack's resource. Its input may hold dynamic references, and needs [`coerce`](super::coerce).
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct ResourceApiRequest {
    /// botocore's name of the API.
    pub api: String,
    /// The API operation's name, as in `CreateTable`.
    pub operation: String,
    /// The request's parameters.
    pub input: Value,
}

impl ResourceLifecycleDefinition {
    pub(super) fn parameters(&self, call: &ApiCallDefinition) -> &'static BTreeSet<String> {
        &FACTS.operations[&format!("{}:{}", call.api.as_ref().unwrap_or(&self.api), call.call)]
    }

    pub(super) fn request(
        &self,
        call: &ApiCallDefinition,
        identity: &ResourceApiIdentifiers,
        settings: &Value,
        item: &Value,
    ) -> ResourceApiRequest {
        let mut variables = json!(identity);
        merge(&mut variables, settings);
        variables["item"] = item.clone();
        let mut input: Value = fields(&self.key)
            .filter(|(name, _)| self.parameters(call).contains(*name))
            .map(|(name, value)| (name, fill(value, &variables)))
            .collect();
        merge(&mut input, &fill(&call.with, &variables));
        ResourceApiRequest {
            api: call.api.as_ref().unwrap_or(&self.api).clone(),
            operation: call.call.clone(),
            input,
        }
    }

    /// The request that describes a resource. None if the type cannot be read, or the resource has no id yet.
    #[must_use]
    pub fn reading(
        &self,
        identity: &ResourceApiIdentifiers,
        settings: &Value,
    ) -> Option<ResourceApiRequest> {
        let call = self
            .read
            .as_ref()
            .filter(|_| self.id.is_none() || identity.id.is_some())?;
        Some(self.request(call, identity, settings, &Value::Null))
    }

    /// The request that sets a stack's own tags on a resource. None if its type has none.
    #[must_use]
    pub fn system_tagging(
        &self,
        identity: &ResourceApiIdentifiers,
        tags: Value,
    ) -> Option<ResourceApiRequest> {
        let call = self
            .tags
            .as_ref()
            .filter(|_| self.has_system_tags)?
            .set
            .as_ref()?;
        let mut request = self.request(call, identity, &Value::Null, &Value::Null);
        request.input["Tags"] = tags;
        Some(request)
    }

    /// The identity of a resource that an import names.
    #[must_use]
    pub fn imported_identity(&self, identifier: &str) -> ResourceApiIdentifiers {
        ResourceApiIdentifiers {
            name: if self.is_lower_case {
                identifier.to_lowercase()
            } else {
                identifier.to_owned()
            },
            id: self.id.as_ref().map(|_| identifier.to_owned()),
            arn: None,
        }
    }

    /// The request that deletes a resource. None if its type has no delete call.
    ///
    /// The live `description` says whether there can be a snapshot: a replica may have been promoted by hand.
    #[must_use]
    pub fn deletion(
        &self,
        identity: &ResourceApiIdentifiers,
        settings: &Value,
        description: &Value,
        snapshot: Option<&str>,
    ) -> Option<ResourceApiRequest> {
        let mut request = self.request(self.delete.as_ref()?, identity, settings, &Value::Null);
        if let Some(name) = snapshot.filter(|_| !self.is_secondary(description)) {
            merge(
                &mut request.input,
                &fill(&self.snapshot, &json!({ "item": name })),
            );
        }
        Some(request)
    }
}

pub(super) fn fill(pattern: &Value, variables: &Value) -> Value {
    match pattern {
        Value::String(path) if path.starts_with('$') => path[1..]
            .split('.')
            .fold(variables, |value, name| &value[name])
            .clone(),
        Value::Array(list) => list.iter().map(|item| fill(item, variables)).collect(),
        Value::Object(all) => {
            let mut filled = json!({});
            for (name, field) in all {
                set(&mut filled, name, fill(field, variables));
            }
            let spread = take(&mut filled, "...");
            merge(&mut filled, &spread);
            filled
        }
        literal => literal.clone(),
    }
}
