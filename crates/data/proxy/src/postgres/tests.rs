//! Tests of the session state machine with message transcripts, and of its parsers with generated input.

use bytes::{Buf, BytesMut};
use postgres_protocol::authentication::sasl::{ChannelBinding, ScramSha256};
use proptest::collection::vec;
use proptest::prelude::*;

use super::login_defaults::NonDefaultSessionSettings;
use super::message::{VERSION_3, columns, peek, put, server_error};
use super::scram::{ScramExchange, ScramKeyCache};
use super::session::{
    AttachedPostgresSession, BorrowedConnectionProtocolState, PostgresSession, ServerSessionState,
    SessionPhase,
};
use super::session_state_report::PostgresSessionStateReport;
use super::statements::result_columns;
use crate::buffered_connection::IoBuffers;
use crate::field_cursor::{FieldCursor, text};
use crate::session_error::Result;

struct SessionFixture {
    session: PostgresSession,
    state: ServerSessionState,
    progress: BorrowedConnectionProtocolState,
    client: IoBuffers,
    server: IoBuffers,
}

/// Drains all protocol messages from the buffer, and returns their type bytes.
fn tags(output: &mut BytesMut) -> String {
    let mut tags = String::new();
    while let Some(message) = peek(output, usize::MAX).unwrap() {
        tags.push(message.tag.into());
        output.advance(message.whole.len());
    }
    assert!(output.is_empty(), "a message is torn");
    tags
}

impl SessionFixture {
    fn new() -> SessionFixture {
        SessionFixture {
            session: PostgresSession::new(""),
            state: ServerSessionState::new(String::new(), Some(Default::default())),
            progress: BorrowedConnectionProtocolState::default(),
            client: IoBuffers::default(),
            server: IoBuffers::default(),
        }
    }

    /// Feeds requests and responses to the session. Each message is written as its tag followed by its body.
    fn step(&mut self, requests: &[&str], responses: &[&str]) -> Result<SessionPhase> {
        for (input, messages) in [
            (&mut self.client.input, requests),
            (&mut self.server.input, responses),
        ] {
            messages
                .iter()
                .map(|it| it.as_bytes())
                .for_each(|it| put(input, it[0], &[&it[1..]]));
        }
        AttachedPostgresSession {
            session: &mut self.session,
            server: &mut self.state,
            progress: &mut self.progress,
        }
        .step(&mut self.client, &mut self.server, false)
    }

    fn begin(&mut self, is_continued: bool) {
        AttachedPostgresSession {
            session: &mut self.session,
            server: &mut self.state,
            progress: &mut self.progress,
        }
        .begin(is_continued, &mut self.server.output);
    }

    fn request(&mut self, messages: &[&str]) -> String {
        self.step(messages, &[]).unwrap();
        tags(&mut self.server.output)
    }

    fn respond(&mut self, messages: &[&str]) -> (String, SessionPhase) {
        let phase = self.step(&[], messages).unwrap();
        (tags(&mut self.client.output), phase)
    }
}

/// A `RowDescription` of one column `n`, whose type ends in this byte.
fn row_of(kind: char) -> String {
    format!("T\0\x01n\0\0\0\0\0\0\0\0\0\0{kind}\0\x04\0\0\0\0\0\0")
}

/// A session with the statement `s`, on a connection that lacks it.
fn after_a_hand_over() -> SessionFixture {
    let mut rig = SessionFixture::new();
    assert_eq!(rig.request(&["Ps\0select $1\0\0\0", "S"]), "CPDS");
    let responses = ["3", "1", "t\0\x01\0\0\0\x17", &row_of('a'), "ZI"];
    assert_eq!(rig.respond(&responses), ("1Z".into(), SessionPhase::Done));
    SessionFixture {
        session: rig.session,
        ..SessionFixture::new()
    }
}

#[test]
fn a_statement_is_prepared_again_on_another_connection_unseen() {
    let mut rig = after_a_hand_over();
    rig.step(&["B\0s\0", "E", "B\0s\0", "E", "S"], &[]).unwrap();
    assert!(text(&rig.server.output).contains("select $1\0\0\x01\0\0\0\x17"));
    assert_eq!(rig.request(&[]), "CPDH");
    assert_eq!(rig.respond(&["3", "1", "t", &row_of('a')]).0, "");
    assert_eq!(rig.request(&[]), "BEBES");
    assert_eq!(rig.respond(&["2", "C", "2", "C", "ZT"]).0, "2C2CZ");
    assert_eq!(rig.request(&["B\0s\0", "E", "S"]), "BES");
}

