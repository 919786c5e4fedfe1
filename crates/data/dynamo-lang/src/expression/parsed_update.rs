//! Parsed update expressions.
//!
//! Owns the four kinds of action. Must not know of text, nor how they are carried out.

use serde::{Deserialize, Serialize};

use super::placeholders::Placeholders;
use super::syntax_tree::ArithmeticOperator;
use super::{update_apply, update_check, update_item_size_limit};
use crate::{AttributeValue, DocumentPath, Item, ValidationError};

/// One postfix instruction in computing the value that SET assigns.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) enum SetValueInstruction {
    /// A constant, by its index in the update's values.
    Value(usize),
    /// The item's value at this path.
    Path(DocumentPath),
    /// `if_not_exists(path, …)`: the item's value at the path, or else the value on top of the stack.
    IfNotExists(DocumentPath),
    /// `list_append(…, …)` of the top two values on the stack.
    ListAppend,
    /// The sum or difference of the top two values on the stack.
    Arithmetic(ArithmeticOperator),
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) enum UpdateExpressionAction {
    /// `SET path = …`.
    Set(DocumentPath, Vec<SetValueInstruction>),
    /// `REMOVE path`.
    Remove(DocumentPath),
    /// `ADD path :value`, with the value's index.
    Add(DocumentPath, usize),
    /// `DELETE path :value`, with the value's index.
    Delete(DocumentPath, usize),
}

impl UpdateExpressionAction {
    /// The path that the action changes.
    pub(crate) fn path(&self) -> &DocumentPath {
        match self {
            UpdateExpressionAction::Set(path, _)
            | UpdateExpressionAction::Remove(path)
            | UpdateExpressionAction::Add(path, _)
            | UpdateExpressionAction::Delete(path, _) => path,
        }
    }
}

/// An update, ready to be applied to any item.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct ParsedUpdate {
    /// The actions in source order. Their paths do not overlap.
    pub(crate) actions: Vec<UpdateExpressionAction>,
    pub(crate) values: Vec<AttributeValue>,
    /// Whether errors use the wording of the legacy `AttributeUpdates`.
    pub(crate) legacy: bool,
}

/// The result of applying a DynamoDB update expression to an item.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct UpdateExpressionResult {
    /// The item after the update.
    pub item: Item,
    /// Whether the item exists after the update. An update that only removes or deletes does not create a missing item.
    pub stored: bool,
    /// For `UPDATED_OLD`: the old values at the changed paths, each inside its enclosing maps and lists.
    pub updated_old: Option<Item>,
    /// For `UPDATED_NEW`: what is at the changed paths.
    pub updated_new: Option<Item>,
}

impl ParsedUpdate {
    /// Parses and checks `text`.
    ///
    /// # Errors
    /// When AWS refuses it; the message begins "Invalid UpdateExpression: ".
    pub fn parse(
        text: &str,
        placeholders: &mut Placeholders,
    ) -> Result<ParsedUpdate, ValidationError> {
        update_check::parse(text, placeholders)
    }

    /// Applies the update to `old`, or else to an item that has only `key`. All operands are read from the item before the
    /// update.
    ///
    /// # Errors
    /// When an attribute that the update needs is missing or has the wrong type.
    pub fn apply(
        &self,
        old: Option<&Item>,
        key: &Item,
    ) -> Result<UpdateExpressionResult, ValidationError> {
        update_apply::apply(self, old, key)
    }

    /// The update's own size, which counts against the item size limit separately from the resulting item.
    #[must_use]
    pub fn request_bytes(&self) -> usize {
        update_item_size_limit::request_bytes(self)
    }

    /// The document paths that the update changes, in the order of its expression.
    pub fn touched(&self) -> impl Iterator<Item = &DocumentPath> {
        self.actions.iter().map(UpdateExpressionAction::path)
    }

    /// Every document path that the update changes or reads.
    pub fn attributes(&self) -> impl Iterator<Item = &DocumentPath> {
        let read = self.actions.iter().flat_map(|action| match action {
            UpdateExpressionAction::Set(_, steps) => steps.as_slice(),
            _ => &[],
        });
        self.touched().chain(read.filter_map(|step| match step {
            SetValueInstruction::Path(path) | SetValueInstruction::IfNotExists(path) => Some(path),
            _ => None,
        }))
    }

    /// Refuses an update that changes an attribute of the key.
    ///
    /// # Errors
    /// "One or more parameter values were invalid: Cannot update attribute …".
    pub fn check_keys<'a>(
        &self,
        key_names: impl IntoIterator<Item = &'a str>,
    ) -> Result<(), ValidationError> {
        let keys: Vec<&str> = key_names.into_iter().collect();
        match self
            .touched()
            .find(|path| keys.contains(&path.attribute.as_str()))
        {
            Some(path) => Err(ValidationError::new(format!(
                "One or more parameter values were invalid: Cannot update attribute {}. This attribute is part of the key",
                path.attribute
            ))),
            None => Ok(()),
        }
    }
}
