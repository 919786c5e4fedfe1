//! Computes a CloudFormation change set. It uses the types' rules, as the stack update itself does.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::error::{Result, bail};
use crate::evaluate::{ResourceAttributeValues, is_unknown};
use crate::json_values::differing;
use crate::template::{RemovalPolicy, ValidatedTemplate};
use crate::types::ResourceLifecycleDefinition;

/// A CloudFormation stack's resource, in the state of its last deployment.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct DeployedResource {
    /// The CloudFormation resource type's name.
    pub kind: String,
    /// The properties, evaluated except for dynamic references.
    pub properties: Value,
    /// The resource's attributes, including the value of `Ref`.
    pub attributes: ResourceAttributeValues,
    /// `DeletionPolicy`.
    pub on_delete: RemovalPolicy,
    /// `UpdateReplacePolicy`.
    pub on_replace: RemovalPolicy,
    /// The live values of the replacing properties. They are read when a template adds one, which may only say what is so.
    #[serde(skip)]
    pub inherent: Value,
}

/// The kind of a change.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[allow(missing_docs, reason = "these are AWS's names")]
pub enum ChangeAction {
    Add,
    Modify,
    Remove,
}

/// Whether a CloudFormation change replaces the resource with a new one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[allow(missing_docs, reason = "these are AWS's names")]
pub enum ReplacementRequirement {
    False,
    Conditional,
    True,
}

/// The change of one resource.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct ResourceChange {
    /// The resource's logical id in the template.
    pub id: String,
    /// The CloudFormation resource type's name.
    pub kind: String,
    /// The kind of change.
    pub action: ChangeAction,
    /// The properties that change or may change, each with whether that replaces the resource.
    pub properties: BTreeMap<String, ReplacementRequirement>,
    /// The fate of the old resource, if it is removed or replaced.
    pub policy: RemovalPolicy,
}

impl ResourceChange {
    /// The most severe replacement that any changed property requires.
    #[must_use]
    pub fn replacement(&self) -> ReplacementRequirement {
        self.properties
            .values()
            .max()
            .copied()
            .unwrap_or(ReplacementRequirement::False)
    }
}

fn replacement(old: &DeployedResource, new: &Value, property: &str) -> ReplacementRequirement {
    match ResourceLifecycleDefinition::named(&old.kind) {
        Some(own) if !own.may_replace(property) => ReplacementRequirement::False,
        Some(own) if !is_unknown(&new[property]) && own.replaces(property, old, new) => {
            ReplacementRequirement::True
        }
        Some(_) if !is_unknown(&new[property]) => ReplacementRequirement::False,
        // Replacement is uncertain if it depends on an unknown value, on a forwarded service, or on a nested template.
        _ => ReplacementRequirement::Conditional,
    }
}

/// Computes the change set that brings a stack's deployed resources in line with the template.
pub fn changes(
    template: &ValidatedTemplate<'_>,
    mut deployed: BTreeMap<&str, &DeployedResource>,
) -> Result<Vec<ResourceChange>> {
    let mut known = BTreeMap::new();
    let mut all = Vec::new();
    let mut retuned = BTreeSet::new();
    for declared in &template.resources {
        let mut change = ResourceChange {
            id: declared.id.clone(),
            kind: declared.kind.clone(),
            action: ChangeAction::Modify,
            properties: BTreeMap::new(),
            policy: declared.on_replace,
        };
        let Some(old) = deployed.remove(declared.id.as_str()) else {
            all.push(ResourceChange {
                action: ChangeAction::Add,
                ..change
            });
            continue;
        };
        if old.kind != declared.kind {
            bail!(
                "Resources/{}: Update of resource type is not permitted.",
                declared.id
            );
        }
        let own = ResourceLifecycleDefinition::named(&old.kind);
        let new = template.preview(&declared.id, &known)?;
        for name in differing(&old.properties, &new) {
            change
                .properties
                .insert(name.to_owned(), replacement(old, &new, name));
        }
        let group = own.and_then(ResourceLifecycleDefinition::parameter_group_property);
        if let Some(group) =
            group.filter(|_| declared.depends_on.iter().any(|id| retuned.contains(id)))
        {
            // New parameters may restart it.
            change
                .properties
                .entry(group.into())
                .or_insert(ReplacementRequirement::False);
            retuned.insert(&declared.id);
        } else if own.is_some_and(ResourceLifecycleDefinition::is_parameter_group)
            && !change.properties.is_empty()
        {
            retuned.insert(&declared.id);
        }
        if old.kind == "AWS::CloudFormation::Stack" {
            // A nested stack always counts as changed: the same URL may hold a new template.
            change
                .properties
                .insert("TemplateURL".into(), ReplacementRequirement::Conditional);
        }
        if change.replacement() == ReplacementRequirement::False {
            let mut attributes = old.attributes.clone();
            attributes.retain(|attribute, _| {
                !own.is_some_and(|own| {
                    change
                        .properties
                        .keys()
                        .any(|name| own.changes_attribute(name, attribute))
                })
            });
            known.insert(declared.id.clone(), attributes);
        }
        if !change.properties.is_empty()
            || (old.on_delete, old.on_replace) != (declared.on_delete, declared.on_replace)
        {
            all.push(change);
        }
    }
    all.extend(deployed.into_iter().map(|(id, old)| ResourceChange {
        id: id.to_owned(),
        kind: old.kind.clone(),
        action: ChangeAction::Remove,
        properties: BTreeMap::new(),
        policy: old.on_delete,
    }));
    Ok(all)
}
