//! Reads a resource's live settings out of its service's answers, and compares them with a stack's.

use std::collections::{BTreeMap, BTreeSet};

use quorate_wire::in_process_client::{at, texts};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::api_request_builder::{ResourceApiIdentifiers, ResourceApiRequest};
use super::definitions::ResourceLifecycleDefinition;
use super::property_rules::{PropertyEqualityRule, PropertyUpdateRules, is_secret};
use crate::json_values::{fields, is_off, is_same, items, merge, set, text};

const PENDING: &str = "PendingModifiedValues";

/// A service's answers about a resource.
#[derive(Debug, Clone, Default)]
pub struct DriftCheckDescribeResponses {
    /// The resource's description.
    pub description: Value,
    /// The answers of further calls, by the setting that they show.
    pub answers: BTreeMap<String, Value>,
}

/// One place in which a resource has drifted from its stack.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct PropertyDrift {
    /// The place, as in `/Tags/0/Value`.
    pub path: String,
    /// The stack's value; null if it has none.
    pub expected: Value,
    /// The live value; null if there is none.
    pub actual: Value,
}

/// A resource's comparable properties, as its stack has them and as they are.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[allow(missing_docs, reason = "the type's comment names the fields")]
pub struct ResourceDriftReport {
    pub expected: Value,
    pub actual: Value,
    pub differences: Vec<PropertyDrift>,
}

impl DriftCheckDescribeResponses {
    /// A resource of which only the description was read.
    #[must_use]
    pub fn described(description: Value) -> DriftCheckDescribeResponses {
        DriftCheckDescribeResponses {
            description,
            answers: BTreeMap::new(),
        }
    }

    /// Counts the changes that wait for the maintenance window as made.
    #[must_use]
    pub fn with_pending_changes(mut self) -> DriftCheckDescribeResponses {
        let pending = self.pending().clone();
        merge(&mut self.description, &pending);
        self
    }

    pub(super) fn pending(&self) -> &Value {
        let found = at(&self.description, PENDING);
        found.first().copied().unwrap_or(&Value::Null)
    }
}

impl ResourceLifecycleDefinition {
    /// The further calls that show a resource's settings, each with its setting.
    #[must_use]
    pub fn further_readings(
        &self,
        identity: &ResourceApiIdentifiers,
        settings: &Value,
    ) -> Vec<(String, ResourceApiRequest)> {
        let reading = |(name, rule): (&String, &PropertyUpdateRules)| {
            let request = self.request(rule.read.as_ref()?, identity, settings, &Value::Null);
            Some((name.clone(), request))
        };
        self.rules.iter().filter_map(reading).collect()
    }

    /// A setting's live value, in the shape of `like`. Null if the resource lacks the setting, and none if that is not known.
    pub(super) fn live_value(
        &self,
        name: &str,
        like: &Value,
        live: &DriftCheckDescribeResponses,
    ) -> Option<Value> {
        let rule = self.rule(name);
        if rule.is_opaque || is_secret(name) || self.passive.contains(name) {
            return None;
        }
        if let Some(derived) = self.derived_value(name, &live.description) {
            return Some(derived);
        }
        let tree = match rule.read {
            // A further page may have more.
            Some(_) => live
                .answers
                .get(name)
                .filter(|it| texts(it, "Marker").concat().is_empty())?,
            None => &live.description,
        };
        let holds = |(path, values): (&String, &Vec<String>)| {
            texts(tree, path).iter().any(|it| values.contains(it))
        };
        if !rule.live_if.iter().all(holds) {
            return Some(Value::Null);
        }
        let nodes = at(tree, rule.live.as_deref().unwrap_or(name));
        if nodes.is_empty() {
            return rule.live.as_ref().map(|_| rule.unreported.clone());
        }
        let key = rule.key.as_deref();
        let mut value = project(
            if key.is_some() && like.is_null() {
                &NO_ITEMS
            } else {
                like
            },
            &nodes,
            key,
        )?;
        // Other services set tags of their own.
        if let ("Tags", Value::Array(tags)) = (name, &mut value) {
            tags.retain(|tag| !text(&tag[key.unwrap_or_default()]).starts_with("aws:"));
        }
        Some(value)
    }

