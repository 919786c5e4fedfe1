//! The resource type definitions in the `.toml` files.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::LazyLock;

use serde::Deserialize;
use serde_json::Value;

use super::aws_schemas::{FACTS, ResourceSchema};
use super::property_rules::PropertyUpdateRules;
use crate::error::{Result, bail};
use crate::evaluate::REF;
use crate::json_values::{fields, text};
use crate::template::RemovalPolicy;

const FILES: [&str; 5] = [
    include_str!("dynamodb.toml"),
    include_str!("rds.toml"),
    include_str!("elasticache.toml"),
    include_str!("iam.toml"),
    include_str!("others.toml"),
];

static TYPES: LazyLock<BTreeMap<String, ResourceLifecycleDefinition>> = LazyLock::new(|| {
    let rows: BTreeMap<String, toml::Table> =
        toml::from_str(&FILES.concat()).expect("a test reads the tables");
    let types = rows
        .iter()
        .filter(|(kind, _)| kind.starts_with("AWS::"))
        .map(|(kind, row)| {
            // `like` names another type's definition, whose fields and rules are the defaults.
            let mut row = row.clone();
            let mut whole = row
                .remove("like")
                .and_then(|like| Some(rows[like.as_str()?].clone()))
                .unwrap_or_default();
            if let (Some(toml::Value::Table(shared)), Some(toml::Value::Table(own))) =
                (whole.get_mut("rules"), row.get_mut("rules"))
            {
                shared.extend(std::mem::take(own));
                row.remove("rules");
            }
            whole.extend(row);
            (
                kind.clone(),
                ResourceLifecycleDefinition {
                    kind: kind.clone(),
                    ..whole.try_into().expect("a test reads the tables")
                },
            )
        });
    types.collect()
});

/// How one CloudFormation resource type is created, read, changed and deleted.
#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct ResourceLifecycleDefinition {
    #[serde(skip)]
    pub(super) kind: String,
    /// botocore's name of the resource type's API.
    pub api: String,
    /// The property that holds the resource's name. A name is generated if the template omits it.
    pub(super) name: String,
    pub(super) name_max: Option<usize>,
    pub(super) is_lower_case: bool,
    /// The request parameters that identify the resource, sent with each call that accepts them.
    pub(super) key: Value,
    /// Maps the path of a template property to the name of its API setting, where the two differ.
    pub(super) rename: BTreeMap<String, String>,
    /// The facts about single settings, by their names in the API.
    pub(super) rules: BTreeMap<String, PropertyUpdateRules>,
    /// The property that names a resource in an import, if that is not `name`.
    identifier: Option<String>,
    /// Settings such as `ApplyImmediately` that only qualify other API calls. Changing one triggers no call.
    pub(super) passive: BTreeSet<String>,
    /// Candidate API calls for creating the resource. The first one whose `when` condition holds is used.
    pub(super) create: Vec<ApiCallDefinition>,
    pub(super) read: Option<ApiCallDefinition>,
    pub(super) modify: Option<ApiCallDefinition>,
    pub(super) tags: Option<DedicatedCallSetting>,
    pub(super) parts: Vec<DedicatedCallSetting>,
    pub(super) delete: Option<ApiCallDefinition>,
    /// Parameters added to the delete call to request a final snapshot.
    pub(super) snapshot: Value,
    /// Properties, or paths in its description, that mark the resource as a replica or cluster member. Its data and snapshots then
    /// belong to another resource.
    secondary: Vec<String>,
    default_policy: RemovalPolicy,
    /// The JSON path of the resource in the describe call's response.
    pub at: String,
    /// JSON paths in the resource's description, with the values that show that it is ready.
    pub ready: BTreeMap<String, Vec<String>>,
    /// The JSON path of the resource's id in the create call's response, if the service assigns the id.
    pub id: Option<String>,
    /// The JSON path of the resource's ARN.
    pub arn: String,
    /// The JSON paths of the resource's attributes, where they differ from the attributes' names. Several are joined by `|`.
    /// Without an entry, `Ref` is the id or the name.
    attributes: BTreeMap<String, String>,
    /// For each property, the attributes that get new values when it is updated in place.
    volatile: BTreeMap<String, Vec<String>>,
    /// Whether the resource is created and deleted along with another one, so that a stack only configures it.
    pub is_built_in: bool,
    /// Whether describing the resource still succeeds after its deletion.
    pub lingers: bool,
    /// Whether deleting the resource loses data. Such a resource is never skipped, and no rollback replaces it.
    pub holds_data: bool,
    /// Whether the resource gets the tags `aws:cloudformation:*`.
    pub(super) has_system_tags: bool,
}

/// One API call in a CloudFormation resource type's definition.
#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct ApiCallDefinition {
    pub(super) call: String,
    /// The call's API, if it differs from the resource type's.
    pub(super) api: Option<String>,
    /// The API call's request parameters. A value `$Path` is replaced by that setting of the CloudFormation resource, or by `name`,
    /// `id`, `arn` or `item`. The key `...` merges in an object's fields.
    pub(super) with: Value,
    /// The API call is used only if the resource has this setting.
    pub(super) when: Option<String>,
    /// The settings of the CloudFormation resource that count as applied after this create call, besides those among its request
    /// parameters.
    pub(super) covers: BTreeSet<String>,
    /// The settings that this create call refuses, and that are applied afterwards.
    pub(super) defers: BTreeSet<String>,
    /// Whether the modify call sends all of the resource's settings, and not only the changed ones.
    pub(super) sends_all: bool,
}

