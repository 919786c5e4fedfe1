//! The facts about single properties, which change sets, updates, rollbacks and drift detection all read.
//!
//! They follow AWS's schemas, its handlers for RDS, and its template reference. Where those are silent, a rule keeps the data.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use quorate_wire::in_process_client::texts;
use serde::Deserialize;
use serde_json::Value;

use super::definitions::{ApiCallDefinition, ResourceLifecycleDefinition};
use super::dynamodb_tables;
use crate::change_set::DeployedResource;
use crate::json_values::{differing, is_off, is_same, is_true, items, text};

/// The properties that hold passwords and the like. Their dynamic references are resolved for each call, and never stored.
const SECRET_PROPERTIES: [&str; 7] = [
    "AuthToken",
    "AuthenticationMode",
    "GenerateSecretString",
    "MasterUserPassword",
    "Passwords",
    "SecretString",
    "TdeCredentialPassword",
];

/// Whether a property's value must stay out of the stack's records and answers.
#[must_use]
pub fn is_secret(property: &str) -> bool {
    SECRET_PROPERTIES.contains(&property)
}

/// The changes of a property that take a new resource.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum ReplacementRule {
    Always,
    /// The property names where the data came from, and may be tidied away.
    UnlessRemoved,
    UnlessAdded,
    UnlessRemovedForMultiAz,
    /// The type of an attribute in a table's own key, or in a local index's, changes.
    IfKeyIsRetyped,
}

/// The values of a property that count as equal.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum PropertyEqualityRule {
    #[default]
    Text,
    AnyCase,
    AnyOrder,
    /// A key's id equals its ARN.
    KmsKey,
    /// The live version 15.4 is what 15 asks for.
    Version,
}

/// The facts about one setting, beyond the API's parameter of its name.
#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct PropertyUpdateRules {
    /// Without it, the properties that AWS's schema calls create-only replace the resource.
    replaces: Option<ReplacementRule>,
    pub(super) equality: PropertyEqualityRule,
    /// The value that the setting gets when a template drops it, as a pattern like [`ApiCallDefinition::with`]. Without one, it stays.
    pub(super) removed: Value,
    /// Whether no call can bring back a former value, so that a rollback leaves the setting out.
    pub(super) is_irreversible: bool,
    /// Whether the setting fits one major version only, and stays when a rollback cannot undo an upgrade.
    pub(super) follows_version: bool,
    /// Whether the service may accept a change and give it up later, so that the stack checks the outcome.
    pub(super) is_verified: bool,
    /// A setting whose removal must come before a change of this one.
    pub(super) after: Option<String>,
    /// A setting whose change sends this one along.
    pub(super) along_with: Option<String>,
    /// The call that shows the setting, if the resource's description does not.
    pub(super) read: Option<ApiCallDefinition>,
    /// The path of the live value. Without it, that is the setting's name, and the value is unknown if nothing is there.
    pub(super) live: Option<String>,
    /// The setting is absent unless these paths have one of these values.
    pub(super) live_if: BTreeMap<String, Vec<String>>,
    /// The live value if nothing is at its path.
    pub(super) unreported: Value,
    /// The field that identifies an item of a list.
    pub(super) key: Option<String>,
    /// Whether the live value cannot be compared with a template's.
    pub(super) is_opaque: bool,
    /// Whether the setting only says how the resource began, so that it cannot drift.
    pub(super) is_origin: bool,
}

impl PropertyUpdateRules {
    pub(super) fn is_equal(&self, a: &Value, b: &Value) -> bool {
        let sorted = |list| {
            let mut all = Vec::from_iter(items(list).iter().map(text));
            all.sort();
            all
        };
        let key_id = |key| text(key).rsplit(":key/").next().map(str::to_owned);
        match self.equality {
            PropertyEqualityRule::Text | PropertyEqualityRule::Version => is_same(a, b),
            PropertyEqualityRule::AnyCase => text(a).eq_ignore_ascii_case(&text(b)),
            PropertyEqualityRule::AnyOrder => sorted(a) == sorted(b),
            PropertyEqualityRule::KmsKey => key_id(a) == key_id(b),
        }
    }
}