#[test]
fn a_statement_whose_columns_have_changed_fails_each_time_and_does_not_run() {
    let mut rig = after_a_hand_over();
    for _ in 0..2 {
        assert_eq!(rig.request(&["B\0s\0", "E", "S"]), "CPDH");
        rig.respond(&["3", "1", "t", &row_of('b')]);
        assert_eq!(rig.request(&[]), "DES");
        rig.step(&[], &["EC26000\0", "ZE"]).unwrap();
        assert!(text(&rig.client.output).contains("C0A000"));
        assert_eq!(tags(&mut rig.client.output), "EZ");
    }
}

#[test]
fn no_message_waits_for_a_check_that_the_server_skips() {
    let mut rig = after_a_hand_over();
    assert_eq!(rig.request(&["E", "S", "E", "B\0s\0", "S"]), "ESECPDH");
    // The error of an earlier batch does not concern the check.
    rig.respond(&["E"]);
    rig.respond(&["ZE"]);
    assert_eq!(rig.request(&[]), "");
    rig.respond(&["E"]);
    assert_eq!(rig.request(&[]), "BS");
    rig.respond(&["ZE"]);
    assert_eq!(rig.request(&["B\0s\0"]), "CPDH");
}

#[test]
fn only_one_batch_follows_a_reset_that_may_still_fail() {
    let mut rig = SessionFixture::new();
    rig.begin(false);
    assert_eq!(rig.request(&["S", "Qselect 1\0"]), "PBES");
    assert_eq!(rig.respond(&["1", "2", "CDISCARD ALL\0"]).0, "");
    assert_eq!(rig.request(&[]), "Q");
}

#[test]
fn only_a_changed_report_is_inspected_and_a_server_without_reports_pins() {
    for (report, phase) in [
        ("0 0 0 1 7", SessionPhase::Done),
        ("9 0 0 0 -", SessionPhase::Running),
        ("0 1 0 0 -", SessionPhase::Running),
        ("0 0 1 0 -", SessionPhase::Pinned),
    ] {
        let mut rig = SessionFixture::new();
        rig.request(&["Qselect f()\0"]);
        let report = format!("Squorate.session\0{report}\0");
        assert_eq!(rig.respond(&["C", &report, "ZI"]), ("CZ".into(), phase));
    }
    let mut rig = SessionFixture::new();
    rig.state.report = None;
    rig.begin(true);
    rig.request(&["Qselect f()\0"]);
    assert_eq!(rig.respond(&["C", "ZI"]).1, SessionPhase::Pinned);
}

#[test]
fn a_statement_whose_parse_may_be_skipped_is_not_prepared_by_the_proxy() {
    let mut rig = SessionFixture::new();
    let pipeline = ["E", "Ps\0insert\0\0\0", "S", "B\0s\0", "E", "S"];
    assert_eq!(rig.request(&pipeline), "ECPDSBES");
}

#[test]
fn a_query_that_the_server_skips_is_not_awaited() {
    for responses in [&["E", "ZI"][..], &["C", "3", "E", "ZI", "ZI"]] {
        let mut rig = SessionFixture::new();
        assert_eq!(rig.request(&["E", "Qrelease s\0", "S"]), "ECQS");
        assert_eq!(rig.respond(responses).1, SessionPhase::Done);
    }
}

#[test]
fn a_failed_parse_leaves_no_statement() {
    let mut rig = SessionFixture::new();
    rig.request(&["Ps\0wrong\0\0\0", "S"]);
    assert_eq!(
        rig.respond(&["3", "E", "ZI"]),
        ("EZ".into(), SessionPhase::Done)
    );
    assert!(rig.session.statements.get(b"s").is_none() && rig.state.statements.is_empty());
}

#[test]
fn the_sync_that_copy_ignores_is_not_awaited() {
    let mut rig = SessionFixture::new();
    rig.request(&["P\0copy t from stdin\0\0\0", "B\0\0", "E", "S"]);
    rig.respond(&["1", "2", "G"]);
    rig.request(&["d1", "c", "S"]);
    assert_eq!(rig.respond(&["C", "ZI"]).1, SessionPhase::Done);
}

