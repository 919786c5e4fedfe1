//! SELECT.
//!
//! Owns the columns, and their names in the result. Must not know how rows are found.

use serde::{Deserialize, Serialize};

use super::cursor::{PartiqlTokenCursor, unexpected};
use super::lexer::PartiqlToken;
use super::where_parser;
use crate::expression::find;
use crate::{Condition, DocumentPath, Item, PathStep, ValidationError};

/// A selected column: its path, and its name in the result, which is the path's last part.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct SelectedColumn {
    /// The path of the column's value.
    pub path: DocumentPath,
    /// The column's name in the result, such as `z` for `m.z`, and `k[1]` for `m.k[1]`.
    pub name: String,
}

/// `SELECT … FROM … [WHERE …] [ORDER BY …]`.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct SelectStatement {
    /// The table's name.
    pub table: String,
    /// The index's name.
    pub index: Option<String>,
    /// The selected columns; `None` for `SELECT *`.
    pub columns: Option<Vec<SelectedColumn>>,
    /// The WHERE clause; one that always holds if there is none.
    pub condition: Condition,
    /// The attributes of ORDER BY, and whether they descend.
    pub order_by: Vec<(String, bool)>,
}

impl SelectStatement {
    /// Projects `item` onto the selected columns.
    #[must_use]
    pub fn project(&self, item: &Item) -> Item {
        let Some(columns) = &self.columns else {
            return item.clone();
        };
        columns
            .iter()
            .filter_map(|column| Some((column.name.clone(), find(item, &column.path)?.clone())))
            .collect()
    }
}

/// Parses the statement after the keyword SELECT.
pub(super) fn parse(
    cursor: &mut PartiqlTokenCursor<'_>,
) -> Result<SelectStatement, ValidationError> {
    let columns = columns(cursor)?;
    cursor.expect_word("FROM")?;
    let (table, index) = source(cursor)?;
    refuse_alias(cursor, &["WHERE", "ORDER", "LIMIT", "GROUP"])?;
    let condition = if cursor.take_word("WHERE") {
        where_parser::parse(cursor)?
    } else {
        Condition::default()
    };
    let order_by = order_by(cursor)?;
    for clause in ["LIMIT", "GROUP", "HAVING", "OFFSET"] {
        if cursor.is_word(clause) {
            return Err(ValidationError::new(format!(
                "Unsupported clause: {clause}"
            )));
        }
    }
    Ok(SelectStatement {
        table,
        index,
        columns,
        condition,
        order_by,
    })
}

fn columns(
    cursor: &mut PartiqlTokenCursor<'_>,
) -> Result<Option<Vec<SelectedColumn>>, ValidationError> {
    if cursor.take_symbol("*") {
        return Ok(None);
    }
    let mut columns: Vec<SelectedColumn> = Vec::new();
    loop {
        let mark = cursor.mark();
        if cursor.is_word("FROM") {
            return Err(unexpected());
        }
        let path = cursor.path()?;
        if cursor.is_symbol("(") {
            return Err(cursor.error_at("Unexpected path component", mark));
        }
        refuse_alias(cursor, &["FROM"])?;
        let name = column_name(&path);
        if columns.iter().any(|column| column.name == name) {
            return Err(ValidationError::new(format!(
                "Duplicate identifiers in select clause: {name}"
            )));
        }
        columns.push(SelectedColumn { path, name });
        if !cursor.take_symbol(",") {
            return Ok(Some(columns));
        }
    }
}

/// The name of a PartiQL result column: the path's last attribute name, followed by its list indices.
fn column_name(path: &DocumentPath) -> String {
    let is_name = |step: &PathStep| matches!(step, PathStep::Field(_));
    let last = path.steps.iter().rposition(is_name);
    let (name, rest) = match last.map(|at| (&path.steps[at], &path.steps[at + 1..])) {
        Some((PathStep::Field(name), rest)) => (name, rest),
        _ => (&path.attribute, path.steps.as_slice()),
    };
    let mut text = name.clone();
    for step in rest {
        if let PathStep::Index(index) = step {
            text.push_str(&format!("[{index}]"));
        }
    }
    text
}

/// `"table"` or `"table"."index"`.
pub(super) fn source(
    cursor: &mut PartiqlTokenCursor<'_>,
) -> Result<(String, Option<String>), ValidationError> {
    let table = component(cursor)?;
    let index = if cursor.take_symbol(".") {
        Some(component(cursor)?)
    } else {
        None
    };
    if cursor.is_symbol(".") {
        return Err(ValidationError::new(
            "A path may contain at most 2 components in the FROM clause",
        ));
    }
    Ok((table, index))
}

fn component(cursor: &mut PartiqlTokenCursor<'_>) -> Result<String, ValidationError> {
    let name = cursor.name()?;
    if name.is_empty() {
        return Err(ValidationError::new(
            "Path component cannot be an empty string",
        ));
    }
    Ok(name)
}

/// Rejects aliases; `clauses` are the words that may follow.
pub(super) fn refuse_alias(
    cursor: &PartiqlTokenCursor<'_>,
    clauses: &[&str],
) -> Result<(), ValidationError> {
    let is_name = matches!(
        cursor.peek(),
        PartiqlToken::Word(_) | PartiqlToken::Quoted(_)
    );
    if is_name && !clauses.iter().any(|clause| cursor.is_word(clause)) {
        return Err(ValidationError::new("Aliasing is not supported"));
    }
    Ok(())
}

fn order_by(cursor: &mut PartiqlTokenCursor<'_>) -> Result<Vec<(String, bool)>, ValidationError> {
    let mut found = Vec::new();
    if !cursor.take_word("ORDER") {
        return Ok(found);
    }
    cursor.expect_word("BY")?;
    loop {
        let path = cursor.path()?;
        if !path.steps.is_empty() {
            return Err(unexpected());
        }
        let descends = cursor.take_word("DESC");
        if !descends {
            cursor.take_word("ASC");
        }
        found.push((path.attribute, descends));
        if !cursor.take_symbol(",") {
            return Ok(found);
        }
    }
}
