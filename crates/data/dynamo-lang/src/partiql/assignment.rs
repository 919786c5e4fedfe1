//! Parses the SET and REMOVE clauses of a PartiQL UPDATE statement into the actions of an update expression.
//!
//! Owns `set_add` and `set_delete`. Must not know the WHERE clause.

use super::cursor::{PartiqlTokenCursor, unexpected};
use super::lexer::PartiqlToken;
use super::literal;
use crate::expression::{
    ArithmeticOperator, SetValueInstruction, UpdateExpressionAction, check_clashes,
};
use crate::{AttributeValue, DocumentPath, ParsedUpdate, ValidationError};

/// Parses one or more SET and REMOVE clauses.
pub(super) fn parse(cursor: &mut PartiqlTokenCursor<'_>) -> Result<ParsedUpdate, ValidationError> {
    let mut update = ParsedUpdate::default();
    loop {
        let start = update.actions.len();
        if cursor.take_word("SET") {
            set(cursor, &mut update)?;
            while cursor.take_symbol(",") {
                set(cursor, &mut update)?;
            }
        } else if cursor.take_word("REMOVE") {
            update
                .actions
                .push(UpdateExpressionAction::Remove(cursor.path()?));
            while cursor.take_symbol(",") {
                update
                    .actions
                    .push(UpdateExpressionAction::Remove(cursor.path()?));
            }
        }
        if update.actions.len() == start {
            break;
        }
    }
    if update.actions.is_empty() {
        return Err(unexpected());
    }
    check_clashes(&update.touched().collect::<Vec<_>>()).map_err(ValidationError::new)?;
    Ok(update)
}

fn set(
    cursor: &mut PartiqlTokenCursor<'_>,
    update: &mut ParsedUpdate,
) -> Result<(), ValidationError> {
    let path = cursor.path()?;
    cursor.expect_symbol("=")?;
    if let Some(name) = set_function(cursor) {
        let action = set_change(cursor, name, path, update)?;
        update.actions.push(action);
        return Ok(());
    }
    let mut steps = Vec::new();
    sum(cursor, &mut steps, update)?;
    update
        .actions
        .push(UpdateExpressionAction::Set(path, steps));
    Ok(())
}

/// The name of the next function, if it changes a set.
fn set_function(cursor: &PartiqlTokenCursor<'_>) -> Option<&'static str> {
    if !matches!(cursor.peek_second(), PartiqlToken::Symbol("(")) {
        return None;
    }
    ["SET_ADD", "SET_DELETE"]
        .into_iter()
        .find(|name| cursor.is_word(name))
}

/// Parses `path = set_add(path, <<…>>)` or `set_delete`: PartiQL's forms of ADD and DELETE.
fn set_change(
    cursor: &mut PartiqlTokenCursor<'_>,
    name: &str,
    path: DocumentPath,
    update: &mut ParsedUpdate,
) -> Result<UpdateExpressionAction, ValidationError> {
    let mark = cursor.mark();
    cursor.advance();
    cursor.expect_symbol("(")?;
    let first_mark = cursor.mark();
    let first = if literal::is_next(cursor) {
        literal::value(cursor)?;
        None
    } else {
        Some(cursor.path()?)
    };
    let mut values = Vec::new();
    while cursor.take_symbol(",") {
        values.push(literal::value(cursor)?);
    }
    cursor.expect_symbol(")")?;
    let count = values.len();
    let (Some(value), 1) = (values.pop(), count) else {
        return Err(cursor.error_at(&format!("{name} must have exactly two arguments"), mark));
    };
    if first.as_ref() != Some(&path) {
        return Err(cursor.error_at(
            &format!("The first argument to {name} must equal the assignment value"),
            mark,
        ));
    }
    let is_set = matches!(
        value,
        AttributeValue::SS(_) | AttributeValue::NS(_) | AttributeValue::BS(_)
    );
    if !is_set {
        return Err(cursor.error_at(
            &format!("The second argument to {name} must be a value with type SET"),
            first_mark,
        ));
    }
    let id = add_value(update, value);
    Ok(if name == "SET_ADD" {
        UpdateExpressionAction::Add(path, id)
    } else {
        UpdateExpressionAction::Delete(path, id)
    })
}

fn add_value(update: &mut ParsedUpdate, value: AttributeValue) -> usize {
    update.values.push(value);
    update.values.len() - 1
}

fn sum(
    cursor: &mut PartiqlTokenCursor<'_>,
    steps: &mut Vec<SetValueInstruction>,
    update: &mut ParsedUpdate,
) -> Result<(), ValidationError> {
    term(cursor, steps, update)?;
    loop {
        let sign = if cursor.take_symbol("+") {
            ArithmeticOperator::Plus
        } else if cursor.take_symbol("-") {
            ArithmeticOperator::Minus
        } else {
            return Ok(());
        };
        term(cursor, steps, update)?;
        steps.push(SetValueInstruction::Arithmetic(sign));
    }
}

fn term(
    cursor: &mut PartiqlTokenCursor<'_>,
    steps: &mut Vec<SetValueInstruction>,
    update: &mut ParsedUpdate,
) -> Result<(), ValidationError> {
    if literal::is_next(cursor) {
        let value = literal::value(cursor)?;
        steps.push(SetValueInstruction::Value(add_value(update, value)));
        return Ok(());
    }
    if cursor.take_symbol("(") {
        cursor.descend()?;
        sum(cursor, steps, update)?;
        cursor.ascend();
        return cursor.expect_symbol(")");
    }
    let is_call = matches!(cursor.peek(), PartiqlToken::Word(_))
        && matches!(cursor.peek_second(), PartiqlToken::Symbol("("));
    if is_call {
        return call(cursor, steps, update);
    }
    steps.push(SetValueInstruction::Path(cursor.path()?));
    Ok(())
}

fn call(
    cursor: &mut PartiqlTokenCursor<'_>,
    steps: &mut Vec<SetValueInstruction>,
    update: &mut ParsedUpdate,
) -> Result<(), ValidationError> {
    let mark = cursor.mark();
    let name = cursor.name()?.to_ascii_lowercase();
    cursor.descend()?;
    cursor.expect_symbol("(")?;
    match name.as_str() {
        "list_append" => {
            sum(cursor, steps, update)?;
            cursor.expect_symbol(",")?;
            sum(cursor, steps, update)?;
            steps.push(SetValueInstruction::ListAppend);
        }
        "if_not_exists" => {
            let path = cursor.path()?;
            cursor.expect_symbol(",")?;
            sum(cursor, steps, update)?;
            steps.push(SetValueInstruction::IfNotExists(path));
        }
        _ => return Err(cursor.error_at(&format!("Unrecognized function: {name}"), mark)),
    }
    cursor.ascend();
    cursor.expect_symbol(")")
}
