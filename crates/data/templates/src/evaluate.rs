//! Expressions. A value that depends on a resource that does not exist yet is *unknown*, and so is each function of it.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Map, Value, json};

use crate::error::{Result, bail};
use crate::intrinsic_functions;
use crate::json_values::{children_mut, fields, items, text, weight};
use crate::parameters::typed;
use crate::parse::WEIGHT_MAX;
use crate::transforms::has_untranslated;

/// The key in a resource's attributes under which the value of `Ref` is stored.
pub const REF: &str = "Ref";
/// The marker in every free-text attribute of a skipped resource.
pub const SKIPPED: &str = "skipped-";
const UNKNOWN: &str = "Fn::Unknown";

/// A CloudFormation resource's attribute values, by name.
pub type ResourceAttributeValues = BTreeMap<String, Value>;

/// The inputs of a template's expressions other than resources: parameters, and other stacks' exports.
#[derive(Debug, Clone, Default)]
pub struct ExpressionInputs {
    /// Parameters, and the pseudo parameters that vary, such as `AWS::Region`.
    pub parameters: BTreeMap<String, String>,
    /// The exports of other stacks.
    pub exports: BTreeMap<String, String>,
    /// The region that stands in for `AWS::Region`, if that does not run.
    pub serving_region: Option<String>,
}

impl ExpressionInputs {
    /// Puts the serving region into the zones, ARNs and replicas that name `AWS::Region`. Names that only contain it stay.
    pub(crate) fn relocate(&self, properties: &mut Value) {
        let Some((serving, claimed)) = self
            .serving_region
            .as_ref()
            .zip(self.parameters.get("AWS::Region"))
        else {
            return;
        };
        let mut waiting = vec![properties];
        while let Some(value) = waiting.pop() {
            match value {
                Value::String(whole) => match whole.strip_prefix(claimed) {
                    Some(zone @ ("" | "a" | "b" | "c")) => *whole = format!("{serving}{zone}"),
                    _ => *whole = whole.replace(&format!(":{claimed}:"), &format!(":{serving}:")),
                },
                other => waiting.extend(children_mut(other)),
            }
        }
    }
}

fn unknown() -> Value {
    json!({ UNKNOWN: true })
}

pub(crate) fn is_unknown(value: &Value) -> bool {
    match value {
        Value::Array(items) => items.iter().any(is_unknown),
        other => fields(other).any(|(name, field)| name == UNKNOWN || is_unknown(field)),
    }
}

pub(crate) struct ExpressionEvaluator<'a> {
    document: &'a Value,
    environment: &'a ExpressionInputs,
    resources: &'a BTreeMap<String, ResourceAttributeValues>,
    pub(crate) conditions: BTreeMap<String, bool>,
    /// The resources and attributes that the evaluated expressions have referred to.
    pub(crate) references: BTreeSet<(String, String)>,
    pub(crate) imports: BTreeSet<String>,
    /// The total size of function results so far. It is limited, because nested functions can multiply their input.
    spent: usize,
}

impl<'a> ExpressionEvaluator<'a> {
    pub(crate) fn new(
        document: &'a Value,
        environment: &'a ExpressionInputs,
        resources: &'a BTreeMap<String, ResourceAttributeValues>,
    ) -> Self {
        ExpressionEvaluator {
            document,
            environment,
            resources,
            conditions: BTreeMap::new(),
            references: BTreeSet::new(),
            imports: BTreeSet::new(),
            spent: 0,
        }
    }

    /// Evaluates all conditions iteratively, so that a long chain of them cannot overflow the stack.
    pub(crate) fn settle_conditions(&mut self) -> Result<()> {
        let mut open = Vec::from_iter(fields(&self.document["Conditions"]));
        while let Some(&(first, _)) = open.first() {
            let before = open.len();
            for (name, expression) in &open {
                if let Value::Bool(holds) = self
                    .evaluate(expression)
                    .map_err(|error| error.at(format_args!("Conditions/{name}")))?
                {
                    self.conditions.insert((*name).clone(), holds);
                }
            }
            open.retain(|(name, _)| !self.conditions.contains_key(*name));
            if open.len() == before {
                bail!(
                    "Conditions/{first}: It is circular, reads a resource, or is not a condition."
                );
            }
        }
        Ok(())
    }

    pub(crate) fn condition(&self, name: &Value) -> Result<Value> {
        let name = text(name);
        if self.document["Conditions"].get(&name).is_none() {
            bail!("Unresolved condition dependency {name}");
        }
        Ok(self
            .conditions
            .get(&name)
            .map_or_else(unknown, |holds| json!(holds)))
    }

    pub(crate) fn evaluate(&mut self, expression: &Value) -> Result<Value> {
        match expression {
            Value::Array(list) => list
                .iter()
                .map(|item| self.evaluate(item))
                .filter(|item| !matches!(item, Ok(Value::Null)))
                .collect(),
            Value::Object(all) => {
                let mut evaluated = Map::new();
                for (name, field) in all {
                    let is_function = name == REF
                        || name.starts_with("Fn::")
                        || (name == "Condition" && field.is_string());
                    if is_function && all.len() == 1 {
                        let result = self.call(name, field)?;
                        return self.spend(result);
                    }
                    evaluated.insert(name.clone(), self.evaluate(field)?);
                }
                evaluated.retain(|_, field| !field.is_null());
                Ok(evaluated.into())
            }
            scalar => self.spend(scalar.clone()),
        }
    }