    /// The settings that a replication group's description has only as lists.
    fn derived_value(&self, name: &str, description: &Value) -> Option<Value> {
        if self.kind != "AWS::ElastiCache::ReplicationGroup" {
            return None;
        }
        let shards = texts(description, "NodeGroups.NodeGroupId").len();
        let nodes = texts(description, "MemberClusters").len();
        let is_enabled = |path| json!(texts(description, path).concat().starts_with("enabl"));
        Some(match name {
            "NumNodeGroups" => json!(shards),
            "ReplicaCount" | "ReplicasPerNodeGroup" => {
                json!(nodes.checked_div(shards)?.checked_sub(1)?)
            }
            "AutomaticFailoverEnabled" => is_enabled("AutomaticFailover"),
            "MultiAZEnabled" => is_enabled("MultiAZ"),
            _ => return None,
        })
    }

    /// Whether a resource that can still be described is deleted, or waits for that.
    #[must_use]
    pub fn is_deleted(&self, live: &DriftCheckDescribeResponses) -> bool {
        let description = &live.description;
        self.lingers
            && (description["KeyState"] == "PendingDeletion"
                || !description["DeletedDate"].is_null())
    }

    /// Whether a resource has this value of a setting; none if that is not known.
    pub(super) fn has(
        &self,
        name: &str,
        value: &Value,
        live: &DriftCheckDescribeResponses,
    ) -> Option<bool> {
        let actual = self.live_value(name, value, live)?;
        Some(differences(self.rule(name), name, value, &actual).is_empty())
    }

    /// Whether a resource already has everything that distinguishes the settings `after` from `before`.
    #[must_use]
    pub fn has_change(
        &self,
        before: &Value,
        after: &Value,
        live: &DriftCheckDescribeResponses,
    ) -> bool {
        let changed = crate::json_values::differing(before, after);
        let known = Vec::from_iter(changed.filter_map(|name| self.has(name, &after[name], live)));
        !known.is_empty() && known.into_iter().all(|has| has)
    }

    /// Compares a resource with the settings that its stack gave it, and with those whose absence the stack enforces.
    #[must_use]
    pub fn compare(
        &self,
        settings: &Value,
        live: &DriftCheckDescribeResponses,
    ) -> ResourceDriftReport {
        let enforced = self.all_parts().filter(|part| part.unset.is_some());
        let enforced = (enforced.map(|part| part.setting.as_str()))
            .chain(["GlobalSecondaryIndexes"])
            .filter(|name| self.rule(name).live.is_some())
            // Members and replicas show what they inherit.
            .filter(|name| *name == "Tags" || !self.is_secondary(&live.description));
        let names = fields(settings)
            .map(|(name, _)| name.as_str())
            .chain(enforced);
        let mut comparison = ResourceDriftReport {
            expected: json!({}),
            actual: json!({}),
            differences: Vec::new(),
        };
        for name in BTreeSet::from_iter(names) {
            let (rule, expected) = (self.rule(name), &settings[name]);
            let actual = self.live_value(name, expected, live);
            let Some(actual) = actual.filter(|_| !rule.is_origin) else {
                continue;
            };
            let property = self.property_of(name);
            let path = format!("/{}", property.replace('.', "/"));
            comparison
                .differences
                .extend(differences(rule, &path, expected, &actual));
            set(&mut comparison.expected, property, expected.clone());
            if !expected.is_null() || !is_off(&actual) {
                set(&mut comparison.actual, property, actual);
            }
        }
        comparison
    }
}

static NO_ITEMS: Value = Value::Array(Vec::new());

