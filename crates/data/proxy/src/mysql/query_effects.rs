//! How a query may change its session.

use std::collections::BTreeSet;

use super::variables::{CHARACTER_SET, OF_PARSING};
use crate::client_registry::CLIENT_IDS;
use crate::config::WireProtocol;
use crate::field_cursor::text;
use crate::lexer::{END, Lexer, LowercaseBuffer, Token};

/// Maximum session variables tracked for one query. No server has this many.
const VARIABLES_MAX: usize = 1_000;
const SEQUENCES_MAX: usize = 64;

#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct MysqlQueryEffects {
    pub(super) variables: BTreeSet<String>,
    pub(super) changes_database: bool,
    pub(super) changes_role: bool,
    pub(super) pin: Option<&'static str>,
    /// Whether the query sets state for the next transaction, although the server reports no open transaction.
    pub(super) prepares_transaction: bool,
    /// Whether the query leaves a count for `FOUND_ROWS()`.
    pub(super) counts_rows: bool,
    /// Whether the query may change `LAST_INSERT_ID()` without its response showing that.
    pub(super) hides_insert_id: bool,
    pub(super) reads_counts: bool,
    /// Expressions for the last values of sequences and the last GTID, if the query reads them without making them. Each is NULL on
    /// a connection that has no such value.
    pub(super) last_values: Vec<String>,
    /// Whether the query calls a routine by a qualified name, which may be that of a MariaDB package.
    pub(super) may_call_package: bool,
    pub(super) reads_warnings: bool,
    pub(super) ends_transaction: bool,
    /// Whether the query may commit even within a transaction, as DDL does.
    pub(super) may_commit: bool,
    /// Whether the pool must replace its connections, because idle ones would not see the query's effect.
    pub(super) renews_pool: bool,
    /// The target of a KILL: a client of the proxy, and whether only its query is killed.
    pub(super) kills: Option<(u32, bool)>,
}

impl MysqlQueryEffects {
    pub(super) fn of(sql: &[u8]) -> MysqlQueryEffects {
        let mut effects = MysqlQueryEffects::default();
        let mut lexer = Lexer::new(sql, WireProtocol::Mysql);
        let (mut before, mut previous) = (END, END);
        let mut buffer = LowercaseBuffer::default();
        let has_system_variable = memchr::memmem::find(sql, b"@@").is_some();
        let mut verb = END;
        // Whether an earlier statement of this query has replaced the session's diagnostics, and its count of found rows.
        let (mut has_run, mut has_selected) = (false, false);
        let mut draws = false;
        while let Some(token) = lexer.next() {
            let word = token.lower(&mut buffer);
            if previous == END && token != END {
                has_run |= verb != END || token.is_any(&["create", "alter"]);
                has_selected |= verb.is("select");
                verb = token;
                // A definition only stores the text.
                draws |= token.is_any(&["create", "alter"]);
                effects.statement(word, lexer.clone());
            }
            let is_call = || lexer.peek() == Token::Symbol(b'(');
            match (token, word) {
                // An `@` starts a user variable, except in `@@name` and `'user'@'host'`.
                (Token::Symbol(b'@'), _)
                    if previous != token
                        && !matches!(previous, Token::Text(_) | Token::Quoted(_))
                        && lexer.peek() != token =>
                {
                    effects.pin = Some("a user variable")
                }
                (_, b"temporary") if previous.is_any(&["create", "replace"]) => {
                    effects.pin = Some("a temporary table")
                }
                (_, b"get_lock") => effects.pin = Some("GET_LOCK"),
                (_, b"lastval") if is_call() => effects.reads_last_value(lexer.clone()),
                (_, b"value") if previous.is("previous") => effects.reads_last_value(lexer.clone()),
                (_, b"last_gtid")
                    if has_system_variable
                        && !has_run
                        && effects.last_values.len() < SEQUENCES_MAX =>
                {
                    effects
                        .last_values
                        .push(String::from("NULLIF(@@last_gtid, '')"))
                }
                (Token::Symbol(b'.'), _) => {
                    let is_table =
                        before.is_any(&["into", "table", "references", "on", "exists", "insert"]);
                    let has_arguments = || lexer.clone().nth(1) == Some(Token::Symbol(b'('));
                    effects.may_call_package |= verb.is("call") || (!is_table && has_arguments())
                }
                (_, b"nextval") => draws = true,
                (_, b"value") => draws |= previous.is("next"),
                (_, b"last_insert_id") if lexer.clone().nth(1) != Some(Token::Symbol(b')')) => {
                    effects.add(&["last_insert_id"])
                }
                (_, b"call" | b"returning") => effects.hides_insert_id = true,
                (_, b"sql_calc_found_rows") => effects.counts_rows = true,
                (_, b"row_count") => effects.reads_counts |= is_call() && !has_run,
                (_, b"found_rows") => {
                    effects.reads_counts |= is_call() && !has_selected && !effects.may_commit
                }
                (_, b"warnings" | b"errors") if !has_run && verb.is("show") => {
                    effects.reads_warnings |= previous.is("show") || previous == Token::Symbol(b')')
                }
                (_, b"warning_count" | b"error_count") if !has_run => {
                    effects.reads_warnings |= has_system_variable
                }
                (_, b"diagnostics") if !has_run => effects.reads_warnings |= verb.is("get"),
                _ => {}
            }
            (before, previous) = (previous, token);
        }
        if draws {
            effects.last_values.clear();
        }
        effects
    }