/// A setting that is applied by dedicated API calls, instead of the resource's general modify call.
#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct DedicatedCallSetting {
    pub(super) setting: String,
    /// If the resource's setting is a list: the field that identifies an item. Empty if the items are scalars.
    pub(super) each: Option<String>,
    /// The API call that applies this setting of a CloudFormation resource; none if it can only be set at creation.
    pub(super) set: Option<ApiCallDefinition>,
    /// The API call to use instead of `set` when this numeric setting of a CloudFormation resource decreases.
    pub(super) decrease: Option<ApiCallDefinition>,
    /// The API call that must follow `set` in an update.
    pub(super) confirm: Option<ApiCallDefinition>,
    pub(super) unset: Option<ApiCallDefinition>,
    /// Whether changing the setting takes two calls: `unset`, then `set`.
    pub(super) resets: bool,
    /// Whether the API call `unset` loses data, so that it waits until the stack update can no longer roll back.
    pub(super) is_unset_late: bool,
    /// Whether this setting must be unset before its CloudFormation resource is deleted.
    pub(super) detaches: bool,
    /// Whether the setting may refer to another service's resource, and so may be skipped.
    pub(super) is_optional: bool,
}

impl ResourceLifecycleDefinition {
    /// Looks up a resource type by its CloudFormation name. None if it is not supported.
    #[must_use]
    pub fn named(kind: &str) -> Option<&'static ResourceLifecycleDefinition> {
        TYPES.get(kind)
    }

    #[cfg(test)]
    pub(crate) fn all_properties() -> impl Iterator<
        Item = (
            &'static ResourceLifecycleDefinition,
            &'static BTreeSet<String>,
        ),
    > {
        TYPES.values().map(|own| (own, &own.schema().properties))
    }

    pub(super) fn schema(&self) -> &'static ResourceSchema {
        &FACTS.types[&self.kind]
    }

    pub(crate) fn check(&self, properties: &Value) -> Result<()> {
        if let Some((name, _)) =
            fields(properties).find(|(name, _)| !self.schema().properties.contains(*name))
        {
            bail!("Encountered unsupported property {name}");
        }
        if let Some(name) = self
            .schema()
            .required
            .iter()
            .find(|name| properties[name].is_null())
        {
            bail!("Property {name} cannot be empty.");
        }
        Ok(())
    }

    pub(crate) fn name_property(&self) -> &str {
        &self.name
    }

    /// The name that a template gives a resource itself, if any.
    #[must_use]
    pub fn custom_name(&self, properties: &Value) -> Option<String> {
        let is_given = properties[&self.name].is_string() && properties[&self.name] != "";
        is_given.then(|| self.name_for(properties, "", ""))
    }

    /// The property by which an import names a resource. None if the type cannot be imported.
    #[must_use]
    pub fn import_identifier(&self) -> Option<&str> {
        let by_name = (!self.name.is_empty() && self.id.is_none()).then_some(self.name.as_str());
        self.identifier.as_deref().or(by_name)
    }

    /// Whether an import names a resource by the name that its template may give it.
    #[must_use]
    pub fn is_imported_by_name(&self) -> bool {
        self.identifier.is_none()
    }

    /// Whether this is a parameter group of RDS, whose changes may restart its databases.
    #[must_use]
    pub fn is_parameter_group(&self) -> bool {
        self.api == "rds" && self.kind.ends_with("ParameterGroup")
    }

    /// The property with a database's parameter group.
    #[must_use]
    pub fn parameter_group_property(&self) -> Option<&'static str> {
        match self.kind.as_str() {
            "AWS::RDS::DBInstance" => Some("DBParameterGroupName"),
            "AWS::RDS::DBCluster" => Some("DBClusterParameterGroupName"),
            _ => None,
        }
    }

    pub(crate) fn changes_attribute(&self, property: &str, attribute: &str) -> bool {
        self.volatile
            .get(property)
            .is_some_and(|all| all.iter().any(|own| own == attribute))
    }

    pub(crate) fn has_attribute(&self, name: &str) -> bool {
        name == REF || self.attribute_paths().any(|(own, _)| own == name)
    }

    /// Each attribute of the resource type, with its JSON path in the resource's description.
    pub fn attribute_paths(&self) -> impl Iterator<Item = (&String, &String)> {
        let plain = self
            .schema()
            .attributes
            .iter()
            .filter(|name| !self.attributes.contains_key(*name));
        plain.map(|name| (name, name)).chain(&self.attributes)
    }

    pub(crate) fn has_snapshots(&self) -> bool {
        !self.snapshot.is_null()
    }

    /// Whether properties, or a live resource's description, are those of a replica or a cluster's member.
    pub(super) fn is_secondary(&self, resource: &Value) -> bool {
        self.secondary
            .iter()
            .any(|name| !text(&resource[name]).is_empty())
    }

    /// The `DeletionPolicy` and `UpdateReplacePolicy` of a resource that has none.
    #[must_use]
    pub fn default_policy(&self, properties: &Value) -> RemovalPolicy {
        if self.is_secondary(properties) {
            RemovalPolicy::Delete
        } else {
            self.default_policy
        }
    }

    /// The resource name that the template gives, or else one generated from `stem` and a random suffix.
    #[must_use]
    pub fn name_for(&self, properties: &Value, stem: &str, suffix: &str) -> String {
        let mut name = text(&properties[&self.name]);
        if name.is_empty() {
            let space = self.name_max.unwrap_or(63) - suffix.len() - 1;
            name = Vec::from_iter(
                format!("{stem:.space$}-{suffix}")
                    .split('-')
                    .filter(|word| !word.is_empty()),
            )
            .join("-");
        }
        if self.is_lower_case && !name.contains("{{") {
            name.to_lowercase()
        } else {
            name
        }
    }
}
