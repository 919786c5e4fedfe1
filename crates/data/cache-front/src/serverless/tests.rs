//! Tests of a serverless cache's request and reply parsers, with input split at various boundaries.

use super::advertised_topology::slot_of;
use super::reply_substitution::{ReplySubstitutionTag, SubstituteReply};
use super::{AdvertisedServerlessTopology, ServerlessReplyParser, ServerlessRequestFilter};
use crate::client_access_policy::ServerlessFrontSettings;
use crate::ecpu_meter::EcpuMeter;
use crate::redis_request_parser::encode;

fn cache() -> ServerlessFrontSettings {
    ServerlessFrontSettings {
        id: String::from("ab"),
        host: String::from("10.0.0.1"),
        ports: [6379, 6380],
        leads: true,
        ecpus_per_second: None,
        inner_password: String::from("inner"),
    }
}

fn commands(all: &[&str]) -> String {
    let one = |text: &&str| encode(&text.split(' ').map(str::as_bytes).collect::<Vec<_>>());
    String::from_utf8(all.iter().flat_map(one).collect()).unwrap()
}

/// Feeds `input` through a parser, and returns the output and the bytes charged as ECPUs. Neither may depend on how the input is
/// split.
fn through<S: Default>(
    input: &str,
    take: impl Fn(&mut S, &[u8], &mut Vec<u8>) -> u64,
) -> (String, u64) {
    let [whole, cut @ ..] = [input.len(), 1, 3, 7].map(|piece| {
        let mut state = S::default();
        let mut out = Vec::new();
        let price = input
            .as_bytes()
            .chunks(piece)
            .map(|bytes| take(&mut state, bytes, &mut out))
            .sum();
        (String::from_utf8(out).unwrap(), price)
    });
    assert!(cut.iter().all(|other| *other == whole));
    whole
}

fn sent(input: &str) -> (String, u64) {
    through(input, |screen: &mut ServerlessRequestFilter, bytes, out| {
        screen
            .take(bytes, out, &cache(), &EcpuMeter::default())
            .bytes
    })
}

fn received(input: &str) -> (String, u64) {
    let topology = AdvertisedServerlessTopology {
        cache: &cache(),
        called: Some("shop"),
    };
    through(input, |replies: &mut ServerlessReplyParser, bytes, out| {
        replies.take(bytes, out, &topology)
    })
}

fn prefix_reply(answer: SubstituteReply) -> String {
    format!(
        "-ERR Syntax error in HELLO option '{}'\r\n",
        ReplySubstitutionTag(answer, 0).name()
    )
}

#[test]
fn a_command_costs_one_ecpu_or_its_size() {
    assert_eq!(sent(&commands(&["PING", "GET a", "SET a keys"])).1, 2_048);
    let large = commands(&[&format!("SET a {}", "v".repeat(5_000))]);
    assert_eq!(sent(&large), (large.clone(), large.len() as u64));
    let reply = format!(
        "*3\r\n$-1\r\n%1\r\n:1\r\n*0\r\n$3000\r\n{}\r\n",
        "v".repeat(3_000)
    );
    assert_eq!(
        received(&format!("+OK\r\n{reply}")).1,
        reply.len() as u64 - 1_024
    );
}

#[test]
fn only_the_inner_password_lifts_the_screen() {
    let inner = commands(&[
        "AUTH sentinel inner",
        "INFO",
        "CLIENT KILL TYPE normal",
        "GET a",
    ]);
    assert_eq!(sent(&inner), (inner, 0));
    let (out, price) = sent(&commands(&[
        "AUTH sentinel innex",
        "CLIENT KILL TYPE normal",
        "GET a",
    ]));
    assert_eq!((out.contains("KILL"), price), (false, 1_024));
}

#[test]
fn no_prefix_is_queued_or_skipped() {
    let plain = commands(&["MULTI", "INFO", "EXEC", "CLIENT REPLY SKIP", "INFO"]);
    let prefix =
        String::from_utf8(ReplySubstitutionTag(SubstituteReply::Info, 0).prefix()).unwrap();
    assert_eq!(
        sent(&format!("{plain}info\r\n")).0,
        format!("{plain}{prefix}info\r\n")
    );
}

#[test]
fn nothing_passes_after_a_protocol_error() {
    assert_eq!(sent("*-1\r\nKEYS *\r\n").0, "*x\r\n");
}

#[test]
fn a_mark_outlasts_a_push_and_yields_to_a_refusal() {
    let mark = prefix_reply(SubstituteReply::Slots);
    let push = ">2\r\n+message\r\n$1\r\na\r\n";
    let (out, _) = received(&format!(
        "{mark}{push}-ERR This instance has cluster support disabled\r\n"
    ));
    assert!(out.starts_with(&format!(
        "{push}*1\r\n*4\r\n:0\r\n:16383\r\n*4\r\n$4\r\nshop\r\n:6379\r\n"
    )));
    assert_eq!(
        received(&format!("{mark}-NOAUTH no\r\n")).0,
        "-NOAUTH no\r\n"
    );
}

#[test]
fn values_that_look_like_marks_or_like_info_stay_values() {
    let value = prefix_reply(SubstituteReply::Info);
    let input = format!(
        "${}\r\n{value}\r\n$17\r\ncluster_enabled:0\r\n",
        value.len()
    );
    assert_eq!(received(&input).0, input);
}

#[test]
fn slots_are_those_of_the_specification() {
    assert_eq!(slot_of(b"123456789"), 0x31C3);
    assert_eq!(slot_of(b"a{123456789}{b}"), 0x31C3);
    assert_ne!(slot_of(b"{}{123456789}"), 0x31C3);
}
