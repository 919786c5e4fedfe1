//! Applies DynamoDB update expressions to items.
//!
//! Owns the order in which an update's errors are found, and how updates change lists. Every new value is computed from the item as
//! it was before the update. Must not know the expression's text.

use std::collections::BTreeMap;

use super::parsed_update::{
    ParsedUpdate, SetValueInstruction, UpdateExpressionAction, UpdateExpressionResult,
};
use super::paths::{find, step_into};
use super::projection::Projection;
use super::syntax_tree::ArithmeticOperator;
use crate::{AttributeValue, DocumentPath, Item, PathStep, ValidationError};

/// An error that only evaluation against an item can find.
#[derive(Debug, Clone, PartialEq, Eq)]
enum UpdateEvalError {
    /// An operand has the wrong type.
    Type,
    /// An operand's path does not exist in the item.
    Absent,
    /// An arithmetic result exceeds DynamoDB's number range or precision.
    Number(String),
}

impl UpdateEvalError {
    fn error(self, legacy: bool) -> ValidationError {
        ValidationError::new(match self {
            UpdateEvalError::Type if legacy => "Type mismatch for attribute to update".to_owned(),
            UpdateEvalError::Type => {
                "An operand in the update expression has an incorrect data type".to_owned()
            }
            UpdateEvalError::Absent => {
                "The provided expression refers to an attribute that does not exist in the item"
                    .to_owned()
            }
            UpdateEvalError::Number(message) => message,
        })
    }
}

/// The change to one document path that results from evaluating one action of an update expression.
#[derive(Debug)]
enum EvaluatedPathChange {
    Put(AttributeValue),
    Remove,
    Nothing,
}

/// Applies an update expression to the item `old`. For a missing item, it starts from the attributes in `key`.
pub(crate) fn apply(
    update: &ParsedUpdate,
    old: Option<&Item>,
    key: &Item,
) -> Result<UpdateExpressionResult, ValidationError> {
    let before = old.unwrap_or(key);
    if old.is_none() && !makes_item(update) {
        // The item does not exist, and the update only removes things. AWS accepts that, even with an invalid document path.
        return Ok(UpdateExpressionResult {
            item: key.clone(),
            ..UpdateExpressionResult::default()
        });
    }
    if update
        .actions
        .iter()
        .any(|action| parent_of(before, action.path()) == ParentPathStatus::Wrong)
    {
        return Err(invalid_path());
    }
    let writes: Vec<Result<EvaluatedPathChange, UpdateEvalError>> = update
        .actions
        .iter()
        .map(|action| work_out(update, action, before))
        .collect();
    if writes
        .iter()
        .any(|write| write.as_ref().err() == Some(&UpdateEvalError::Type))
    {
        return Err(UpdateEvalError::Type.error(update.legacy));
    }
    check_sections(update, before, &writes)?;
    let mut puts = Vec::with_capacity(writes.len());
    for (action, write) in update.actions.iter().zip(writes) {
        puts.push((
            action.path(),
            write.map_err(|fault| fault.error(update.legacy))?,
        ));
    }
    let mut item = before.clone();
    write_all(&mut item, puts);
    Ok(report(update, old, item))
}

fn invalid_path() -> ValidationError {
    ValidationError::new(
        "The document path provided in the update expression is invalid for update",
    )
}

/// Returns the first error of an update expression, checking its clauses from last to first. Within a clause, unwritable paths are
/// reported before missing attributes.
fn check_sections(
    update: &ParsedUpdate,
    before: &Item,
    writes: &[Result<EvaluatedPathChange, UpdateEvalError>],
) -> Result<(), ValidationError> {
    let mut end = update.actions.len();
    while end > 0 {
        let kind = std::mem::discriminant(&update.actions[end - 1]);
        let start = update.actions[..end]
            .iter()
            .rposition(|action| std::mem::discriminant(action) != kind)
            .map_or(0, |last_other| last_other + 1);
        let mut section = update.actions[start..end].iter();
        if section.any(|action| parent_of(before, action.path()) != ParentPathStatus::Ready) {
            return Err(invalid_path());
        }
        if writes[start..end]
            .iter()
            .any(|write| write.as_ref().err() == Some(&UpdateEvalError::Absent))
        {
            return Err(UpdateEvalError::Absent.error(update.legacy));
        }
        end = start;
    }
    Ok(())
}