    fn spend(&mut self, value: Value) -> Result<Value> {
        self.spent += weight(&value);
        if self.spent > 2 * WEIGHT_MAX {
            bail!("Functions expand to more than {} bytes.", 2 * WEIGHT_MAX);
        }
        Ok(value)
    }

    fn call(&mut self, name: &str, argument: &Value) -> Result<Value> {
        match (name, items(argument)) {
            ("Fn::If", [condition, yes, no]) => {
                return match self.condition(condition)? {
                    Value::Bool(holds) => self.evaluate(if holds { yes } else { no }),
                    unknown => Ok(unknown),
                };
            }
            ("Fn::Sub", [pattern, ..]) => {
                let variables = fields(&argument[1])
                    .map(|(name, value)| Ok((name.as_str(), self.evaluate(value)?)))
                    .collect::<Result<_>>()?;
                if let Value::String(pattern) = self.evaluate(pattern)? {
                    return self.substitute(&pattern, &variables);
                }
            }
            ("Fn::Transform", _) => bail!("Quorate offers no custom macros, only AWS::Include."),
            // These CloudFormation rule functions look up EC2 resources, so their value is unknown here.
            ("Fn::ValueOf" | "Fn::ValueOfAll" | "Fn::RefAll", _) => return Ok(unknown()),
            _ => {
                let argument = self.evaluate(argument)?;
                if is_unknown(&argument) {
                    return Ok(unknown());
                }
                if let Some(result) = self
                    .look_up(name, &argument)?
                    .or_else(|| intrinsic_functions::apply(name, &argument))
                {
                    return Ok(result);
                }
                // A placeholder is no list, network or ARN that could be taken apart, so its parts are placeholders too.
                if ["Fn::Select", "Fn::Join", "Fn::Cidr"].contains(&name)
                    && text(&argument).contains(SKIPPED)
                {
                    return Ok(json!(format!("{SKIPPED}value")));
                }
            }
        }
        bail!("{name} is not a function, or cannot take these arguments.")
    }

    fn look_up(&mut self, name: &str, argument: &Value) -> Result<Option<Value>> {
        Ok(Some(match (name, items(argument)) {
            (REF | "Fn::GetAtt", [Value::String(name)]) => self.variable(name)?,
            ("Fn::GetAtt", parts @ [_, _, ..]) => {
                self.variable(&Vec::from_iter(parts.iter().map(text)).join("."))?
            }
            ("Condition", [name]) => self.condition(name)?,
            ("Fn::FindInMap", [map, top, second, ..]) => {
                let found = self.document["Mappings"][text(map)][text(top)].get(text(second));
                let Some(found) = found.or(argument.get(3).map(|options| &options["DefaultValue"]))
                else {
                    bail!("Unable to get mapping for {map}::{top}::{second}")
                };
                found.clone()
            }
            ("Fn::ImportValue", [Value::String(name)]) => {
                let Some(value) = self.environment.exports.get(name) else {
                    bail!("No export named {name} found.")
                };
                self.imports.insert(name.clone());
                json!(value)
            }
            ("Fn::GetAZs", _) => {
                let region = if text(argument).is_empty() {
                    text(&self.variable("AWS::Region")?)
                } else {
                    text(argument)
                };
                json!(['a', 'b', 'c'].map(|zone| format!("{region}{zone}")))
            }
            _ => return Ok(None),
        }))
    }

    /// Resolves a name: a parameter, a resource, or `Resource.Attribute`.
    fn variable(&mut self, name: &str) -> Result<Value> {
        if let Some(value) = self.environment.parameters.get(name) {
            return Ok(typed(&self.document["Parameters"][name], value));
        }
        let (resource, attribute) = name.split_once('.').unwrap_or((name, REF));
        Ok(match name {
            "AWS::NoValue" => Value::Null,
            "AWS::Partition" => json!("aws"),
            "AWS::URLSuffix" => json!("amazonaws.com"),
            "AWS::NotificationARNs" => json!([]),
            _ if self.document["Resources"].get(resource).is_some() => {
                self.references
                    .insert((resource.to_owned(), attribute.to_owned()));
                self.resources
                    .get(resource)
                    .and_then(|known| known.get(attribute))
                    .cloned()
                    .unwrap_or_else(unknown)
            }
            // Use a placeholder: the missing resource may be one that SAM's translator would generate.
            _ if has_untranslated(self.document) => json!(format!("{SKIPPED}{resource}")),
            _ => bail!("Unresolved resource dependencies [{resource}]"),
        })
    }

    fn substitute(
        &mut self,
        mut pattern: &str,
        variables: &BTreeMap<&str, Value>,
    ) -> Result<Value> {
        let mut result = String::new();
        let mut is_known = true;
        while let Some((before, rest)) = pattern.split_once("${")
            && let Some((name, after)) = rest.split_once('}')
        {
            result += before;
            if let Some(literal) = rest.strip_prefix('!') {
                result += "${";
                pattern = literal;
                continue;
            }
            let value = match variables.get(name.trim()) {
                Some(value) => value.clone(),
                None => self.variable(name.trim())?,
            };
            is_known &= !is_unknown(&value);
            result += &text(&self.spend(value)?);
            pattern = after;
        }
        Ok(if is_known {
            json!(result + pattern)
        } else {
            unknown()
        })
    }
}
