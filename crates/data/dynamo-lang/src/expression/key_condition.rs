//! `KeyConditionExpression`: selects one partition, and a range of its sort keys.
//!
//! Owns the rules that a key condition has beyond those of any condition. Must not know the keys' types, nor where a partition is.

use serde::{Deserialize, Serialize};

use super::condition::{Condition, ConditionInstruction, ConditionPredicate, Operand};
use super::condition_validation;
use super::kind::ExpressionKind;
use super::parser::ExpressionParser;
use super::placeholders::Placeholders;
use super::syntax_tree::{ExpressionComparator, SyntaxNode, SyntaxNodeId};
use crate::{AttributeValue, DocumentPath, ValidationError};

/// The condition on the last sort key attribute.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub enum SortKeyCondition {
    /// The sort key equals the value (`=`).
    Eq(AttributeValue),
    /// The sort key is less than the value (`<`).
    Lt(AttributeValue),
    /// The sort key is less than or equal to the value (`<=`).
    Le(AttributeValue),
    /// The sort key is greater than the value (`>`).
    Gt(AttributeValue),
    /// The sort key is greater than or equal to the value (`>=`).
    Ge(AttributeValue),
    /// `BETWEEN`, both bounds included.
    Between(AttributeValue, AttributeValue),
    /// The sort key starts with the value (`begins_with`).
    BeginsWith(AttributeValue),
}

impl SortKeyCondition {
    /// The values that the sort key is compared with.
    pub fn values(&self) -> impl Iterator<Item = &AttributeValue> {
        let (first, second) = match self {
            SortKeyCondition::Eq(value)
            | SortKeyCondition::Lt(value)
            | SortKeyCondition::Le(value)
            | SortKeyCondition::Gt(value)
            | SortKeyCondition::Ge(value)
            | SortKeyCondition::BeginsWith(value) => (value, None),
            SortKeyCondition::Between(low, high) => (low, Some(high)),
        };
        std::iter::once(first).chain(second)
    }
}

/// A query's key condition, split into the conditions on the partition key and on the sort key.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct KeyCondition {
    /// Every hash attribute and its value, in the schema's order.
    pub hash: Vec<(String, AttributeValue)>,
    /// Equality conditions on the leading sort key attributes, in schema order. The last sort key condition is in `range`
    /// instead.
    pub range_equals: Vec<(String, AttributeValue)>,
    /// The name of the last sort key attribute that has a condition, and that condition.
    pub range: Option<(String, SortKeyCondition)>,
}

impl KeyCondition {
    /// Parses and checks `text` for a key of these attributes, each list in the schema's order.
    ///
    /// Whether the values are of the attributes' types is left to the caller.
    ///
    /// # Errors
    /// When AWS rejects the key condition.
    pub fn parse(
        text: &str,
        placeholders: &mut Placeholders,
        hash_names: &[String],
        range_names: &[String],
    ) -> Result<KeyCondition, ValidationError> {
        let conditions = parse_unbound(text, placeholders)?;
        KeyCondition::bind(conditions, hash_names, range_names)
    }

    /// Matches conditions, each on a different attribute, to the attributes of the key schema.
    ///
    /// # Errors
    /// When a key attribute's condition is missing, superfluous, or not allowed for that attribute.
    pub(crate) fn bind(
        mut conditions: Vec<(String, SortKeyCondition)>,
        hash_names: &[String],
        range_names: &[String],
    ) -> Result<KeyCondition, ValidationError> {
        let count = conditions.len();
        let most = hash_names.len() + range_names.len();
        if count > most {
            return Err(ValidationError::new(format!(
                "The number of query conditions ({count}) exceeds the number of key attributes defined in the schema ({most})"
            )));
        }
        let mut take = |name: &str| {
            let at = conditions.iter().position(|(found, _)| found == name)?;
            Some(conditions.swap_remove(at).1)
        };
        let mut hash = Vec::with_capacity(hash_names.len());
        for name in hash_names {
            match take(name) {
                Some(SortKeyCondition::Eq(value)) => hash.push((name.clone(), value)),
                Some(_) => return Err(ValidationError::new("Query key condition not supported")),
                None => return Err(missing(name)),
            }
        }
        let ranges: Vec<(&String, Option<SortKeyCondition>)> =
            range_names.iter().map(|name| (name, take(name))).collect();
        if !conditions.is_empty() {
            let first_missing = ranges.iter().find(|(_, condition)| condition.is_none());
            return Err(missing(first_missing.map_or("", |(name, _)| name.as_str())));
        }
        let (range_equals, range) = bind_ranges(ranges)?;
        Ok(KeyCondition {
            hash,
            range_equals,
            range,
        })
    }
}