    /// Whether the query changes what a statement that is prepared after it would mean.
    pub(super) fn changes_parsing(&self) -> bool {
        self.changes_database || OF_PARSING.iter().any(|name| self.variables.contains(*name))
    }

    /// `rest` begins with the parenthesis or the `FOR` before a sequence's name.
    fn reads_last_value(&mut self, mut rest: Lexer<'_>) {
        self.pin = Some("LASTVAL");
        rest.next();
        let mut parts = Vec::from_iter(rest.token().name());
        if rest.eat_symbol(b'.') {
            parts.extend(rest.token().name());
        }
        // The lexer leaves a quoted name's backticks doubled.
        let is_quotable = |part: &&[u8]| !text(part).replace("``", "").contains('`');
        if !parts.is_empty()
            && parts.iter().all(is_quotable)
            && self.last_values.len() < SEQUENCES_MAX
        {
            let quoted = Vec::from_iter(parts.iter().map(|part| format!("`{}`", text(part))));
            self.last_values
                .push(format!("LASTVAL({})", quoted.join(".")));
        }
    }

    fn add(&mut self, names: &[&str]) {
        self.variables
            .extend(names.iter().map(|name| (*name).to_owned()));
    }

    fn statement(&mut self, verb: &[u8], mut rest: Lexer<'_>) {
        let is_query = matches!(verb, b"select" | b"with" | b"show");
        self.may_commit |= !is_query
            && !matches!(
                verb,
                b"insert" | b"update" | b"delete" | b"replace" | b"savepoint" | b"release"
            );

        match verb {
            b"set" => self.set(rest),
            b"use" => self.changes_database = true,
            b"savepoint" => self.prepares_transaction = true,
            b"commit" | b"rollback" => {
                self.ends_transaction = !rest.take(2).any(|token| token.is("to"))
            }
            b"lock" | b"backup" => self.pin = Some("a table lock"),
            b"flush"
                if rest
                    .clone()
                    .take_while(|token| *token != END)
                    .any(|token| token.is_any(&["lock", "export"])) =>
            {
                self.pin = Some("a table lock")
            }
            b"prepare" | b"execute" => self.pin = Some("PREPARE in SQL"),
            b"handler" => self.pin = Some("HANDLER"),
            b"xa" => self.pin = Some("an XA transaction"),
            b"grant" | b"revoke" => self.renews_pool = true,
            b"drop" | b"alter" if rest.peek().is_any(&["database", "schema", "user"]) => {
                (self.changes_database, self.renews_pool) = (true, true)
            }
            b"kill" => {
                let is_query = !rest.eat("connection") && rest.eat("query");
                let id = rest
                    .token()
                    .name()
                    .and_then(|digits| text(digits).parse().ok());
                self.kills = id
                    .filter(|id| CLIENT_IDS.contains(id))
                    .map(|id| (id, is_query));
            }
            _ => {}
        }
    }

    fn set(&mut self, mut rest: Lexer<'_>) {
        if rest.peek().is_any(&["statement", "password", "default"]) {
            return;
        }
        let mut depth = 0;
        let mut has_more = self.assignment(&mut rest);
        while has_more {
            match rest.token() {
                END => return,
                Token::Symbol(b'(') => depth += 1,
                Token::Symbol(b')') => depth -= 1,
                Token::Symbol(b',') if depth == 0 => has_more = self.assignment(&mut rest),
                _ => {}
            }
        }
    }

    /// Reads the left side of an assignment in a SET statement. False if no further assignment can follow.
    fn assignment(&mut self, rest: &mut Lexer<'_>) -> bool {
        let has_prefix = rest.eat_symbol(b'@');
        if has_prefix && !rest.eat_symbol(b'@') {
            return true;
        }
        let is_session = rest.eat("session") || rest.eat("local");
        rest.eat_symbol(b'.');
        let Some(name) = rest.peek().name() else {
            self.pin = Some("a SET statement that the proxy cannot read");
            return false;
        };
        match text(name).to_ascii_lowercase().as_str() {
            "transaction" => {
                if is_session {
                    self.add(&["transaction_isolation", "transaction_read_only"]);
                } else {
                    self.prepares_transaction = true;
                }
                return false;
            }
            "transaction_isolation" | "transaction_read_only" | "tx_isolation" | "tx_read_only" => {
                self.prepares_transaction |= has_prefix && !is_session;
                self.add(&["transaction_isolation", "transaction_read_only"]);
            }
            "global" | "persist" | "persist_only" => self.renews_pool = true,
            // The proxy need not track `SET autocommit`: the status flags of each MySQL response report it.
            "autocommit" => {}
            "names" | "character" | "charset" | "char" | "character_set_connection" => {
                self.add(&CHARACTER_SET)
            }
            "identity" => self.add(&["last_insert_id"]),
            "role" => self.changes_role = true,
            "resource" | "authorization" => {
                self.pin = Some("SET RESOURCE GROUP or SESSION AUTHORIZATION")
            }
            "timestamp"
            | "insert_id"
            | "rand_seed1"
            | "rand_seed2"
            | "gtid_next"
            | "profiling"
            | "optimizer_trace"
            | "system_versioning_asof"
            | "character_set_database"
            | "collation_database" => self.pin = Some("a variable that cannot be copied"),
            name if self.variables.len() < VARIABLES_MAX
                && name
                    .bytes()
                    .all(|byte| byte.is_ascii_alphanumeric() || byte == b'_') =>
            {
                self.add(&[name])
            }
            _ => self.pin = Some("a SET statement that the proxy cannot read"),
        }
        true
    }
}
