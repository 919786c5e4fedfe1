//! Plans a PartiQL statement's access path, from the keys that its WHERE clause names.
//!
//! Owns how a condition is split into a key condition and a residual filter. Must not know where items are.

use std::collections::BTreeMap;
use std::ops::Range;

use crate::expression::{ConditionInstruction, ConditionPredicate, ExpressionComparator, Operand};
use crate::{AttributeValue, Condition, Item, KeyCondition, SortKeyCondition, ValidationError};

/// The most key lookups or queries that one PartiQL statement may expand to.
const READS_MAX: usize = 50;
/// Maximum keys joined by OR. No statement is long enough to name more.
const ALTERNATIVES_MAX: usize = 2_048;

/// The access path for a condition.
#[derive(Debug, Clone, PartialEq)]
pub enum KeyAccessPlan {
    /// Lookups by full key. In a table, each key has at most one item.
    Items {
        /// The primary keys to look up, in the order of the WHERE clause and without duplicates.
        keys: Vec<Item>,
        /// The residual filter for each item.
        rest: Condition,
    },
    /// The statement runs as one query for each partition key that its WHERE clause names.
    Partitions {
        /// The key condition of each query.
        queries: Vec<KeyCondition>,
        /// The rest of the WHERE clause, which filters the items that the queries return.
        rest: Condition,
    },
    /// A full scan, with the entire condition as its filter.
    Scan,
}

/// The one item that a WHERE clause names.
#[derive(Debug, Clone, PartialEq)]
pub struct SingleItemTarget {
    /// The full primary key of the item that the WHERE clause selects.
    pub key: Item,
    /// The rest of the WHERE clause, which the item must also satisfy.
    pub rest: Condition,
    /// The key attributes that the WHERE clause requires to equal two different values. The second comparison stays in the residual
    /// condition, `rest`.
    pub doubtful: Vec<String>,
}

/// The operators with which a single-item PartiQL statement may specify its key attributes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SingleItemKeyOperators {
    /// Each key attribute must be compared with `=`. This applies to writes.
    Equality,
    /// Each key attribute must be compared with `=`, or with an IN list of one value. This applies to reads.
    OneValue,
}

/// The single item that a PartiQL WHERE clause selects by its full key; `None` if it does not select exactly one.
#[must_use]
pub fn named_item<'a>(
    condition: &Condition,
    names: impl IntoIterator<Item = &'a str>,
    naming: SingleItemKeyOperators,
) -> Option<SingleItemTarget> {
    let conjuncts = conjuncts(condition);
    let mut used = Vec::new();
    let mut key = Item::new();
    let mut doubtful = Vec::new();
    for name in names {
        let mut given: Option<AttributeValue> = None;
        for (number, conjunct) in conjuncts.iter().enumerate() {
            let test = single_test(condition, conjunct);
            let listed = matches!(test, Some(ConditionPredicate::In(..)));
            if listed && naming == SingleItemKeyOperators::Equality {
                continue;
            }
            let values = test.and_then(|test| values_of(condition, test, name));
            let Some(value) = values.and_then(|mut v| v.pop().filter(|_| v.is_empty())) else {
                continue;
            };
            match &given {
                None => given = Some(value),
                Some(first) if *first == value => {}
                Some(_) => {
                    doubtful.push(name.to_owned());
                    continue;
                }
            }
            used.push(number);
        }
        key.insert(name.to_owned(), given?);
    }
    let rest = rest(condition, &conjuncts, &used);
    Some(SingleItemTarget {
        key,
        rest,
        doubtful,
    })
}

/// Chooses the access path for `condition`: key lookups, queries or a scan. The key attributes are listed in schema order.
///
/// # Errors
/// When lists of values name more than 50 keys or partitions, or one of them twice.
pub fn plan_keys(
    condition: &Condition,
    hash_names: &[String],
    range_names: &[String],
) -> Result<KeyAccessPlan, ValidationError> {
    let conjuncts = conjuncts(condition);
    let mut used = Vec::new();
    let mut hashes: Vec<Item> = vec![Item::new()];
    for name in hash_names {
        let Some((number, values)) = equalities(condition, &conjuncts, name) else {
            return plan_alternatives(condition, hash_names, range_names);
        };
        used.push(number);
        hashes = with_each(&hashes, name, &values, READS_MAX)?;
    }
    let mut ranges: Vec<Item> = vec![Item::new()];
    let mut equal_names = 0;
    for name in range_names {
        let Some((number, values)) = equalities(condition, &conjuncts, name) else {
            break;
        };
        used.push(number);
        ranges = with_each(&ranges, name, &values, READS_MAX)?;
        equal_names += 1;
    }
    if hashes.len() * ranges.len() > READS_MAX {
        return Err(too_many_reads());
    }
    if equal_names == range_names.len() {
        let keys = merged(&hashes, &ranges).collect();
        let rest = rest(condition, &conjuncts, &used);
        return Ok(KeyAccessPlan::Items { keys, rest });
    }
    let next = &range_names[equal_names];
    let last = inequality(condition, &conjuncts, next);
    used.extend(last.as_ref().map(|(number, _)| *number));
    let last = last.map(|(_, sort)| (next.clone(), sort));
    let queries = merged(&hashes, &ranges)
        .map(|key| query(&key, hash_names, &range_names[..equal_names], last.clone()))
        .collect();
    let rest = rest(condition, &conjuncts, &used);
    Ok(KeyAccessPlan::Partitions { queries, rest })
}