#[test]
fn a_lost_statement_that_may_commit_has_an_unknown_outcome() {
    for (sql, is_in_block, state) in [
        ("insert", false, "08007"),
        ("begin; insert", false, "08006"),
        ("insert", true, "08006"),
        ("/**/ END", true, "08007"),
        ("commit; begin", true, "08007"),
        ("rollback; insert", true, "08007"),
    ] {
        let mut rig = SessionFixture::new();
        if is_in_block {
            rig.request(&["Qbegin\0"]);
            rig.respond(&["C", "ZT"]);
        }
        rig.request(&[&format!("Q{sql}\0")]);
        assert_eq!(rig.progress.loss().unwrap().codes().0, state, "{sql}");
    }
}

#[test]
fn scram_accepts_only_the_password() {
    let keys = ScramKeyCache::default();
    let mut client = ScramSha256::new("pa\u{aa}ss".as_bytes(), ChannelBinding::unrequested());
    let exchange = ScramExchange::begin(&keys, &text(client.message())).unwrap();
    client.update(exchange.challenge.as_bytes()).unwrap();
    let finish = |password| exchange.finish(&keys.salted("app", password), &text(client.message()));
    assert_eq!(finish("other"), None);
    let signature = finish("pa\u{aa}ss").unwrap();
    client.finish(signature.as_bytes()).unwrap();
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(2_000))]

    #[test]
    fn any_conversation_yields_whole_messages_or_an_error(turns in vec((
        r#"[QPBDCSFEHdcf](S?s?\x00){0,2}(set |do |deallocate |all|s|set_config|é|[-'"$*/(),.;\\e]){0,10}\x00?"#,
        proptest::option::of("[123GEStTn]|Z[IT]|CDEALLOCATE( ALL)?\x00|D[\x00-\x02]{0,12}"),
    ), 0..12)) {
        let mut rig = SessionFixture::new();
        for (request, response) in &turns {
            let Ok(phase) = rig.step(&[request], response.as_deref().as_slice()) else { break };
            tags(&mut rig.server.output);
            tags(&mut rig.client.output);
            prop_assert!(phase != SessionPhase::Done || rig.progress.due.is_empty());
        }
    }

    #[test]
    fn any_bytes_are_read_or_refused(bytes in vec(prop_oneof![0_u8..6, b'0'..=b'9', any::<u8>()], 0..64)) {
        if let Ok(Some(message)) = peek(&bytes, 48) {
            prop_assert!(bytes.starts_with(message.whole) && message.whole.ends_with(message.body));
        }
        prop_assert!(result_columns(&bytes).map_or(true, |columns| columns.len() <= bytes.len()));
        prop_assert!(NonDefaultSessionSettings::default().add(&bytes).is_err() || columns::<4>(&bytes).is_ok());
        prop_assert!(server_error(&bytes).to_string().chars().count() <= bytes.len());
        let report = [b"quorate.session\0", &bytes[..], b"\0"].concat();
        prop_assert!(PostgresSessionStateReport::parse(&report).is_none() || bytes.iter().filter(|byte| **byte == b' ').count() >= 4);
    }

    #[test]
    fn no_made_up_scram_message_logs_in(
        first in "[nyp],,?(n=[a-z]{0,3},)?r=[ -~]{0,8}",
        last in "(c=(biws|eSws|[ -~]{0,4}),)?(r=[ -~]{0,8},)?(p=[A-Za-z0-9+/]{0,43}=?)?",
    ) {
        if let Ok(exchange) = ScramExchange::begin(&ScramKeyCache::default(), &first) {
            prop_assert_eq!(exchange.finish(&[0; 32], &last), None);
        }
    }

    #[test]
    fn no_startup_message_names_a_second_user(body in "((user|database|_pq_.|é|x)?\x00?){0,12}") {
        if let Ok(startup) = super::client_startup::parse_startup(VERSION_3, FieldCursor(body.as_bytes()), &mut BytesMut::new()) {
            prop_assert!(startup.login.options.split(|byte| *byte == 0).step_by(2).all(|name| name != b"user"));
        }
    }
}
