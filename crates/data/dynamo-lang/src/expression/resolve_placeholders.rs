//! Resolves `#name` and `:value` placeholders into paths and values.
//!
//! Owns the limit on a path's depth. Must not know which expression a path stands in.

use std::collections::BTreeMap;

use super::lexer::TokenizedExpression;
use super::placeholders::Placeholders;
use super::syntax_tree::RawPathStep;
use crate::{AttributeValue, DocumentPath, PathStep};

/// How deep into a document a path may go, its attribute counted.
const PATH_DEPTH_MAX: usize = 32;

/// An expression's constants, each stored once however often its placeholder occurs.
#[derive(Debug, Default)]
pub(crate) struct ConstantTable<'a> {
    values: Vec<AttributeValue>,
    by_placeholder: BTreeMap<&'a str, usize>,
}

impl<'a> ConstantTable<'a> {
    /// Resolves a `:value` placeholder, and returns the value's index in the table.
    pub(crate) fn resolve(
        &mut self,
        placeholder: &'a str,
        placeholders: &mut Placeholders,
    ) -> Result<usize, String> {
        if let Some(id) = self.by_placeholder.get(placeholder) {
            return Ok(*id);
        }
        let id = self.add(placeholders.value(placeholder)?);
        self.by_placeholder.insert(placeholder, id);
        Ok(id)
    }

    /// Adds a constant that has no `:value` placeholder to the expression's constants, and returns its index.
    pub(crate) fn add(&mut self, value: AttributeValue) -> usize {
        self.values.push(value);
        self.values.len() - 1
    }

    /// The expression's constant at this index.
    pub(crate) fn get(&self, id: usize) -> &AttributeValue {
        &self.values[id]
    }

    /// All of the expression's constants, in index order.
    pub(crate) fn into_values(self) -> Vec<AttributeValue> {
        self.values
    }
}

/// Builds a document path from parsed steps, resolving `#name` placeholders.
pub(crate) fn resolve_path(
    tokens: &TokenizedExpression<'_>,
    steps: &[RawPathStep],
    placeholders: &mut Placeholders,
) -> Result<DocumentPath, String> {
    let mut path = DocumentPath::top(String::new());
    for (number, step) in steps.iter().enumerate() {
        let name = match *step {
            RawPathStep::Name(token) => tokens.text_of(token).to_owned(),
            RawPathStep::Placeholder(token) => placeholders.name(tokens.text_of(token))?,
            RawPathStep::Index(token) => {
                let index = tokens.text_of(token).parse().unwrap_or(usize::MAX);
                path.steps.push(PathStep::Index(index));
                continue;
            }
        };
        if number == 0 {
            path.attribute = name;
        } else {
            path.steps.push(PathStep::Field(name));
        }
    }
    if steps.len() > PATH_DEPTH_MAX {
        return Err(format!(
            "The document path has too many nesting levels; nesting levels: {}",
            steps.len()
        ));
    }
    Ok(path)
}