/// Plans a WHERE clause whose partition keys are joined by OR. It needs no scan: each partition is queried, with the whole
/// condition as its filter.
fn plan_alternatives(
    condition: &Condition,
    hash_names: &[String],
    range_names: &[String],
) -> Result<KeyAccessPlan, ValidationError> {
    let mut keys = vec![Item::new()];
    for name in hash_names {
        let Some(values) = possible_values(condition, name) else {
            return Ok(KeyAccessPlan::Scan);
        };
        keys = with_each(&keys, name, &values, ALTERNATIVES_MAX)?;
    }
    let rest = condition.clone();
    if range_names.is_empty() {
        return Ok(KeyAccessPlan::Items { keys, rest });
    }
    let queries = keys
        .iter()
        .map(|key| query(key, hash_names, &[], None))
        .collect();
    Ok(KeyAccessPlan::Partitions { queries, rest })
}

/// The distinct values that the condition allows for an attribute; none if it is unrestricted.
fn possible_values(condition: &Condition, name: &str) -> Option<Vec<AttributeValue>> {
    let mut stack: Vec<Option<Vec<AttributeValue>>> = Vec::new();
    for step in &condition.steps {
        let values = match step {
            ConditionInstruction::Test(test) => values_of(condition, test, name),
            ConditionInstruction::Not => stack.pop()?.and(None),
            ConditionInstruction::And => stack.pop()?.or(stack.pop()?),
            ConditionInstruction::Or => stack.pop()?.zip(stack.pop()?).map(|(right, mut left)| {
                left.extend(right);
                left
            }),
        };
        stack.push(values);
    }
    let mut distinct = Vec::new();
    for value in stack.pop()?? {
        if !distinct.contains(&value) {
            distinct.push(value);
        }
    }
    Some(distinct)
}

fn too_many_reads() -> ValidationError {
    ValidationError::new("Too many decomposed read operations for a given query.")
}

fn query(
    key: &Item,
    hash_names: &[String],
    equal_names: &[String],
    last: Option<(String, SortKeyCondition)>,
) -> KeyCondition {
    let pick = |names: &[String]| -> Vec<(String, AttributeValue)> {
        let value = |name: &String| Some((name.clone(), key.get(name)?.clone()));
        names.iter().filter_map(value).collect()
    };
    let mut range_equals = pick(equal_names);
    // The last sort key attribute that has a condition becomes the range condition, even if that is an equality.
    let range = last.or_else(|| {
        let (name, value) = range_equals.pop()?;
        Some((name, SortKeyCondition::Eq(value)))
    });
    KeyCondition {
        hash: pick(hash_names),
        range_equals,
        range,
    }
}

/// The cross product of `items` and `values`, unless it is too large.
fn with_each(
    items: &[Item],
    name: &str,
    values: &[AttributeValue],
    max: usize,
) -> Result<Vec<Item>, ValidationError> {
    if items.len().saturating_mul(values.len()) > max {
        return Err(too_many_reads());
    }
    let twice = |(at, value)| values[..at].contains(value);
    if values.iter().enumerate().any(twice) {
        return Err(ValidationError::new(
            "Overlapping conditions with range keys are not supported in where clause",
        ));
    }
    let with = |item: &Item, value: &AttributeValue| {
        let mut item = item.clone();
        item.insert(name.to_owned(), value.clone());
        item
    };
    let each = |item| values.iter().map(move |value| with(item, value));
    Ok(items.iter().flat_map(each).collect())
}

fn merged<'a>(hashes: &'a [Item], ranges: &'a [Item]) -> impl Iterator<Item = Item> + 'a {
    hashes.iter().flat_map(move |hash| {
        ranges.iter().map(move |range| {
            let both = hash.iter().chain(range);
            both.map(|(name, value)| (name.clone(), value.clone()))
                .collect::<BTreeMap<_, _>>()
        })
    })
}

/// The range of postfix steps of each top-level AND term, from left to right.
fn conjuncts(condition: &Condition) -> Vec<Range<usize>> {
    let starts = starts(&condition.steps);
    let mut found = Vec::new();
    let mut waiting: Vec<usize> = condition.steps.len().checked_sub(1).into_iter().collect();
    while let Some(last) = waiting.pop() {
        match condition.steps[last] {
            ConditionInstruction::And if last > 0 => {
                // In postfix order, the right operand ends just before the AND, and the left operand just before the right one
                // starts.
                waiting.extend(starts[last - 1].checked_sub(1));
                waiting.push(last - 1);
            }
            _ => found.push(starts[last]..last + 1),
        }
    }
    found.reverse();
    found
}

