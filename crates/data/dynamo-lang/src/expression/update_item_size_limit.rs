//! The size that an update counts against the limit of 400 KB.
//!
//! UpdateItem is held to the limit by what its expression writes, besides the size of the item that it makes; nothing that
//! the table holds already counts. AWS does not document it: the figures were measured at its limit (`dynamodb-conformance`,
//! `itemSizeBySurface`, and dynoxide's capture of 86 expressions, October 2026). Transactions and PartiQL are held to the
//! size of the item alone.

use super::parsed_update::{ParsedUpdate, SetValueInstruction, UpdateExpressionAction};
use super::syntax_tree::ArithmeticOperator;
use crate::{DocumentPath, PathStep, value_bytes};

const UPDATE_BYTES: usize = 3;
const WRITE_BYTES: usize = 19;
const CLEAR_BYTES: usize = 1;
/// Bytes counted for each step of a target path after the first.
const TARGET_STEP_BYTES: usize = 4;
const OPERAND_BYTES: usize = 1;
/// Bytes counted for each step of an operand path.
const OPERAND_STEP_BYTES: usize = 14;
const PLUS_BYTES: usize = 34;
const MINUS_BYTES: usize = 37;
const LIST_APPEND_BYTES: usize = 37;
const IF_NOT_EXISTS_BYTES: usize = 39;

/// The size that an update expression counts against DynamoDB's item size limit. The legacy `AttributeUpdates` parameter counts as
/// zero.
pub(super) fn request_bytes(update: &ParsedUpdate) -> usize {
    if update.legacy {
        return 0;
    }
    let value = |place: &usize| update.values.get(*place).map_or(0, value_bytes);
    let actions = update.actions.iter().map(|action| match action {
        UpdateExpressionAction::Set(path, steps) => {
            let operands = steps.iter().map(|step| match step {
                SetValueInstruction::Value(place) => value(place),
                SetValueInstruction::Path(path) => operand(path),
                SetValueInstruction::IfNotExists(path) => IF_NOT_EXISTS_BYTES + operand(path),
                SetValueInstruction::ListAppend => LIST_APPEND_BYTES,
                SetValueInstruction::Arithmetic(ArithmeticOperator::Plus) => PLUS_BYTES,
                SetValueInstruction::Arithmetic(ArithmeticOperator::Minus) => MINUS_BYTES,
            });
            WRITE_BYTES + target(path) + operands.sum::<usize>()
        }
        UpdateExpressionAction::Add(path, place) => WRITE_BYTES + target(path) + value(place),
        UpdateExpressionAction::Remove(path) | UpdateExpressionAction::Delete(path, _) => {
            CLEAR_BYTES + target(path)
        }
    });
    UPDATE_BYTES + actions.sum::<usize>()
}

fn step(step: &PathStep) -> usize {
    match step {
        PathStep::Field(name) => name.len(),
        PathStep::Index(index) => index.checked_ilog10().map_or(1, |log| log as usize + 1),
    }
}

fn target(path: &DocumentPath) -> usize {
    let steps = path
        .steps
        .iter()
        .map(|inner| TARGET_STEP_BYTES + step(inner));
    path.attribute.len() + steps.sum::<usize>()
}

fn operand(path: &DocumentPath) -> usize {
    let steps = path
        .steps
        .iter()
        .map(|inner| OPERAND_STEP_BYTES + step(inner));
    OPERAND_BYTES + OPERAND_STEP_BYTES + path.attribute.len() + steps.sum::<usize>()
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;
    use crate::Placeholders;
    use crate::json::read_item;

    /// The size that this update expression counts against the item size limit. Its values are a 10-byte string, a 10-byte list, a
    /// 2-byte number and a 4-byte set.
    fn bytes(text: &str) -> usize {
        let values = r#"{":s":{"S":"0123456789"},":l":{"L":[{"S":"012345"}]},":n":{"N":"1"},":t":{"SS":["ab","cd"]}}"#;
        let names = BTreeMap::from([(String::from("#long"), String::from("b"))]);
        let mut placeholders =
            Placeholders::new(Some(names), Some(read_item(values.as_bytes()).unwrap())).unwrap();
        ParsedUpdate::parse(text, &mut placeholders)
            .unwrap()
            .request_bytes()
    }

    #[test]
    fn what_is_written_counts_and_each_clause() {
        for (text, expected) in [
            ("SET b = :s", 3 + 19 + 1 + 10),
            ("SET #long = :s", 3 + 19 + 1 + 10),
            ("SET b = :s, c = :n", 3 + 19 + 1 + 10 + 19 + 1 + 2),
            ("SET b = :s REMOVE r", 3 + 19 + 1 + 10 + 1 + 1),
            ("SET d.leaf = :s", 3 + 19 + 1 + 4 + 4 + 10),
            ("SET d[0] = :s", 3 + 19 + 1 + 4 + 1 + 10),
            ("SET d[123] = :s", 3 + 19 + 1 + 4 + 3 + 10),
            ("ADD n :n", 3 + 19 + 1 + 2),
            ("ADD t :t", 3 + 19 + 1 + 4),
            ("DELETE t :t", 3 + 1 + 1),
            ("SET n = n + :n", 3 + 19 + 1 + 34 + 1 + 14 + 1 + 2),
            ("SET n = n - :n", 3 + 19 + 1 + 37 + 1 + 14 + 1 + 2),
            (
                "SET b = if_not_exists(a.k, :s)",
                3 + 19 + 1 + 39 + 1 + 14 + 1 + 14 + 1 + 10,
            ),
            ("SET l = list_append(:l, :l)", 3 + 19 + 1 + 37 + 10 + 10),
        ] {
            assert_eq!(bytes(text), expected, "{text}");
        }
    }
}