/// Reads nodes of an answer in the shape of `like`. A field that the answer lacks is taken from `like`.
fn project(like: &Value, nodes: &[&Value], key: Option<&str>) -> Option<Value> {
    match like {
        Value::Array(list) if key.is_none() && !list.iter().any(Value::is_object) => {
            let all = nodes
                .iter()
                .flat_map(|node| texts(&json!({ "all": node }), "all"));
            Some(all.filter(|text| !text.is_empty()).collect())
        }
        // Without a key, nothing says which item to compare with which.
        Value::Array(list) => {
            let key = key?;
            let item = |node: &&Value| {
                let id = json!(texts(node, key).pop()?);
                match list.iter().find(|it| is_same(&it[key], &id)) {
                    Some(like) => project(like, &[node], None),
                    None => {
                        let mut added = json!({ key: id });
                        set(&mut added, "Value", json!(texts(node, "Value").pop()));
                        Some(added)
                    }
                }
            };
            Some(nodes.iter().filter_map(item).collect())
        }
        Value::Object(all) => {
            let node = nodes.first().filter(|node| node.is_object())?;
            let field = |(name, like): (&String, &Value)| {
                let nodes = at(node, name);
                let live =
                    project(like, &nodes, None).filter(|_| !nodes.is_empty() && !like.is_null());
                (name.clone(), live.unwrap_or_else(|| like.clone()))
            };
            Some(all.iter().map(field).collect())
        }
        Value::Null => nodes.first().copied().cloned(),
        _ => nodes.first().copied().filter(|it| !it.is_object()).cloned(),
    }
}

fn is_same_scalar(rule: &PropertyUpdateRules, expected: &Value, actual: &Value) -> bool {
    let (wanted, live) = (text(expected), text(actual));
    if rule.equality == PropertyEqualityRule::Version {
        return format!("{live}.").starts_with(&format!("{}.", wanted.trim_end_matches(".x")));
    }
    let parsed = |text: &str| text.parse::<f64>().map(f64::to_bits).ok();
    rule.is_equal(expected, actual)
        || (parsed(&wanted).is_some() && parsed(&wanted) == parsed(&live))
        || (["true", "false"].contains(&live.as_str()) && wanted.eq_ignore_ascii_case(&live))
}

fn differences(
    rule: &PropertyUpdateRules,
    path: &str,
    expected: &Value,
    actual: &Value,
) -> Vec<PropertyDrift> {
    let whole = |path: &str, expected: &Value, actual: &Value| {
        vec![PropertyDrift {
            path: path.to_owned(),
            expected: expected.clone(),
            actual: actual.clone(),
        }]
    };
    if (expected.is_null() && is_same(actual, &rule.unreported))
        || (is_off(expected) && is_off(actual))
    {
        return Vec::new();
    }
    if expected.is_array() || actual.is_array() {
        let is_one = |a: &Value, b: &Value| match &rule.key {
            Some(key) if a.get(key).is_some() => is_same(&a[key], &b[key]),
            _ => rule.is_equal(a, b),
        };
        let (wanted, live) = (items(expected), items(actual));
        let counterpart = |item| {
            live.iter()
                .find(|it| is_one(item, it))
                .unwrap_or(&Value::Null)
        };
        let added = live
            .iter()
            .filter(|it| !wanted.iter().any(|item| is_one(item, it)));
        let pairs = (wanted.iter().map(|item| (item, counterpart(item))))
            .chain(added.map(|item| (&Value::Null, item)));
        let of_item = |(at, (item, live))| differences(rule, &format!("{path}/{at}"), item, live);
        return pairs.enumerate().flat_map(of_item).collect();
    }
    if expected.is_object() && actual.is_object() {
        let of_field = |(name, field): (&String, _)| {
            differences(rule, &format!("{path}/{name}"), field, &actual[name])
        };
        return fields(expected).flat_map(of_field).collect();
    }
    if is_same_scalar(rule, expected, actual) {
        Vec::new()
    } else {
        whole(path, expected, actual)
    }
}
