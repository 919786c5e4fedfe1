//! Parses PartiQL's WHERE clauses into conditions.
//!
//! Owns the grammar of those clauses. Must not know which attributes are keys.

use super::cursor::{PartiqlTokenCursor, unexpected};
use super::lexer::PartiqlToken;
use super::literal;
use crate::expression::{
    ConditionBuilder, ConditionInstruction, ConditionPredicate, ExpressionComparator, Operand,
};
use crate::{AttributeValue, Condition, ValidationError};

/// The type names that PartiQL's `IS` operator accepts, each with DynamoDB's descriptor of that type.
const TYPES: [(&str, &str); 18] = [
    ("NULL", "NULL"),
    ("BOOL", "BOOL"),
    ("BOOLEAN", "BOOL"),
    ("STRING", "S"),
    ("VARCHAR", "S"),
    ("CHAR", "S"),
    ("NUMBER", "N"),
    ("NUMERIC", "N"),
    ("DECIMAL", "N"),
    ("INT", "N"),
    ("INTEGER", "N"),
    ("FLOAT", "N"),
    ("BINARY", "B"),
    ("BLOB", "B"),
    ("LIST", "L"),
    ("MAP", "M"),
    ("STRUCT", "M"),
    ("TUPLE", "M"),
];

/// Each function's name and operand count.
const FUNCTIONS: [(&str, usize); 6] = [
    ("attribute_exists", 1),
    ("attribute_not_exists", 1),
    ("attribute_type", 2),
    ("begins_with", 2),
    ("contains", 2),
    ("size", 1),
];

/// A parsed subexpression of a WHERE clause.
enum WhereSubexpression {
    /// An operand of a comparison, as opposed to a condition.
    Operand(Operand),
    /// A Boolean subexpression, whose postfix steps are already in the condition builder.
    Condition,
}

/// Parses the condition that follows a PartiQL statement's WHERE.
pub(super) fn parse(cursor: &mut PartiqlTokenCursor<'_>) -> Result<Condition, ValidationError> {
    let mut builder = ConditionBuilder::default();
    or(cursor, &mut builder)?;
    Ok(builder.build())
}

fn or(
    cursor: &mut PartiqlTokenCursor<'_>,
    builder: &mut ConditionBuilder<'_>,
) -> Result<(), ValidationError> {
    and(cursor, builder)?;
    while cursor.take_word("OR") {
        and(cursor, builder)?;
        builder.join(ConditionInstruction::Or);
    }
    Ok(())
}

fn and(
    cursor: &mut PartiqlTokenCursor<'_>,
    builder: &mut ConditionBuilder<'_>,
) -> Result<(), ValidationError> {
    not(cursor, builder)?;
    while cursor.take_word("AND") {
        not(cursor, builder)?;
        builder.join(ConditionInstruction::And);
    }
    Ok(())
}

fn not(
    cursor: &mut PartiqlTokenCursor<'_>,
    builder: &mut ConditionBuilder<'_>,
) -> Result<(), ValidationError> {
    let mut negated = false;
    while cursor.take_word("NOT") {
        negated = !negated;
    }
    comparison(cursor, builder)?;
    if negated {
        builder.join(ConditionInstruction::Not);
    }
    Ok(())
}

fn comparison(
    cursor: &mut PartiqlTokenCursor<'_>,
    builder: &mut ConditionBuilder<'_>,
) -> Result<(), ValidationError> {
    match part(cursor, builder)? {
        WhereSubexpression::Condition => compared_with_truth(cursor, builder),
        WhereSubexpression::Operand(left) => compare(cursor, builder, left),
    }
}

/// Parses a comparison with a Boolean: `attribute_exists(a) = true` means the same as `attribute_exists(a)`.
fn compared_with_truth(
    cursor: &mut PartiqlTokenCursor<'_>,
    builder: &mut ConditionBuilder<'_>,
) -> Result<(), ValidationError> {
    let Some(equal) = truth_comparator(cursor) else {
        return Ok(());
    };
    cursor.advance();
    let wanted = if cursor.take_word("true") {
        true
    } else if cursor.take_word("false") {
        false
    } else {
        return Err(unexpected());
    };
    if equal != wanted {
        builder.join(ConditionInstruction::Not);
    }
    Ok(())
}

