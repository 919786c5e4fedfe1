//! Reads from a query's text what the server does not report: where transactions begin and end, and which state may end.

use crate::config::WireProtocol;
use crate::lexer::{END, Lexer, LowercaseBuffer, SingleFunctionQuery, Token};

#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct PostgresQueryEffects {
    /// Whether the query may remove an object that pins the session. A false alarm costs one query of the server.
    pub(super) may_unpin: bool,
    pub(super) deallocates: Vec<Vec<u8>>,
    pub(super) drops_statements: bool,
    pub(super) reads_sequence: bool,
    /// Whether the query is only a `SELECT lastval()`.
    pub(super) is_lastval: bool,
    pub(super) discards_sequences: bool,
    /// Whether the query requires the pool to replace its server connections, because idle ones would block it or miss its effect.
    pub(super) renews_pool: bool,
    /// Whether the query's first statement opens a transaction block.
    pub(super) begins: bool,
    /// Whether one of the query's statements ends a transaction block.
    pub(super) ends: bool,
}

impl PostgresQueryEffects {
    pub(super) fn of(sql: &[u8]) -> PostgresQueryEffects {
        let mut lexer = Lexer::new(sql, WireProtocol::Postgres);
        let mut effects = PostgresQueryEffects {
            begins: lexer.peek().is_any(&["begin", "start"]),
            ..PostgresQueryEffects::default()
        };
        let mut previous = END;
        let mut buffer = LowercaseBuffer::default();
        while let Some(token) = lexer.next() {
            let word = token.lower(&mut buffer);
            if token != END && previous == END {
                effects.statement(word, lexer.clone());
            }
            match word {
                b"pg_advisory_unlock"
                | b"pg_advisory_unlock_shared"
                | b"pg_advisory_unlock_all" => effects.may_unpin = true,
                b"lastval" | b"currval" => {
                    effects.reads_sequence |= lexer.peek() == Token::Symbol(b'(')
                }
                _ => {}
            }
            previous = token;
        }
        effects.is_lastval = effects.reads_sequence
            && SingleFunctionQuery::of("lastval", sql, WireProtocol::Postgres).is_some();
        effects
    }

    fn statement(&mut self, verb: &[u8], mut rest: Lexer<'_>) {
        match verb {
            b"commit" | b"end" | b"rollback" | b"abort" => self.ends = true,
            b"prepare" => self.ends |= rest.eat("transaction"),
            b"unlisten" | b"close" | b"do" | b"call" => self.may_unpin = true,
            b"discard" | b"deallocate" => {
                self.may_unpin = true;
                self.discards_sequences |=
                    verb == b"discard" && rest.peek().is_any(&["all", "sequences"]);
                rest.eat("prepare");
                match rest.token() {
                    all if all.is("all") => self.drops_statements = true,
                    Token::Word(name) if verb == b"deallocate" => {
                        self.deallocates.push(name.to_ascii_lowercase())
                    }
                    Token::Quoted(name) => self.deallocates.push(name.to_vec()),
                    _ => {}
                }
            }
            b"create" | b"alter" | b"drop" => {
                self.may_unpin |= verb == b"drop";
                self.renews_pool |= rest.peek().is("database")
                    || (verb != b"create" && rest.peek().is_any(&["role", "user"]));
            }
            _ => {}
        }
    }
}
