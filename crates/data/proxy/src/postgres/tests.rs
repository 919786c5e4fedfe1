//! Tests of the session state machine with message transcripts, and of its parsers with generated input.

use bytes::{Buf, BytesMut};
use postgres_protocol::authentication::sasl::{ChannelBinding, ScramSha256};
use proptest::collection::vec;
use proptest::prelude::*;

use super::effects::Effects;
use super::message::{VERSION_3, peek, put};
use super::scram::{Exchange, Keys};
use super::session::{Attached, Phase, Progress, ServerState, Session};
use crate::failure::Result;
use crate::fields::{Fields, text};
use crate::peer::Buffers;

struct Rig {
    session: Session,
    state: ServerState,
    progress: Progress,
    client: Buffers,
    server: Buffers,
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

impl Rig {
    fn new() -> Rig {
        Rig {
            session: Session::new(""),
            state: ServerState::new(String::new(), Some(Default::default())),
            progress: Progress::default(),
            client: Buffers::default(),
            server: Buffers::default(),
        }
    }

    /// Feeds requests and responses to the session. Each message is written as its tag followed by its body.
    fn step(&mut self, requests: &[&str], responses: &[&str]) -> Result<Phase> {
        for (input, messages) in [
            (&mut self.client.input, requests),
            (&mut self.server.input, responses),
        ] {
            messages
                .iter()
                .map(|it| it.as_bytes())
                .for_each(|it| put(input, it[0], &[&it[1..]]));
        }
        Attached {
            session: &mut self.session,
            server: &mut self.state,
            progress: &mut self.progress,
        }
        .step(&mut self.client, &mut self.server, false)
    }

    fn request(&mut self, messages: &[&str]) -> String {
        self.step(messages, &[]).unwrap();
        tags(&mut self.server.output)
    }

    fn respond(&mut self, messages: &[&str]) -> (String, Phase) {
        let phase = self.step(&[], messages).unwrap();
        (tags(&mut self.client.output), phase)
    }
}

#[test]
fn a_statement_is_prepared_again_on_another_connection_unseen() {
    let mut rig = Rig::new();
    assert_eq!(rig.request(&["Ps\0select 1\0\0\0", "S"]), "CPS");
    assert_eq!(rig.respond(&["3", "1", "ZI"]), ("1Z".into(), Phase::Done));
    let mut rig = Rig {
        session: rig.session,
        ..Rig::new()
    };
    assert_eq!(rig.request(&["B\0s\0", "E", "B\0s\0", "E", "S"]), "CPBEBES");
    assert_eq!(
        rig.respond(&["3", "1", "2", "C", "2", "C", "ZT"]).0,
        "2C2CZ"
    );
    assert_eq!(rig.request(&["B\0s\0", "E", "S"]), "BES");
}

#[test]
fn only_one_batch_follows_a_reset_that_may_still_fail() {
    let mut rig = Rig::new();
    Attached {
        session: &mut rig.session,
        server: &mut rig.state,
        progress: &mut rig.progress,
    }
    .begin(false, &mut rig.server.output);
    assert_eq!(rig.request(&["S", "Qselect 1\0"]), "PBES");
    assert_eq!(rig.respond(&["1", "2", "CDISCARD ALL\0"]).0, "");
    assert_eq!(rig.request(&[]), "Q");
}

#[test]
fn only_a_changed_report_or_a_server_without_reports_is_inspected() {
    for (report, phase) in [
        ("0 0 0 1 7", Phase::Done),
        ("9 0 0 0 -", Phase::Running),
        ("0 1 0 0 -", Phase::Running),
        ("0 0 1 0 -", Phase::Pinned),
    ] {
        let mut rig = Rig::new();
        rig.request(&["Qselect f()\0"]);
        let report = format!("Squorate.session\0{report}\0");
        assert_eq!(rig.respond(&["C", &report, "ZI"]), ("CZ".into(), phase));
    }
    let mut rig = Rig::new();
    rig.state.report = None;
    rig.request(&["Qselect f()\0"]);
    rig.respond(&["C", "ZI"]);
    assert_eq!(rig.request(&[]), "Q");
}

#[test]
fn a_failed_parse_leaves_no_statement() {
    let mut rig = Rig::new();
    rig.request(&["Ps\0wrong\0\0\0", "S"]);
    assert_eq!(rig.respond(&["3", "E", "ZI"]), ("EZ".into(), Phase::Done));
    assert!(rig.session.statements.get(b"s").is_none() && rig.state.statements.is_empty());
}

#[test]
fn the_sync_that_copy_ignores_is_not_awaited() {
    let mut rig = Rig::new();
    rig.request(&["P\0copy t from stdin\0\0\0", "B\0\0", "E", "S"]);
    rig.respond(&["1", "2", "G"]);
    rig.request(&["d1", "c", "S"]);
    assert_eq!(rig.respond(&["C", "ZI"]).1, Phase::Done);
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
        let mut rig = Rig::new();
        if is_in_block {
            rig.request(&["Qbegin\0"]);
            rig.respond(&["C", "ZT"]);
        }
        rig.request(&[&format!("Q{sql}\0")]);
        assert_eq!(rig.progress.loss().unwrap().codes().0, state, "{sql}");
    }
}

#[test]
fn only_lasting_state_is_inspected() {
    for (sql, adds_state, custom) in [
        ("select temp from t where a in (1) -- set x = 1", false, ""),
        ("update t set a = 1", false, ""),
        ("SET LOCAL app.user = 1", false, ""),
        ("select set_config($1, f($2), true)", false, ""),
        ("select set_config('App.Id', $1, false)", true, "app.id"),
        ("select 1; set session \"app\".id to 1", true, "app.id"),
        ("set local.id = 1", true, "local.id"),
        ("do $$ begin set app.id = 1; end $$", true, "app.id"),
        ("select 1 into temp t", true, ""),
    ] {
        let effects = Effects::of(sql.as_bytes());
        assert_eq!(
            (
                effects.adds_state,
                effects.custom_settings.concat().as_str(),
                effects.pin
            ),
            (adds_state, custom, None),
            "{sql}"
        );
    }
}

#[test]
fn scram_accepts_only_the_password() {
    let keys = Keys::default();
    let mut client = ScramSha256::new("pa\u{aa}ss".as_bytes(), ChannelBinding::unrequested());
    let exchange = Exchange::begin(&keys, &text(client.message())).unwrap();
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
        proptest::option::of("[123GES]|Z[IT]|CDEALLOCATE( ALL)?\x00|D[\x00-\x02]{0,12}"),
    ), 0..12)) {
        let mut rig = Rig::new();
        for (request, response) in &turns {
            let Ok(phase) = rig.step(&[request], response.as_deref().as_slice()) else { break };
            tags(&mut rig.server.output);
            tags(&mut rig.client.output);
            prop_assert!(phase != Phase::Done || rig.progress.due.is_empty());
        }
    }

    #[test]
    fn no_startup_message_names_a_second_user(body in "((user|database|_pq_.|é|x)?\x00?){0,12}") {
        if let Ok(startup) = super::login::parse_startup(VERSION_3, Fields(body.as_bytes()), &mut BytesMut::new()) {
            prop_assert!(startup.login.options.split(|byte| *byte == 0).step_by(2).all(|name| name != b"user"));
        }
    }
}
