//! `AttributeUpdates`.
//!
//! Owns the translation of `AttributeUpdates` to an update, and which actions take which values. Must not know how updates are
//! carried out.

use std::collections::BTreeMap;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

use super::operator::invalid;
use crate::expression::{SetValueInstruction, UpdateExpressionAction};
use crate::path::check_name;
use crate::{AttributeValue, DocumentPath, ParsedUpdate, ValidationError};

/// The action that a legacy update performs on an attribute.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum LegacyUpdateAction {
    /// Replaces the attribute. This is the default action.
    #[default]
    Put,
    /// Adds to a number, a set or a list.
    Add,
    /// Removes the attribute, or elements of a set.
    Delete,
}

impl FromStr for LegacyUpdateAction {
    type Err = ();

    fn from_str(text: &str) -> Result<LegacyUpdateAction, ()> {
        match text {
            "PUT" => Ok(LegacyUpdateAction::Put),
            "ADD" => Ok(LegacyUpdateAction::Add),
            "DELETE" => Ok(LegacyUpdateAction::Delete),
            _ => Err(()),
        }
    }
}

/// One entry of `AttributeUpdates`.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct LegacyAttributeUpdate {
    /// The action to perform.
    pub action: LegacyUpdateAction,
    /// The action's operand.
    pub value: Option<AttributeValue>,
}

/// Translates the legacy `AttributeUpdates` into an update.
///
/// # Errors
/// When an action cannot have the value that it has.
pub fn attribute_updates(
    updates: &BTreeMap<String, LegacyAttributeUpdate>,
) -> Result<ParsedUpdate, ValidationError> {
    let mut result = ParsedUpdate {
        legacy: true,
        ..ParsedUpdate::default()
    };
    for (attribute, update) in updates {
        check_name(attribute)?;
        let path = DocumentPath::top(attribute);
        let Some(value) = &update.value else {
            if update.action != LegacyUpdateAction::Delete {
                return Err(invalid(
                    "Only DELETE action is allowed when no attribute value is specified",
                ));
            }
            result.actions.push(UpdateExpressionAction::Remove(path));
            continue;
        };
        check_value(update.action, value)?;
        let id = result.values.len();
        result.values.push(value.clone());
        result.actions.push(match update.action {
            LegacyUpdateAction::Put => {
                UpdateExpressionAction::Set(path, vec![SetValueInstruction::Value(id)])
            }
            LegacyUpdateAction::Add => UpdateExpressionAction::Add(path, id),
            LegacyUpdateAction::Delete => UpdateExpressionAction::Delete(path, id),
        });
    }
    Ok(result)
}

fn check_value(action: LegacyUpdateAction, value: &AttributeValue) -> Result<(), ValidationError> {
    let type_name = value.type_name();
    match (action, type_name) {
        (LegacyUpdateAction::Put, _)
        | (_, "SS" | "NS" | "BS")
        | (LegacyUpdateAction::Add, "N" | "L") => Ok(()),
        (LegacyUpdateAction::Add, _) => Err(invalid(&format!(
            "ADD action is not supported for the type {type_name}"
        ))),
        (LegacyUpdateAction::Delete, _) => Err(invalid(&format!(
            "DELETE action with value is not supported for the type {type_name}"
        ))),
    }
}
