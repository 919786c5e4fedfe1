//! The parsers, on examples and on generated input.

use std::sync::Arc;

use proptest::collection::vec;
use proptest::prelude::*;

use super::client_handshake::MysqlLoginRequest;
use super::command_execution::MysqlClientCommand;
use super::packet::{ERR, error_in, put, take};
use super::prepared_statements::{MysqlClientStatements, MysqlPreparedStatement};
use super::query_effects::MysqlQueryEffects;
use super::response::{ExpectedPacket, MysqlResponseTracker};
use crate::buffered_connection::BufferedConnection;

fn with_one_parameter() -> MysqlClientStatements {
    let mut statements = MysqlClientStatements::default();
    statements
        .insert(Arc::new(MysqlPreparedStatement {
            sql: Vec::new(),
            effects: Arc::default(),
            parameters: 1,
        }))
        .unwrap();
    statements
}

#[test]
fn variables_follow_and_other_state_pins() {
    for (sql, variables, pins) in [
        (
            "SET @@SESSION.sql_mode = CONCAT(@@sql_mode, ',x'), Time_Zone = '+1:00', autocommit = 0",
            "sql_mode time_zone",
            false,
        ),
        (
            "/*!40101 SET `unique_checks` = 0 */",
            "unique_checks",
            false,
        ),
        (
            "set session transaction read only, isolation level serializable",
            "transaction_isolation transaction_read_only",
            false,
        ),
        ("update t set a = '@', temporary = 1", "", false),
        ("create user 'a'@'%'", "", false),
        ("select last_insert_id(5)", "last_insert_id", false),
        ("select @a := 1", "", true),
        ("do 1; lock tables t read", "", true),
        ("set timestamp = 1", "", true),
    ] {
        let effects = MysqlQueryEffects::of(sql.as_bytes());
        assert_eq!(
            (
                Vec::from_iter(effects.variables).join(" ").as_str(),
                effects.pin.is_some()
            ),
            (variables, pins),
            "{sql}"
        );
    }
}

#[test]
fn only_the_first_statement_reads_the_diagnostics_of_an_earlier_query() {
    for (sql, counts, warnings) in [
        ("select row_count()", true, false),
        ("update t set a = 1; select row_count()", false, false),
        ("update t set a = 1; select found_rows()", true, false),
        ("select 1; select found_rows()", false, false),
        ("show count(*) warnings", false, true),
        ("select @@session.warning_count", false, true),
        (
            "select count(*) errors from t where error_count > 0 and a = '@'",
            false,
            false,
        ),
        (
            "create procedure p() get diagnostics n = number",
            false,
            false,
        ),
    ] {
        let effects = MysqlQueryEffects::of(sql.as_bytes());
        assert_eq!(
            (effects.reads_counts, effects.reads_warnings),
            (counts, warnings),
            "{sql}"
        );
    }
}

#[test]
fn only_a_qualified_routine_may_be_of_a_package() {
    for (sql, may) in [
        ("call ctx.begin", true),
        ("select `ctx`.tenant() from t", true),
        ("insert into shop.t (a) select u.a from u", false),
        ("call plain(1)", false),
    ] {
        assert_eq!(
            MysqlQueryEffects::of(sql.as_bytes()).may_call_package,
            may,
            "{sql}"
        );
    }
}

#[test]
fn an_execution_without_types_gets_the_last_ones() {
    let mut statements = with_one_parameter();
    let head = &[1, 0, 0, 0, 0, 1, 0, 0, 0, 0][..];
    statements
        .with_types(&[head, &[1, 8, 0, 5]].concat())
        .unwrap();
    assert_eq!(
        statements.with_types(&[head, &[0, 6]].concat()).unwrap(),
        [head, &[1, 8, 0, 6]].concat()
    );
}

#[test]
fn packets_survive_framing_at_its_boundary() {
    for length in [0, 0xff_fffe, 0xff_ffff, 0x100_0000] {
        let mut peer = BufferedConnection::new(tokio::io::empty());
        let packet = vec![7; length];
        put(&mut peer, &packet);
        peer.buffers.input = peer.buffers.output.split();
        assert!(take(&mut peer, length).is_err());
        assert!(
            take(&mut peer, usize::MAX).unwrap().unwrap() == packet
                && peer.buffers.input.is_empty()
        );
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(2_000))]

    #[test]
    fn names_of_variables_are_safe_in_sql(sql in r#"(set |session|a|é|kill |/\*!|[-@'"`#*/(),.;=\\ ]){0,20}"#) {
        let names = String::from_iter(MysqlQueryEffects::of(sql.as_bytes()).variables);
        prop_assert!(names.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_'));
    }

    #[test]
    fn any_stream_is_cut_into_packets_within_the_limit(bytes in vec(prop_oneof![0_u8..4, any::<u8>()], 0..64)) {
        let mut peer = BufferedConnection::new(tokio::io::empty());
        peer.buffers.input.extend_from_slice(&bytes);
        let mut taken = 0;
        while let Ok(Some(packet)) = take(&mut peer, 32) {
            taken += 4 + packet.len();
            prop_assert!(packet.len() <= 32 && bytes[..taken].ends_with(&packet));
            prop_assert!(error_in(&packet).is_none() || packet[0] == ERR);
        }
    }

    #[test]
    fn any_packet_is_read_or_refused(command in 0_u8..32, packets in vec(vec(prop_oneof![0_u8..3, 0x16_u8..0x1d, 0xfb_u8..], 0..48), 0..6)) {
        let mut response = MysqlResponseTracker::to(command);
        let mut statements = with_one_parameter();
        for packet in &packets {
            prop_assert!(response.feed(&mut packet.clone()).is_err() || response.next != ExpectedPacket::Packets(0));
            for claim in [MysqlLoginRequest::parse(packet), MysqlLoginRequest::parse_change(packet, &Default::default())].into_iter().flatten() {
                prop_assert!(!claim.login.user.contains('\0') && !claim.login.database.contains(&0));
            }
            prop_assert!(MysqlClientCommand::parse(packet[..].into(), &statements).is_err() || !packet.is_empty());
            let execution = [&[1, 0, 0, 0], &packet[..]].concat();
            prop_assert!(statements.with_types(&execution).map_or(true, |typed| typed.len() >= execution.len()));
        }
    }
}
