//! A checked template: the resources that its conditions leave, in the order of their dependencies.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::error::{Result, TemplateError, bail};
use crate::evaluate::{
    ExpressionEvaluator, ExpressionInputs, REF, ResourceAttributeValues, is_unknown,
};
use crate::json_values::{fields, items, text};
use crate::parse::check_bounds;
use crate::schedule::{add_dependencies_by_name, lane};
use crate::types::ResourceLifecycleDefinition;

/// Maximum resources in a template: twice AWS's quota.
const RESOURCES_MAX: usize = 1_000;
const SECTIONS: [&str; 11] = [
    "AWSTemplateFormatVersion",
    "Conditions",
    "Description",
    "Globals",
    "Mappings",
    "Metadata",
    "Outputs",
    "Parameters",
    "Resources",
    "Rules",
    "Transform",
];
const RESOURCE_FIELDS: [&str; 13] = [
    "Condition",
    "Connectors",
    "CreationPolicy",
    "DeletionPolicy",
    "DependsOn",
    "Description",
    "IgnoreGlobals",
    "Metadata",
    "Properties",
    "Type",
    "UpdatePolicy",
    "UpdateReplacePolicy",
    "Version",
];

/// `DeletionPolicy` or `UpdateReplacePolicy`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[allow(missing_docs, reason = "these are AWS's names")]
pub enum RemovalPolicy {
    #[default]
    Delete,
    Retain,
    RetainExceptOnCreate,
    Snapshot,
}

/// One resource of a template.
#[derive(Debug, Clone)]
pub struct DeclaredResource {
    /// The resource's logical id in the template.
    pub id: String,
    /// The CloudFormation resource type's name.
    pub kind: String,
    /// The resources that must exist first.
    pub depends_on: BTreeSet<String>,
    /// Resources with the same lane are deployed one after another.
    pub(crate) lane: Option<String>,
    /// The names of this resource's attributes that the template reads. `REF`, which stands for the value of `Ref`, is always
    /// included.
    pub attributes: BTreeSet<String>,
    /// `DeletionPolicy`.
    pub on_delete: RemovalPolicy,
    /// `UpdateReplacePolicy`.
    pub on_replace: RemovalPolicy,
}

/// One output of a stack.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[allow(missing_docs, reason = "these are AWS's names")]
pub struct StackOutput {
    pub key: String,
    pub value: String,
    pub description: Option<String>,
    pub export: Option<String>,
}

/// A template with its parameters.
#[derive(Debug)]
pub struct ValidatedTemplate<'a> {
    document: &'a Value,
    environment: ExpressionInputs,
    conditions: BTreeMap<String, bool>,
    /// The resources, each after those that it depends on.
    pub resources: Vec<DeclaredResource>,
    /// The names of the other stacks' exports that the template imports.
    pub imports: BTreeSet<String>,
}

impl<'a> ValidatedTemplate<'a> {
    /// Validates a template's structure, as far as that needs no parameter values.
    pub fn check_form(document: &Value) -> Result<()> {
        check_bounds(document)?;
        if let Some((name, _)) =
            fields(document).find(|(name, _)| !SECTIONS.contains(&name.as_str()))
        {
            bail!("Invalid template property or properties [{name}]");
        }
        if !(1..=RESOURCES_MAX).contains(&fields(&document["Resources"]).count()) {
            bail!("From 1 to {RESOURCES_MAX} Resources members must be defined.");
        }
        if fields(&document["Parameters"]).count() > RESOURCES_MAX {
            bail!("At most {RESOURCES_MAX} Parameters may be defined.");
        }
        for (id, resource) in
            fields(&document["Resources"]).filter(|(id, _)| !id.starts_with("Fn::"))
        {
            if !(1..=255).contains(&id.len())
                || !id.bytes().all(|byte| byte.is_ascii_alphanumeric())
            {
                bail!("Resource name {id:.255} is non alphanumeric.");
            }
            if !resource["Type"].is_string() {
                bail!("Resources/{id}: Every Resources object must contain a Type member.");
            }
            // Reject unknown resource attributes: ignoring a misspelt DeletionPolicy could lose data.
            if let Some((name, _)) =
                fields(resource).find(|(name, _)| !RESOURCE_FIELDS.contains(&name.as_str()))
            {
                bail!("Resources/{id}: Invalid template resource property '{name}'");
            }
        }
        Ok(())
    }