impl ResourceLifecycleDefinition {
    pub(super) fn rule(&self, setting: &str) -> &PropertyUpdateRules {
        static PLAIN: LazyLock<PropertyUpdateRules> = LazyLock::new(PropertyUpdateRules::default);
        self.rules.get(setting).unwrap_or(&PLAIN)
    }

    fn setting_of<'a>(&'a self, property: &'a str) -> &'a str {
        self.rename.get(property).map_or(property, String::as_str)
    }

    /// The template's name for a setting.
    #[must_use]
    pub fn property_of<'a>(&'a self, setting: &'a str) -> &'a str {
        let renamed = self.rename.iter().find(|(_, name)| *name == setting);
        renamed.map_or(setting, |(property, _)| property)
    }

    fn replacement_rule(&self, property: &str) -> Option<ReplacementRule> {
        let is_create_only = self.schema().create_only.contains(property);
        let own = self.rule(self.setting_of(property)).replaces;
        own.or(is_create_only.then_some(ReplacementRule::Always))
    }

    /// Whether some change of this property takes a new resource.
    #[must_use]
    pub fn may_replace(&self, property: &str) -> bool {
        self.replacement_rule(property).is_some()
    }

    pub(crate) fn replaces(
        &self,
        property: &str,
        deployed: &DeployedResource,
        new: &Value,
    ) -> bool {
        let old = &deployed.properties;
        let (before, after) = (&old[property], &new[property]);
        let equals = |other: &Value| match property == self.name && self.is_lower_case {
            true => text(other).eq_ignore_ascii_case(&text(after)),
            false => self.rule(self.setting_of(property)).is_equal(other, after),
        };
        let is_equal =
            equals(before) || (text(before).is_empty() && equals(&deployed.inherent[property]));
        match self.replacement_rule(property).filter(|_| !is_equal) {
            None => false,
            Some(ReplacementRule::Always) => true,
            Some(ReplacementRule::UnlessRemoved) => !is_off(after),
            Some(ReplacementRule::UnlessAdded) => !is_off(before),
            Some(ReplacementRule::UnlessRemovedForMultiAz) => {
                !(is_off(after) && is_true(&new["MultiAZ"]))
            }
            Some(ReplacementRule::IfKeyIsRetyped) => dynamodb_tables::is_key_retyped(old, new),
        }
    }

    /// Whether `new` has a replacing property that `old` lacks, so that [`DeployedResource::inherent`] must be read.
    #[must_use]
    pub fn gains_replacing_property(&self, old: &Value, new: &Value) -> bool {
        differing(old, new).any(|it| self.may_replace(it) && text(&old[it]).is_empty())
    }

    /// The values of the replacing properties in a resource's description.
    #[must_use]
    pub fn inherent_properties(&self, name: &str, description: &Value) -> Value {
        let live = |property: &'_ String| {
            let setting = self.setting_of(property);
            let value = match &texts(
                description,
                self.rule(setting).live.as_deref().unwrap_or(setting),
            )[..]
            {
                _ if *property == self.name => name.to_owned(),
                [value] => value.clone(),
                _ => return None,
            };
            Some((property.clone(), value))
        };
        self.schema()
            .properties
            .iter()
            .filter(|it| self.may_replace(it))
            .filter_map(live)
            .collect()
    }

    /// The properties whose change from `old` to `new` takes a new resource.
    pub fn replacement_causes<'a>(
        &'a self,
        old: &'a DeployedResource,
        new: &'a Value,
    ) -> impl Iterator<Item = &'a str> {
        differing(&old.properties, new).filter(move |property| self.replaces(property, old, new))
    }
}