/// Whether the parent of a document path exists, so that a value can be written there.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum ParentPathStatus {
    /// The path's parent exists and has the right type.
    Ready,
    /// The map or list that should contain the path's last step does not exist in the item.
    Absent,
    /// The parent exists, but is not the map or list that the last step needs.
    Wrong,
}

fn parent_of(item: &Item, path: &DocumentPath) -> ParentPathStatus {
    let Some((last, before)) = path.steps.split_last() else {
        return ParentPathStatus::Ready;
    };
    let parent = item
        .get(&path.attribute)
        .and_then(|value| before.iter().try_fold(value, step_into));
    match (parent, last) {
        (None, _) => ParentPathStatus::Absent,
        (Some(AttributeValue::M(_)), PathStep::Field(_))
        | (Some(AttributeValue::L(_)), PathStep::Index(_)) => ParentPathStatus::Ready,
        (Some(_), _) => ParentPathStatus::Wrong,
    }
}

fn work_out(
    update: &ParsedUpdate,
    action: &UpdateExpressionAction,
    before: &Item,
) -> Result<EvaluatedPathChange, UpdateEvalError> {
    match action {
        UpdateExpressionAction::Set(_, steps) => {
            evaluate(update, steps, before).map(EvaluatedPathChange::Put)
        }
        UpdateExpressionAction::Remove(_) => Ok(EvaluatedPathChange::Remove),
        UpdateExpressionAction::Add(path, id) => {
            let value = value_of(update, *id)?;
            match find(before, path) {
                None => Ok(EvaluatedPathChange::Put(value.clone())),
                Some(AttributeValue::L(old)) if update.legacy => append(old, value),
                Some(old) => add(old, value).map(EvaluatedPathChange::Put),
            }
        }
        UpdateExpressionAction::Delete(path, id) => match find(before, path) {
            None => Ok(EvaluatedPathChange::Nothing),
            Some(old) => {
                let left = subtract(old, value_of(update, *id)?)?;
                Ok(left.map_or(EvaluatedPathChange::Remove, EvaluatedPathChange::Put))
            }
        },
    }
}

/// Looks up one of the update's constants by index. A parsed update has every constant that it refers to.
fn value_of(update: &ParsedUpdate, id: usize) -> Result<&AttributeValue, UpdateEvalError> {
    update.values.get(id).ok_or(UpdateEvalError::Absent)
}

/// Appends a list to a list, as `ADD` does in the legacy `AttributeUpdates`.
fn append(
    old: &[AttributeValue],
    value: &AttributeValue,
) -> Result<EvaluatedPathChange, UpdateEvalError> {
    match value {
        AttributeValue::L(more) => Ok(EvaluatedPathChange::Put(AttributeValue::L(
            [old, more].concat(),
        ))),
        _ => Err(UpdateEvalError::Type),
    }
}

/// The sum of two numbers, or all elements of two sets.
fn add(old: &AttributeValue, value: &AttributeValue) -> Result<AttributeValue, UpdateEvalError> {
    match (old, value) {
        (AttributeValue::N(_), AttributeValue::N(_)) => {
            arithmetic(ArithmeticOperator::Plus, old, value)
        }
        _ => union(old, value),
    }
}

fn union(old: &AttributeValue, value: &AttributeValue) -> Result<AttributeValue, UpdateEvalError> {
    match (old, value) {
        (AttributeValue::SS(a), AttributeValue::SS(b)) => Ok(AttributeValue::SS(a | b)),
        (AttributeValue::NS(a), AttributeValue::NS(b)) => Ok(AttributeValue::NS(a | b)),
        (AttributeValue::BS(a), AttributeValue::BS(b)) => Ok(AttributeValue::BS(a | b)),
        _ => Err(UpdateEvalError::Type),
    }
}