fn truth_comparator(cursor: &PartiqlTokenCursor<'_>) -> Option<bool> {
    match cursor.peek() {
        PartiqlToken::Symbol("=") => Some(true),
        PartiqlToken::Symbol("<>" | "!=") => Some(false),
        _ => None,
    }
}

fn compare(
    cursor: &mut PartiqlTokenCursor<'_>,
    builder: &mut ConditionBuilder<'_>,
    left: Operand,
) -> Result<(), ValidationError> {
    if cursor.take_word("IS") {
        return is(cursor, builder, left);
    }
    let negated = cursor.take_word("NOT");
    if cursor.take_word("IN") {
        let list = in_list(cursor, builder)?;
        builder.is_in(left, list).map_err(ValidationError::new)?;
    } else if cursor.take_word("BETWEEN") {
        let low = operand(cursor, builder)?;
        cursor.expect_word("AND")?;
        let high = operand(cursor, builder)?;
        builder
            .between([left, low, high])
            .map_err(ValidationError::new)?;
    } else {
        if negated {
            return Err(unexpected());
        }
        let comparator = comparator(cursor).ok_or_else(unexpected)?;
        let right = operand(cursor, builder)?;
        return builder
            .compare(comparator, left, right)
            .map_err(ValidationError::new);
    }
    if negated {
        builder.join(ConditionInstruction::Not);
    }
    Ok(())
}

fn comparator(cursor: &mut PartiqlTokenCursor<'_>) -> Option<ExpressionComparator> {
    let comparator = match cursor.peek() {
        PartiqlToken::Symbol("=") => ExpressionComparator::Eq,
        PartiqlToken::Symbol("<>" | "!=") => ExpressionComparator::Ne,
        PartiqlToken::Symbol("<") => ExpressionComparator::Lt,
        PartiqlToken::Symbol("<=") => ExpressionComparator::Le,
        PartiqlToken::Symbol(">") => ExpressionComparator::Gt,
        PartiqlToken::Symbol(">=") => ExpressionComparator::Ge,
        _ => return None,
    };
    cursor.advance();
    Some(comparator)
}

/// `IS [NOT] MISSING`, `IS [NOT] NULL` and the like. A missing attribute has no type.
fn is(
    cursor: &mut PartiqlTokenCursor<'_>,
    builder: &mut ConditionBuilder<'_>,
    left: Operand,
) -> Result<(), ValidationError> {
    let negated = cursor.take_word("NOT");
    let PartiqlToken::Word(word) = cursor.advance() else {
        return Err(unexpected());
    };
    let Operand::Path(path) = left else {
        return Err(unexpected());
    };
    let word = word.to_ascii_uppercase();
    if word == "MISSING" {
        builder.test(ConditionPredicate::Missing(path));
    } else {
        let found = TYPES.iter().find(|(name, _)| *name == word);
        let (_, type_name) = found.ok_or_else(unexpected)?;
        builder.test(ConditionPredicate::HasType(path, (*type_name).to_owned()));
    }
    if negated {
        builder.join(ConditionInstruction::Not);
    }
    Ok(())
}

/// Parses the values after IN, in brackets or in parentheses. A single `?` parameter may be the whole list.
fn in_list(
    cursor: &mut PartiqlTokenCursor<'_>,
    builder: &mut ConditionBuilder<'_>,
) -> Result<Vec<Operand>, ValidationError> {
    if cursor.is_symbol("(") {
        cursor.advance();
        let mut operands = vec![operand(cursor, builder)?];
        while cursor.take_symbol(",") {
            operands.push(operand(cursor, builder)?);
        }
        cursor.expect_symbol(")")?;
        return Ok(operands);
    }
    match literal::value(cursor)? {
        AttributeValue::L(elements) => Ok(elements
            .into_iter()
            .map(|element| Operand::Value(builder.values.add(element)))
            .collect()),
        _ => Err(unexpected()),
    }
}

