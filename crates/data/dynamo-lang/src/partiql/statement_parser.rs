//! Parses PartiQL statements.
//!
//! Owns the clauses of INSERT, UPDATE and DELETE. Must not know how a statement is run.

use serde::{Deserialize, Serialize};

use super::cursor::{PartiqlTokenCursor, not_well_formed, unexpected};
use super::lexer::PartiqlToken;
use super::select_parser::{self, SelectStatement, refuse_alias, source};
use super::{assignment, literal, where_parser};
use crate::{AttributeValue, Condition, Item, ParsedUpdate, ValidationError};

/// The longest statement, in characters; the API refuses longer ones before they are parsed.
pub const STATEMENT_CHARS_MAX: usize = 8192;

/// A parsed PartiQL statement, with each `?` replaced by its parameter's value.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub enum PartiqlStatement {
    /// A PartiQL SELECT, which reads items.
    Select(SelectStatement),
    /// Creates an item, whose key must not exist yet.
    Insert(InsertStatement),
    /// A PartiQL UPDATE, which changes the item with the given key. The item must exist.
    Update(UpdateStatement),
    /// Removes the item with a key.
    Delete(DeleteStatement),
    /// `EXISTS(SELECT …)`: a condition among the writes of a transaction.
    Exists(SelectStatement),
}

/// `INSERT INTO … VALUE {…}`.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct InsertStatement {
    /// The name of the table to insert into.
    pub table: String,
    /// The item to insert.
    pub item: Item,
}

/// `UPDATE … SET … REMOVE … [WHERE …] [RETURNING …]`.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct UpdateStatement {
    /// The table's name.
    pub table: String,
    /// The SET and REMOVE actions.
    pub update: ParsedUpdate,
    /// The WHERE clause: the key, and what else must hold.
    pub condition: Condition,
    /// The item image that the UPDATE's RETURNING clause asks for, if it has one.
    pub returning: Option<ReturningClause>,
}

/// `DELETE FROM … [WHERE …] [RETURNING …]`.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct DeleteStatement {
    /// The name of the table to delete from.
    pub table: String,
    /// The DELETE's WHERE clause: the item's key, and any further condition on the item.
    pub condition: Condition,
    /// The item image that the DELETE's RETURNING clause asks for, if it has one.
    pub returning: Option<ReturningClause>,
}

/// The item image that a write returns.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum ReturningClause {
    /// `ALL OLD *`.
    AllOld,
    /// The modified attributes as they were before the write: `MODIFIED OLD *`.
    ModifiedOld,
    /// The whole item after the write: `ALL NEW *`.
    AllNew,
    /// The modified attributes after the write: `MODIFIED NEW *`.
    ModifiedNew,
}

impl ReturningClause {
    /// The clause's source text.
    #[must_use]
    pub fn text(self) -> &'static str {
        match self {
            ReturningClause::AllOld => "ALL OLD *",
            ReturningClause::ModifiedOld => "MODIFIED OLD *",
            ReturningClause::AllNew => "ALL NEW *",
            ReturningClause::ModifiedNew => "MODIFIED NEW *",
        }
    }
}

impl PartiqlStatement {
    /// Parses `text`, whose `?` stand for `parameters` in order; there may be more of these than needed.
    ///
    /// # Errors
    /// When AWS rejects the statement.
    pub fn parse(
        text: &str,
        parameters: &[AttributeValue],
    ) -> Result<PartiqlStatement, ValidationError> {
        let mut cursor = PartiqlTokenCursor::new(text, parameters)?;
        let statement = statement(&mut cursor)?;
        cursor.expect_end()?;
        Ok(statement)
    }

    /// The name of the statement's table.
    #[must_use]
    pub fn table(&self) -> &str {
        match self {
            PartiqlStatement::Select(select) | PartiqlStatement::Exists(select) => &select.table,
            PartiqlStatement::Insert(insert) => &insert.table,
            PartiqlStatement::Update(update) => &update.table,
            PartiqlStatement::Delete(delete) => &delete.table,
        }
    }

    /// Whether the statement is a read. `EXISTS` counts as a write, since it belongs in write transactions.
    #[must_use]
    pub fn is_read(&self) -> bool {
        matches!(self, PartiqlStatement::Select(_))
    }
}