/// The elements of `old` that `value` lacks; `None` if there are none, as no set is empty.
fn subtract(
    old: &AttributeValue,
    value: &AttributeValue,
) -> Result<Option<AttributeValue>, UpdateEvalError> {
    match (old, value) {
        (AttributeValue::SS(a), AttributeValue::SS(b)) => Ok(Some(a - b)
            .filter(|left| !left.is_empty())
            .map(AttributeValue::SS)),
        (AttributeValue::NS(a), AttributeValue::NS(b)) => Ok(Some(a - b)
            .filter(|left| !left.is_empty())
            .map(AttributeValue::NS)),
        (AttributeValue::BS(a), AttributeValue::BS(b)) => Ok(Some(a - b)
            .filter(|left| !left.is_empty())
            .map(AttributeValue::BS)),
        _ => Err(UpdateEvalError::Type),
    }
}

fn arithmetic(
    sign: ArithmeticOperator,
    left: &AttributeValue,
    right: &AttributeValue,
) -> Result<AttributeValue, UpdateEvalError> {
    let (AttributeValue::N(left), AttributeValue::N(right)) = (left, right) else {
        return Err(UpdateEvalError::Type);
    };
    let result = match sign {
        ArithmeticOperator::Plus => left.checked_add(right),
        ArithmeticOperator::Minus => left.checked_sub(right),
    };
    result
        .map(AttributeValue::N)
        .map_err(|fault| UpdateEvalError::Number(fault.to_string()))
}

type UpdateValueResult = Result<AttributeValue, UpdateEvalError>;

/// Computes the value that SET assigns. Errors go on the stack like values, because `if_not_exists` may discard them.
fn evaluate(
    update: &ParsedUpdate,
    steps: &[SetValueInstruction],
    before: &Item,
) -> UpdateValueResult {
    let mut stack: Vec<UpdateValueResult> = Vec::new();
    for step in steps {
        let value = match step {
            SetValueInstruction::Value(id) => value_of(update, *id).cloned(),
            SetValueInstruction::Path(path) => {
                find(before, path).cloned().ok_or(UpdateEvalError::Absent)
            }
            SetValueInstruction::IfNotExists(path) => {
                let default = pop(&mut stack);
                find(before, path).map_or(default, |found| Ok(found.clone()))
            }
            SetValueInstruction::ListAppend => {
                combine_operands(&mut stack, is_list, |first, second| match (first, second) {
                    (AttributeValue::L(mut first), AttributeValue::L(second)) => {
                        first.extend(second);
                        Ok(AttributeValue::L(first))
                    }
                    _ => Err(UpdateEvalError::Type),
                })
            }
            SetValueInstruction::Arithmetic(sign) => {
                combine_operands(&mut stack, is_number, |left, right| {
                    arithmetic(*sign, &left, &right)
                })
            }
        };
        stack.push(value);
    }
    pop(&mut stack)
}

fn pop(stack: &mut Vec<UpdateValueResult>) -> UpdateValueResult {
    stack.pop().unwrap_or(Err(UpdateEvalError::Absent))
}

/// Pops two operands and combines them. An error in the first operand takes precedence.
fn combine_operands(
    stack: &mut Vec<UpdateValueResult>,
    is_right: fn(&AttributeValue) -> bool,
    combine: impl FnOnce(AttributeValue, AttributeValue) -> UpdateValueResult,
) -> UpdateValueResult {
    let second = pop(stack);
    let first = pop(stack)?;
    if !is_right(&first) {
        return Err(UpdateEvalError::Type);
    }
    let second = second?;
    if !is_right(&second) {
        return Err(UpdateEvalError::Type);
    }
    combine(first, second)
}