fn operand(
    cursor: &mut PartiqlTokenCursor<'_>,
    builder: &mut ConditionBuilder<'_>,
) -> Result<Operand, ValidationError> {
    match part(cursor, builder)? {
        WhereSubexpression::Operand(operand) => Ok(operand),
        WhereSubexpression::Condition => Err(unexpected()),
    }
}

fn part(
    cursor: &mut PartiqlTokenCursor<'_>,
    builder: &mut ConditionBuilder<'_>,
) -> Result<WhereSubexpression, ValidationError> {
    if cursor.is_symbol("(") {
        return parenthesised(cursor, builder);
    }
    if literal::is_next(cursor) {
        let value = literal::value(cursor)?;
        return Ok(WhereSubexpression::Operand(Operand::Value(
            builder.values.add(value),
        )));
    }
    let is_call = matches!(cursor.peek(), PartiqlToken::Word(_))
        && matches!(cursor.peek_second(), PartiqlToken::Symbol("("));
    if is_call {
        return call(cursor, builder);
    }
    Ok(WhereSubexpression::Operand(Operand::Path(cursor.path()?)))
}

/// Parses a parenthesized part, which is an operand if it holds only an operand.
fn parenthesised(
    cursor: &mut PartiqlTokenCursor<'_>,
    builder: &mut ConditionBuilder<'_>,
) -> Result<WhereSubexpression, ValidationError> {
    cursor.expect_symbol("(")?;
    cursor.descend()?;
    let found = if cursor.is_word("NOT") {
        or(cursor, builder)?;
        WhereSubexpression::Condition
    } else {
        match part(cursor, builder)? {
            WhereSubexpression::Operand(operand) if cursor.is_symbol(")") => {
                WhereSubexpression::Operand(operand)
            }
            first => {
                match first {
                    WhereSubexpression::Operand(left) => compare(cursor, builder, left)?,
                    WhereSubexpression::Condition => compared_with_truth(cursor, builder)?,
                }
                rest_of_or(cursor, builder)?;
                WhereSubexpression::Condition
            }
        }
    };
    cursor.ascend();
    cursor.expect_symbol(")")?;
    Ok(found)
}

/// Parses the rest of a parenthesized condition after its first comparison.
fn rest_of_or(
    cursor: &mut PartiqlTokenCursor<'_>,
    builder: &mut ConditionBuilder<'_>,
) -> Result<(), ValidationError> {
    while cursor.take_word("AND") {
        not(cursor, builder)?;
        builder.join(ConditionInstruction::And);
    }
    while cursor.take_word("OR") {
        and(cursor, builder)?;
        builder.join(ConditionInstruction::Or);
    }
    Ok(())
}

fn call(
    cursor: &mut PartiqlTokenCursor<'_>,
    builder: &mut ConditionBuilder<'_>,
) -> Result<WhereSubexpression, ValidationError> {
    let mark = cursor.mark();
    let name = cursor.name()?.to_ascii_lowercase();
    let Some((name, wanted)) = FUNCTIONS.iter().find(|(known, _)| *known == name) else {
        return Err(cursor.error_at(&format!("Unrecognized function: {name}"), mark));
    };
    cursor.expect_symbol("(")?;
    cursor.descend()?;
    let mut operands = Vec::new();
    while !cursor.take_symbol(")") {
        if !operands.is_empty() {
            cursor.expect_symbol(",")?;
        }
        operands.push(operand(cursor, builder)?);
    }
    cursor.ascend();
    if operands.len() != *wanted {
        return Err(ValidationError::new(format!(
            "Incorrect number of operands for operator or function; operator or function: {name}, number of operands: {}",
            operands.len()
        )));
    }
    let mut operands = operands.into_iter();
    let first = operands.next().ok_or_else(unexpected)?;
    if *name == "size" {
        return builder
            .size(first)
            .map(WhereSubexpression::Operand)
            .map_err(ValidationError::new);
    }
    builder
        .function(name, first, operands.next())
        .map_err(ValidationError::new)?;
    Ok(WhereSubexpression::Condition)
}
