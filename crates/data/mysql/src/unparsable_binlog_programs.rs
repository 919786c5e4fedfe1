//! Detects stored programs (routines, triggers and events) that MySQL or MariaDB wrote to the binlog in a form that it cannot
//! parse.
//!
//! The server removes the delimiters of executable comments from a program's body, and puts no space in their place. So
//! `INSERT/*!INTO*/t` is logged as one word, and every replication applier stops at it.

use quorate_engines::EngineError;

use crate::admin::{MysqlAdminConnector, literal};
use crate::binlog::BinlogStatement;
use crate::running_server::RunningMysql;
use crate::statement_tokens::StatementTokens;

/// The message for users when an unparsable stored program ends a chain of archived binlog.
pub(crate) const UNPARSABLE: &str =
    "the server logged a trigger, routine or event in a form that it cannot parse";
const DOING: &str = "parse a logged statement";
const SYNTAX_ERROR: u16 = 1064;
/// Maximum size of a stored program that is checked. Twice this fits into the smallest default `max_allowed_packet`.
const TEXT_BYTES_MAX: usize = 1 << 20;

/// The definition of a stored program (routine, trigger or event).
#[derive(Debug)]
pub(crate) struct StoredProgramDefinition {
    /// As an SQL value.
    sql_mode: String,
    text: String,
}

impl StoredProgramDefinition {
    /// A definition as `SHOW CREATE` gives it.
    pub(crate) fn new(
        text: String,
        sql_mode: &str,
    ) -> Result<StoredProgramDefinition, EngineError> {
        let sql_mode = literal(sql_mode)?;
        Ok(StoredProgramDefinition { sql_mode, text })
    }

    /// Extracts a stored program's definition. None for other statements, and for one that is too long or not UTF-8.
    pub(crate) fn of(statement: &BinlogStatement<'_>) -> Option<StoredProgramDefinition> {
        let mut words = StatementTokens::of(statement.text);
        words.next().filter(|word| word == "create")?;
        let is_prefix = |word: &String| {
            word.starts_with('`') || ["or", "replace", "definer", "=", "@"].contains(&&**word)
        };
        let kind = words.find(|word| !is_prefix(word))?;
        let is_program = ["trigger", "procedure", "function", "event"].contains(&&*kind);
        let text = str::from_utf8(statement.text).ok();
        Some(StoredProgramDefinition {
            text: text
                .filter(|text| is_program && text.len() <= TEXT_BYTES_MAX)?
                .to_owned(),
            sql_mode: statement.sql_mode?.to_string(),
        })
    }

    /// The parser's complaint, if it has one. The definition is not executed, but `session` keeps its `sql_mode`.
    pub(crate) async fn syntax_error(
        &self,
        session: &MysqlAdminConnector,
    ) -> Result<Option<String>, EngineError> {
        if self.text.len() > TEXT_BYTES_MAX {
            return Ok(None);
        }
        let (text, sql_mode) = (hex::encode(&self.text), &self.sql_mode);
        // Select a default database first: without one, the parser gives up at the stored program's name.
        for sql in [
            "USE mysql",
            &format!("SET @program = _utf8mb4 X'{text}', sql_mode = {sql_mode}"),
        ] {
            session.ask(DOING, sql).await?;
        }
        match session.ask(DOING, "PREPARE program FROM @program").await {
            Err(error) if error.mysql_code() == Some(SYNTAX_ERROR) => Ok(Some(error.to_string())),
            Err(error) if error.mysql_code().is_none() => Err(error),
            // Other errors do not count: MySQL parses a valid definition, and then refuses to prepare it.
            _ => Ok(None),
        }
    }
}

/// Whether the server's parser rejects any of these stored program definitions.
pub(crate) async fn has_unparsable(
    server: &RunningMysql,
    programs: &[StoredProgramDefinition],
) -> Result<bool, EngineError> {
    let session = server.session();
    for program in programs {
        if program.syntax_error(&session).await?.is_some() {
            return Ok(true);
        }
    }
    Ok(false)
}