fn missing(name: &str) -> ValidationError {
    ValidationError::new(format!("Query condition missed key schema element: {name}"))
}

type QuerySortKeyPrefix = (
    Vec<(String, AttributeValue)>,
    Option<(String, SortKeyCondition)>,
);

/// Conditions must cover a prefix of the sort key attributes, and only the last may be other than equality.
fn bind_ranges(
    mut ranges: Vec<(&String, Option<SortKeyCondition>)>,
) -> Result<QuerySortKeyPrefix, ValidationError> {
    while ranges
        .last()
        .is_some_and(|(_, condition)| condition.is_none())
    {
        ranges.pop();
    }
    let Some((last, Some(last_condition))) = ranges.pop() else {
        return Ok((Vec::new(), None));
    };
    let mut equals = Vec::with_capacity(ranges.len());
    let mut unequal = Vec::new();
    for (name, condition) in ranges {
        match condition {
            Some(SortKeyCondition::Eq(value)) => equals.push((name.clone(), value)),
            _ => unequal.push(name.as_str()),
        }
    }
    if unequal.is_empty() {
        return Ok((equals, Some((last.clone(), last_condition))));
    }
    Err(ValidationError::new(format!(
        "RANGE key attributes {} must have equality conditions specified in the query because a condition is present on key attribute {last}",
        unequal.join(", ")
    )))
}

/// Parses a key condition into (attribute, condition) pairs, without checking them against a key schema.
///
/// # Errors
/// When AWS rejects the expression whatever the key schema.
pub(crate) fn parse_unbound(
    text: &str,
    placeholders: &mut Placeholders,
) -> Result<Vec<(String, SortKeyCondition)>, ValidationError> {
    let kind = ExpressionKind::KeyCondition;
    kind.check_size(text)?;
    let mut parser = ExpressionParser::new(text);
    let root = parser.condition().map_err(|what| kind.error(what))?;
    let condition = condition_validation::check(&parser, kind, root, placeholders)
        .map_err(|what| kind.error(what))?;
    check_operators(&parser, root)?;
    let mut conditions: Vec<(String, SortKeyCondition)> = Vec::new();
    for step in &condition.steps {
        if let ConditionInstruction::Test(test) = step {
            let (name, sort) = sort_condition(test, &condition)?;
            if conditions.iter().any(|(known, _)| *known == name) {
                return Err(
                    kind.error("KeyConditionExpressions must only contain one condition per key")
                );
            }
            conditions.push((name, sort));
        }
    }
    Ok(conditions)
}

/// Rejects all operators but AND and the comparisons that are valid in a key condition, outermost first.
fn check_operators(
    parser: &ExpressionParser<'_>,
    root: SyntaxNodeId,
) -> Result<(), ValidationError> {
    let mut waiting = vec![root];
    while let Some(id) = waiting.pop() {
        let refused = match parser.tree.node(id) {
            SyntaxNode::And(left, right) => {
                waiting.extend([*right, *left]);
                continue;
            }
            SyntaxNode::Paren(inner) => {
                waiting.push(*inner);
                continue;
            }
            SyntaxNode::Or(..) => "OR",
            SyntaxNode::Not(_) => "NOT",
            SyntaxNode::In(..) => "IN",
            SyntaxNode::Compare(ExpressionComparator::Ne, ..) => "<>",
            SyntaxNode::Call(name, _) => match parser.tokens.text_of(*name) {
                "begins_with" => continue,
                other => other,
            },
            _ => continue,
        };
        return Err(ValidationError::new(format!(
            "Invalid operator used in KeyConditionExpression: {refused}"
        )));
    }
    Ok(())
}