fn is_list(value: &AttributeValue) -> bool {
    matches!(value, AttributeValue::L(_))
}

fn is_number(value: &AttributeValue) -> bool {
    matches!(value, AttributeValue::N(_))
}

/// The writes to one list, by the elements' indexes before the update.
#[derive(Debug, Default)]
struct ListElementUpdates {
    /// The new value for each list index; `None` removes the element.
    by_index: BTreeMap<usize, Option<AttributeValue>>,
}

/// Applies all writes to the item. Lists come last, the longest paths first, so that a removal shifts no element that is still to
/// be written.
fn write_all(item: &mut Item, writes: Vec<(&DocumentPath, EvaluatedPathChange)>) {
    let mut lists: BTreeMap<(&str, &[PathStep]), ListElementUpdates> = BTreeMap::new();
    for (path, write) in writes {
        let value = match write {
            EvaluatedPathChange::Nothing => continue,
            EvaluatedPathChange::Put(value) => Some(value),
            EvaluatedPathChange::Remove => None,
        };
        match path.steps.split_last() {
            None => put(item, &path.attribute, value),
            Some((PathStep::Field(name), before)) => {
                if let Some(AttributeValue::M(members)) = find_mut(item, &path.attribute, before) {
                    put(members, name, value);
                }
            }
            Some((PathStep::Index(index), before)) => {
                let list = lists.entry((&path.attribute, before)).or_default();
                list.by_index.insert(*index, value);
            }
        }
    }
    let mut lists: Vec<_> = lists.into_iter().collect();
    lists.sort_by_key(|((_, steps), _)| std::cmp::Reverse(steps.len()));
    for ((attribute, steps), writes) in lists {
        if let Some(AttributeValue::L(elements)) = find_mut(item, attribute, steps) {
            write_list(elements, writes);
        }
    }
}

fn put(members: &mut Item, name: &str, value: Option<AttributeValue>) {
    match value {
        Some(value) => {
            members.insert(name.to_owned(), value);
        }
        None => {
            members.remove(name);
        }
    }
}

/// Applies the writes to one list. Indices beyond the end append in order, and leave no holes.
fn write_list(elements: &mut Vec<AttributeValue>, writes: ListElementUpdates) {
    let length = elements.len();
    let mut removed = Vec::new();
    for (index, value) in writes.by_index {
        match value {
            Some(value) if index < length => elements[index] = value,
            Some(value) => elements.push(value),
            None if index < length => removed.push(index),
            None => {}
        }
    }
    for index in removed.into_iter().rev() {
        elements.remove(index);
    }
}

fn find_mut<'a>(
    item: &'a mut Item,
    attribute: &str,
    steps: &[PathStep],
) -> Option<&'a mut AttributeValue> {
    let start = item.get_mut(attribute)?;
    steps
        .iter()
        .try_fold(start, |value, step| match (value, step) {
            (AttributeValue::M(members), PathStep::Field(name)) => members.get_mut(name),
            (AttributeValue::L(elements), PathStep::Index(index)) => elements.get_mut(*index),
            _ => None,
        })
}

/// Whether this update creates the item if that does not exist. It does if it has a SET or ADD action, or no action at all.
fn makes_item(update: &ParsedUpdate) -> bool {
    let puts = |action: &UpdateExpressionAction| {
        matches!(
            action,
            UpdateExpressionAction::Set(..) | UpdateExpressionAction::Add(..)
        )
    };
    update.actions.is_empty() || update.actions.iter().any(puts)
}

fn report(update: &ParsedUpdate, old: Option<&Item>, item: Item) -> UpdateExpressionResult {
    let paths: Vec<DocumentPath> = update.touched().cloned().collect();
    let projection = Projection::of(paths);
    let found = |item: &Item| Some(projection.project(item)).filter(|found| !found.is_empty());
    UpdateExpressionResult {
        stored: true,
        updated_old: old.and_then(found),
        updated_new: found(&item),
        item,
    }
}