fn statement(cursor: &mut PartiqlTokenCursor<'_>) -> Result<PartiqlStatement, ValidationError> {
    if cursor.take_word("SELECT") {
        return select_parser::parse(cursor).map(PartiqlStatement::Select);
    }
    if cursor.take_word("INSERT") {
        return insert(cursor).map(PartiqlStatement::Insert);
    }
    if cursor.take_word("UPDATE") {
        return update(cursor).map(PartiqlStatement::Update);
    }
    if cursor.take_word("DELETE") {
        return delete(cursor).map(PartiqlStatement::Delete);
    }
    if cursor.take_word("FROM") {
        return from_first(cursor).map(PartiqlStatement::Update);
    }
    if cursor.take_word("EXISTS") {
        cursor.expect_symbol("(")?;
        cursor.expect_word("SELECT")?;
        let select = select_parser::parse(cursor)?;
        cursor.expect_symbol(")")?;
        return Ok(PartiqlStatement::Exists(select));
    }
    if matches!(cursor.peek(), PartiqlToken::Word(_)) {
        return Err(not_well_formed("Expected data manipulation"));
    }
    Err(unexpected())
}

/// Parses the name of the table to write, and rejects an index.
fn table(cursor: &mut PartiqlTokenCursor<'_>) -> Result<String, ValidationError> {
    match source(cursor)? {
        (table, None) => Ok(table),
        (_, Some(_)) => Err(unexpected()),
    }
}

fn insert(cursor: &mut PartiqlTokenCursor<'_>) -> Result<InsertStatement, ValidationError> {
    cursor.expect_word("INTO")?;
    let table = table(cursor)?;
    if !cursor.take_word("VALUE") {
        return Err(not_well_formed("Unexpected token after expression"));
    }
    let item = literal::item(cursor)?;
    Ok(InsertStatement { table, item })
}

fn update(cursor: &mut PartiqlTokenCursor<'_>) -> Result<UpdateStatement, ValidationError> {
    let table = table(cursor)?;
    refuse_alias(cursor, &["SET", "REMOVE"])?;
    let update = assignment::parse(cursor)?;
    let condition = condition(cursor)?;
    let returning = returning(cursor)?;
    Ok(UpdateStatement {
        table,
        update,
        condition,
        returning,
    })
}

/// `FROM … WHERE … SET …`: an update with its clauses in another order.
fn from_first(cursor: &mut PartiqlTokenCursor<'_>) -> Result<UpdateStatement, ValidationError> {
    let table = table(cursor)?;
    refuse_alias(cursor, &["WHERE", "SET", "REMOVE"])?;
    let condition = condition(cursor)?;
    let update = assignment::parse(cursor)?;
    let returning = returning(cursor)?;
    Ok(UpdateStatement {
        table,
        update,
        condition,
        returning,
    })
}

fn delete(cursor: &mut PartiqlTokenCursor<'_>) -> Result<DeleteStatement, ValidationError> {
    cursor.expect_word("FROM")?;
    let table = table(cursor)?;
    refuse_alias(cursor, &["WHERE", "RETURNING"])?;
    let condition = condition(cursor)?;
    let returning = returning(cursor)?;
    Ok(DeleteStatement {
        table,
        condition,
        returning,
    })
}

fn condition(cursor: &mut PartiqlTokenCursor<'_>) -> Result<Condition, ValidationError> {
    if cursor.take_word("WHERE") {
        where_parser::parse(cursor)
    } else {
        Ok(Condition::default())
    }
}

fn returning(
    cursor: &mut PartiqlTokenCursor<'_>,
) -> Result<Option<ReturningClause>, ValidationError> {
    if !cursor.take_word("RETURNING") {
        return Ok(None);
    }
    let all = if cursor.take_word("ALL") {
        true
    } else {
        cursor.expect_word("MODIFIED")?;
        false
    };
    let old = if cursor.take_word("OLD") {
        true
    } else {
        cursor.expect_word("NEW")?;
        false
    };
    cursor.expect_symbol("*")?;
    Ok(Some(match (all, old) {
        (true, true) => ReturningClause::AllOld,
        (false, true) => ReturningClause::ModifiedOld,
        (true, false) => ReturningClause::AllNew,
        (false, false) => ReturningClause::ModifiedNew,
    }))
}