fn invalid(what: &str) -> ValidationError {
    ValidationError::new(format!(
        "Invalid condition in KeyConditionExpression: {what}"
    ))
}

/// Converts one comparison of a key condition expression to its attribute's name and the condition on that attribute.
fn sort_condition(
    test: &ConditionPredicate,
    condition: &Condition,
) -> Result<(String, SortKeyCondition), ValidationError> {
    match test {
        ConditionPredicate::Compare(comparator, a, b) => {
            let (name, values) = attribute_and_values(&[a, b], condition)?;
            let first_is_path = matches!(a, Operand::Path(_));
            let comparator = if first_is_path {
                *comparator
            } else {
                comparator.mirrored()
            };
            let [value] = values.try_into().map_err(|_| no_attribute())?;
            let sort = match comparator {
                ExpressionComparator::Lt => SortKeyCondition::Lt(value),
                ExpressionComparator::Le => SortKeyCondition::Le(value),
                ExpressionComparator::Gt => SortKeyCondition::Gt(value),
                ExpressionComparator::Ge => SortKeyCondition::Ge(value),
                ExpressionComparator::Eq | ExpressionComparator::Ne => SortKeyCondition::Eq(value),
            };
            Ok((name, sort))
        }
        ConditionPredicate::Between(a, low, high) => {
            check_first("BETWEEN", a)?;
            let (name, values) = attribute_and_values(&[a, low, high], condition)?;
            let [low, high] = values.try_into().map_err(|_| no_attribute())?;
            Ok((name, SortKeyCondition::Between(low, high)))
        }
        ConditionPredicate::BeginsWith(a, b) => {
            check_first("begins_with", a)?;
            let (name, values) = attribute_and_values(&[a, b], condition)?;
            let [value] = values.try_into().map_err(|_| no_attribute())?;
            Ok((name, SortKeyCondition::BeginsWith(value)))
        }
        // `check_operators` has already rejected all other predicates.
        _ => Err(no_attribute()),
    }
}

fn no_attribute() -> ValidationError {
    invalid("No key attribute specified")
}

fn check_first(operator: &str, first: &Operand) -> Result<(), ValidationError> {
    match first {
        Operand::Value(_) => Err(invalid(&format!(
            "{operator} operator must have the key attribute as its first operand"
        ))),
        _ => Ok(()),
    }
}

/// Splits operands into the one path, which must be a top-level attribute, and the rest, which must be constants.
fn attribute_and_values(
    operands: &[&Operand],
    condition: &Condition,
) -> Result<(String, Vec<AttributeValue>), ValidationError> {
    let mut name = None;
    let mut values = Vec::new();
    for operand in operands {
        match operand {
            Operand::Path(_) if name.is_some() => {
                return Err(invalid("Multiple attribute names used in one condition"));
            }
            Operand::Path(path) => name = Some(attribute(path)?),
            Operand::Value(id) => values.extend(condition.values.get(*id).cloned()),
            Operand::Size(_) => {
                return Err(ExpressionKind::KeyCondition
                    .error("KeyConditionExpressions cannot contain nested operations"));
            }
        }
    }
    Ok((name.ok_or_else(no_attribute)?, values))
}

fn attribute(path: &DocumentPath) -> Result<String, ValidationError> {
    if path.steps.is_empty() {
        return Ok(path.attribute.clone());
    }
    Err(ExpressionKind::KeyCondition
        .error("KeyConditionExpressions cannot have conditions on nested attributes"))
}