/// For each step of a postfix condition, the index at which the subexpression that it ends begins.
fn starts(steps: &[ConditionInstruction]) -> Vec<usize> {
    let mut starts: Vec<usize> = Vec::with_capacity(steps.len());
    let mut stack: Vec<usize> = Vec::new();
    for (number, step) in steps.iter().enumerate() {
        let start = match step {
            ConditionInstruction::Test(_) => number,
            ConditionInstruction::Not => stack.pop().unwrap_or(number),
            ConditionInstruction::And | ConditionInstruction::Or => {
                stack.pop();
                stack.pop().unwrap_or(number)
            }
        };
        starts.push(start);
        stack.push(start);
    }
    starts
}

fn single_test<'a>(
    condition: &'a Condition,
    conjunct: &Range<usize>,
) -> Option<&'a ConditionPredicate> {
    match &condition.steps[conjunct.clone()] {
        [ConditionInstruction::Test(test)] => Some(test),
        _ => None,
    }
}

fn is_attribute(operand: &Operand, name: &str) -> bool {
    matches!(operand, Operand::Path(path) if path.steps.is_empty() && path.attribute == name)
}

fn value(condition: &Condition, operand: &Operand) -> Option<AttributeValue> {
    match operand {
        Operand::Value(id) => condition.values.get(*id).cloned(),
        _ => None,
    }
}

/// Finds the first conjunct that restricts the attribute to one value or a list of values.
fn equalities(
    condition: &Condition,
    conjuncts: &[Range<usize>],
    name: &str,
) -> Option<(usize, Vec<AttributeValue>)> {
    conjuncts.iter().enumerate().find_map(|(number, conjunct)| {
        let test = single_test(condition, conjunct)?;
        Some((number, values_of(condition, test, name)?))
    })
}

/// The values that a predicate allows for the attribute.
fn values_of(
    condition: &Condition,
    test: &ConditionPredicate,
    name: &str,
) -> Option<Vec<AttributeValue>> {
    match test {
        ConditionPredicate::Compare(ExpressionComparator::Eq, a, b) if is_attribute(a, name) => {
            Some(vec![value(condition, b)?])
        }
        ConditionPredicate::Compare(ExpressionComparator::Eq, a, b) if is_attribute(b, name) => {
            Some(vec![value(condition, a)?])
        }
        ConditionPredicate::In(a, operands) if is_attribute(a, name) => operands
            .iter()
            .map(|operand| value(condition, operand))
            .collect(),
        _ => None,
    }
}

/// Finds the first conjunct that can serve as a range condition on the attribute.
fn inequality(
    condition: &Condition,
    conjuncts: &[Range<usize>],
    name: &str,
) -> Option<(usize, SortKeyCondition)> {
    conjuncts.iter().enumerate().find_map(|(number, conjunct)| {
        let sort = match single_test(condition, conjunct)? {
            ConditionPredicate::Compare(comparator, a, b) if is_attribute(a, name) => {
                compared(*comparator, value(condition, b)?)?
            }
            ConditionPredicate::Compare(comparator, a, b) if is_attribute(b, name) => {
                compared(comparator.mirrored(), value(condition, a)?)?
            }
            ConditionPredicate::Between(a, low, high) if is_attribute(a, name) => {
                SortKeyCondition::Between(value(condition, low)?, value(condition, high)?)
            }
            ConditionPredicate::BeginsWith(a, prefix) if is_attribute(a, name) => {
                SortKeyCondition::BeginsWith(value(condition, prefix)?)
            }
            _ => return None,
        };
        Some((number, sort))
    })
}

fn compared(comparator: ExpressionComparator, value: AttributeValue) -> Option<SortKeyCondition> {
    match comparator {
        ExpressionComparator::Lt => Some(SortKeyCondition::Lt(value)),
        ExpressionComparator::Le => Some(SortKeyCondition::Le(value)),
        ExpressionComparator::Gt => Some(SortKeyCondition::Gt(value)),
        ExpressionComparator::Ge => Some(SortKeyCondition::Ge(value)),
        ExpressionComparator::Eq => Some(SortKeyCondition::Eq(value)),
        ExpressionComparator::Ne => None,
    }
}

/// The conjunction of the unused conjuncts: the residual filter.
fn rest(condition: &Condition, conjuncts: &[Range<usize>], used: &[usize]) -> Condition {
    let mut steps = Vec::new();
    for (number, conjunct) in conjuncts.iter().enumerate() {
        if used.contains(&number) {
            continue;
        }
        let is_first = steps.is_empty();
        steps.extend(condition.steps[conjunct.clone()].iter().cloned());
        if !is_first {
            steps.push(ConditionInstruction::And);
        }
    }
    Condition {
        steps,
        values: condition.values.clone(),
    }
}