    /// Validates a template, as far as that is possible before any of its resources exists.
    pub fn new(document: &'a Value, environment: ExpressionInputs) -> Result<Self> {
        ValidatedTemplate::check_form(document)?;
        let nothing = BTreeMap::new();
        let mut evaluator = ExpressionEvaluator::new(document, &environment, &nothing);
        evaluator.settle_conditions()?;
        for (name, rule) in fields(&evaluator.evaluate(&document["Rules"])?)
            .filter(|(_, rule)| rule["RuleCondition"] != false)
        {
            if let Some(failed) = items(&rule["Assertions"])
                .iter()
                .find(|assertion| assertion["Assert"] == false)
            {
                bail!(
                    "Rules/{name}: The assertion failed. {}",
                    text(&failed["AssertDescription"])
                );
            }
        }
        let mut resources = BTreeMap::new();
        let mut references = BTreeSet::new();
        let mut previews = BTreeMap::new();
        for (id, resource) in fields(&document["Resources"]) {
            let declared = declare(&mut evaluator, document, id, resource)
                .map_err(|error| error.at(format_args!("Resources/{id}")))?;
            if let Some((declared, properties)) = declared {
                resources.insert(id.clone(), declared);
                previews.insert(id.clone(), properties);
            }
            references.append(&mut evaluator.references);
        }
        outputs(&mut evaluator, document)?;
        for (id, attribute) in references.into_iter().chain(evaluator.references) {
            let Some(resource) = resources.get_mut(&id) else {
                bail!("Unresolved resource dependencies [{id}]: its condition is false.")
            };
            if ResourceLifecycleDefinition::named(&resource.kind)
                .is_some_and(|own| !own.has_attribute(&attribute))
            {
                bail!(
                    "Resources/{id}: Requested attribute {attribute} does not exist in schema for {}",
                    resource.kind
                );
            }
            resource.attributes.insert(attribute);
        }
        let mut resources = in_order(resources)?;
        add_dependencies_by_name(&mut resources, &previews);
        Ok(ValidatedTemplate {
            document,
            conditions: evaluator.conditions,
            imports: evaluator.imports,
            resources,
            environment,
        })
    }

    fn evaluator<'e>(
        &'e self,
        resources: &'e BTreeMap<String, ResourceAttributeValues>,
    ) -> ExpressionEvaluator<'e> {
        let mut evaluator = ExpressionEvaluator::new(self.document, &self.environment, resources);
        evaluator.conditions.clone_from(&self.conditions);
        evaluator
    }

    /// Evaluates a resource's properties before deployment. Values that depend on resources not yet created are unknown.
    pub fn preview(
        &self,
        id: &str,
        resources: &BTreeMap<String, ResourceAttributeValues>,
    ) -> Result<Value> {
        let mut all = properties(
            &mut self.evaluator(resources),
            &self.document["Resources"][id],
        )?;
        self.environment.relocate(&mut all);
        Ok(all)
    }

    /// A resource's properties, once its dependencies exist.
    pub fn properties(
        &self,
        id: &str,
        resources: &BTreeMap<String, ResourceAttributeValues>,
    ) -> Result<Value> {
        let properties = self.preview(id, resources)?;
        if let Some((name, _)) = fields(&properties).find(|(_, value)| is_unknown(value)) {
            bail!("{name} reads an attribute that has no value.");
        }
        Ok(properties)
    }

    /// The outputs, once all resources exist.
    pub fn outputs(
        &self,
        resources: &BTreeMap<String, ResourceAttributeValues>,
    ) -> Result<Vec<StackOutput>> {
        let all = outputs(&mut self.evaluator(resources), self.document)?
            .into_iter()
            .map(|(key, output)| {
                if is_unknown(&output) {
                    bail!("Outputs/{key}: It reads an attribute that has no value.");
                }
                Ok(StackOutput {
                    key,
                    value: text(&output["Value"]),
                    description: output.get("Description").map(text),
                    export: output["Export"].get("Name").map(text),
                })
            });
        all.collect()
    }
}

