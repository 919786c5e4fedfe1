//! Detects how a query may change its session's state. A false alarm costs little: the proxy then queries the server for the actual
//! state (`settings`).

use crate::config::Protocol;
use crate::fields::text;
use crate::lexer::{END, Lexer, LoneCall, Token, WordBuffer};

/// Maximum custom settings (names with a dot) that are tracked for one query, and for one session.
pub(super) const CUSTOM_SETTINGS_MAX: usize = 256;
pub(super) const TOO_MANY_SETTINGS: &str = "too many custom settings";
/// The total budget for looking ahead at the arguments of `set_config`: nested calls must not make the scan of a query quadratic.
const LOOKAHEADS_MAX: usize = 1_000;

#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Effects {
    /// Whether the query may add settings or objects to the session.
    pub(super) adds_state: bool,
    /// Whether the query may remove settings or objects from the session.
    pub(super) removes_state: bool,
    /// Why the connection must be pinned, if the query adds session state that the server cannot list.
    pub(super) pin: Option<&'static str>,
    /// The custom settings (names with a dot) that the query sets. `pg_settings` does not list them.
    pub(super) custom_settings: Vec<String>,
    pub(super) deallocates: Vec<Vec<u8>>,
    pub(super) drops_statements: bool,
    pub(super) reads_sequence: bool,
    /// Whether the query is only a `SELECT lastval()`.
    pub(super) is_lastval: bool,
    pub(super) discards_sequences: bool,
    /// Whether the query sets a custom setting whose name is not in its text.
    pub(super) hides_setting: bool,
    /// Whether the query requires the pool to replace its server connections, because idle ones would block it or miss its effect.
    pub(super) renews_pool: bool,
    /// Whether the query's first statement opens a transaction block.
    pub(super) begins: bool,
    /// Whether one of the query's statements ends a transaction block.
    pub(super) ends: bool,
    lookaheads: usize,
}

impl Effects {
    pub(super) fn of(sql: &[u8]) -> Effects {
        let lexer = Lexer::new(sql, Protocol::Postgres);
        let mut effects = Effects {
            begins: lexer.peek().is_any(&["begin", "start"]),
            ..Effects::default()
        };
        effects.scan(lexer, false);
        effects.is_lastval =
            effects.reads_sequence && LoneCall::of("lastval", sql, Protocol::Postgres).is_some();
        effects
    }

    fn scan(&mut self, mut lexer: Lexer<'_>, is_block: bool) {
        let mut previous = END;
        let mut first = END;
        let mut buffer = WordBuffer::default();
        while let Some(token) = lexer.next() {
            let word = token.lower(&mut buffer);
            if token != END && (previous == END || (is_block && word == b"set")) {
                first = token;
                self.statement(word, lexer.clone());
            }
            match (token, word) {
                (Token::Text(code), _) if first.is("do") && !is_block => {
                    self.scan(Lexer::new(code, Protocol::Postgres), true)
                }
                (_, b"temp" | b"temporary") => {
                    self.adds_state |=
                        previous.is_any(&["create", "into", "local", "global", "replace"])
                }
                (_, b"hold") => self.adds_state |= previous.is("with"),
                (_, b"set_config") if lexer.peek() == Token::Symbol(b'(') => {
                    self.set_config(lexer.clone())
                }
                (_, b"pg_settings") => self.adds_state |= first.is("update"),
                (
                    _,
                    b"pg_temp"
                    | b"pg_advisory_lock"
                    | b"pg_advisory_lock_shared"
                    | b"pg_try_advisory_lock"
                    | b"pg_try_advisory_lock_shared",
                ) => self.adds_state = true,
                (
                    _,
                    b"pg_advisory_unlock"
                    | b"pg_advisory_unlock_shared"
                    | b"pg_advisory_unlock_all",
                ) => self.removes_state = true,
                (_, b"lastval" | b"currval") => {
                    self.reads_sequence |= lexer.peek() == Token::Symbol(b'(')
                }
                (_, b"setseed") => self.pin = Some("a random seed"),
                (_, b"dblink_connect") => self.pin = Some("a dblink connection"),
                _ => {}
            }
            previous = token;
        }
    }

    fn statement(&mut self, verb: &[u8], mut rest: Lexer<'_>) {
        match verb {
            b"commit" | b"end" | b"rollback" | b"abort" => self.ends = true,
            b"set" => self.set(rest),
            b"prepare" if rest.eat("transaction") => self.ends = true,
            b"prepare" | b"listen" | b"do" | b"call" => self.adds_state = true,
            b"reset" | b"unlisten" | b"close" => self.removes_state = true,
            b"load" => self.pin = Some("LOAD"),
            b"discard" | b"deallocate" => {
                self.removes_state = true;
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
                self.removes_state |= verb == b"drop";
                self.renews_pool |= rest.peek().is("database")
                    || (verb != b"create" && rest.peek().is_any(&["role", "user"]));
            }
            _ => {}
        }
    }

    fn set(&mut self, mut rest: Lexer<'_>) {
        if rest.peek().is_any(&["local", "transaction", "constraints"])
            && rest.clone().nth(1) != Some(Token::Symbol(b'.'))
        {
            return;
        }
        self.adds_state = true;
        if rest.clone().nth(1) != Some(Token::Symbol(b'.')) {
            rest.eat("session");
        }
        if rest.peek().is("seed") {
            self.pin = Some("a random seed");
        }
        let mut parts = Vec::from_iter(rest.token().name());
        while parts.len() < 16 && rest.eat_symbol(b'.') {
            parts.extend(rest.token().name());
        }
        self.note_setting(&parts.join(&b'.'));
    }

    fn set_config(&mut self, call: Lexer<'_>) {
        self.lookaheads += 1;
        if self.lookaheads > LOOKAHEADS_MAX {
            self.pin = Some(TOO_MANY_SETTINGS);
            return;
        }
        let mut depth = 0;
        let arguments = Vec::from_iter(call.take(64).take_while(|token| {
            depth +=
                i32::from(*token == Token::Symbol(b'(')) - i32::from(*token == Token::Symbol(b')'));
            depth > 0
        }));
        match arguments[..] {
            [.., Token::Symbol(b','), is_local]
                if depth == 0
                    && (is_local.is("true") || matches!(is_local, Token::Text(b"t" | b"true"))) => {
            }
            [_, Token::Text(name), Token::Symbol(b','), ..] => {
                self.adds_state = true;
                self.note_setting(name);
            }
            _ => self.hides_setting = true,
        }
    }

    fn note_setting(&mut self, name: &[u8]) {
        if self.custom_settings.len() >= CUSTOM_SETTINGS_MAX || name.len() > 1_024 {
            self.pin = Some(TOO_MANY_SETTINGS);
        } else if name.contains(&b'.') {
            self.custom_settings.push(text(name).to_ascii_lowercase());
        }
    }
}