fn is_wanted(evaluator: &ExpressionEvaluator<'_>, part: &Value) -> Result<bool> {
    Ok(part["Condition"].is_null() || evaluator.condition(&part["Condition"])? == true)
}

fn properties(evaluator: &mut ExpressionEvaluator<'_>, resource: &Value) -> Result<Value> {
    match evaluator.evaluate(&resource["Properties"])? {
        Value::Null => Ok(json!({})),
        properties @ Value::Object(_) => check_bounds(&properties).map(|()| properties),
        _ => bail!("Properties must be an object."),
    }
}

fn outputs(
    evaluator: &mut ExpressionEvaluator<'_>,
    document: &Value,
) -> Result<Vec<(String, Value)>> {
    let mut all = Vec::new();
    for (key, output) in fields(&document["Outputs"]) {
        let place = |error: TemplateError| error.at(format_args!("Outputs/{key}"));
        if is_wanted(evaluator, output).map_err(place)? {
            all.push((key.clone(), evaluator.evaluate(output).map_err(place)?));
        }
    }
    Ok(all)
}

/// A resource with a preview of its properties; none if its condition is false.
fn declare(
    evaluator: &mut ExpressionEvaluator<'_>,
    document: &Value,
    id: &str,
    resource: &Value,
) -> Result<Option<(DeclaredResource, Value)>> {
    if id.starts_with("Fn::") {
        bail!("It needs a Transform.");
    }
    if !is_wanted(evaluator, resource)? {
        return Ok(None);
    }
    let kind = text(&resource["Type"]);
    let properties = properties(evaluator, resource)?;
    let own = ResourceLifecycleDefinition::named(&kind);
    own.map(|own| own.check(&properties)).transpose()?;
    let mut policy = |name: &str| match serde_json::from_value(evaluator.evaluate(&resource[name])?)
    {
        Ok(Some(RemovalPolicy::Snapshot)) if own.is_some_and(|own| !own.has_snapshots()) => {
            bail!("{name} cannot be Snapshot for {kind}.")
        }
        Ok(Some(policy)) => Ok(policy),
        Ok(None) => Ok(own
            .map(|own| own.default_policy(&properties))
            .unwrap_or_default()),
        Err(error) => bail!("{name}: {error}"),
    };
    let on_delete = policy("DeletionPolicy")?;
    let on_replace = policy("UpdateReplacePolicy")?;
    let mut depends_on = BTreeSet::from_iter(items(&resource["DependsOn"]).iter().map(text));
    if let Some(missing) = depends_on
        .iter()
        .find(|id| document["Resources"].get(id).is_none())
        && !crate::transforms::has_untranslated(document)
    {
        bail!("Unresolved resource dependencies [{missing}]");
    }
    // Infer no dependencies for an untranslated SAM resource. It stands for several resources, so its references could form a
    // false cycle.
    if !kind.starts_with("AWS::Serverless::") {
        depends_on.extend(evaluator.references.iter().map(|(id, _)| id.clone()));
    }
    let declared = DeclaredResource {
        id: id.to_owned(),
        lane: lane(&kind, resource),
        kind,
        depends_on,
        attributes: [REF.to_owned()].into(),
        on_delete,
        on_replace,
    };
    Ok(Some((declared, properties)))
}

fn in_order(mut left: BTreeMap<String, DeclaredResource>) -> Result<Vec<DeclaredResource>> {
    let mut ordered = Vec::new();
    while !left.is_empty() {
        let ready = Vec::from_iter(
            left.values()
                .filter(|resource| !resource.depends_on.iter().any(|id| left.contains_key(id)))
                .map(|resource| resource.id.clone()),
        );
        if ready.is_empty() {
            bail!(
                "Circular dependency between resources: [{}]",
                Vec::from_iter(left.into_keys()).join(", ")
            );
        }
        ordered.extend(ready.iter().filter_map(|id| left.remove(id)));
    }
    Ok(ordered)
}
