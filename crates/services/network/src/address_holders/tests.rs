//! Tests of the decision which node holds an address.

use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

use super::*;
use crate::fixture::{node, nodes, server};

const NOW: UnixMillis = UnixMillis(1_000_000);

fn held_by(zone: char) -> FloatingAddress {
    FloatingAddress::default().passed_to(Some(node(zone)), false)
}

fn up(zones: &str) -> HolderCandidates {
    HolderCandidates {
        alive: nodes(zones).into_iter().collect(),
        ready: nodes(zones),
        ..HolderCandidates::default()
    }
}

fn following(zones: &str) -> FloatingAddressNodePreferences {
    FloatingAddressNodePreferences {
        nodes: nodes(zones),
        ..FloatingAddressNodePreferences::default()
    }
}

fn spreading(zones: &str) -> FloatingAddressNodePreferences {
    FloatingAddressNodePreferences {
        servers: zones
            .chars()
            .map(|it| (server(it), Some(node(it))))
            .collect(),
        ..FloatingAddressNodePreferences::default()
    }
}

/// Decides, lets a living holder hand over, and decides again.
fn settle(
    present: &FloatingAddress,
    demand: &FloatingAddressNodePreferences,
    nodes: &HolderCandidates,
) -> FloatingAddress {
    let mut next = decide_holder(present, demand, nodes, NOW);
    if let Some((successor, _)) = next.successor.clone() {
        next = next.passed_to(Some(successor), true);
    }
    decide_holder(&next, demand, nodes, NOW)
}

#[test]
fn the_address_of_a_lost_primary_goes_to_its_standby() {
    let next = decide_holder(&held_by('a'), &following("ac"), &up("bc"), NOW);
    assert_eq!((next.holder, next.epoch), (Some(node('c')), 2));
    assert!(!next.is_handed_over);
}

#[test]
fn a_living_holder_is_asked_and_is_overruled_only_late() {
    let (demand, nodes) = (following("ba"), up("abc"));
    let next = decide_holder(&held_by('a'), &demand, &nodes, NOW);
    assert_eq!(next.holder, Some(node('a')));
    assert_eq!(next.successor, Some((node('b'), NOW)));
    let after = |ms| decide_holder(&next, &demand, &nodes, UnixMillis(NOW.0 + ms));
    assert_eq!(after(HANDOVER_MS_MAX), next);
    assert_eq!(after(HANDOVER_MS_MAX + 1).holder, Some(node('b')));
    assert_eq!(
        decide_holder(&next, &following("ab"), &nodes, NOW),
        held_by('a')
    );
}

#[test]
fn a_new_leader_moves_nothing_until_it_has_heard_the_holder() {
    let nodes = HolderCandidates {
        awaited: [node('a')].into(),
        ready: nodes("bc"),
        ..up("abc")
    };
    assert_eq!(
        decide_holder(&held_by('a'), &following("ab"), &nodes, NOW),
        held_by('a')
    );
}

#[test]
fn the_address_of_an_irreplaceable_server_stays_with_its_silent_host() {
    let alone = |zone| FloatingAddressNodePreferences {
        is_irreplaceable: true,
        ..following(zone)
    };
    let pinned = settle(&FloatingAddress::default(), &alone("a"), &up("abc"));
    assert!(pinned.is_pinned);
    assert_eq!(decide_holder(&pinned, &alone("a"), &up("bc"), NOW), pinned);
    assert_eq!(
        settle(&pinned, &alone("b"), &up("bc")).holder,
        Some(node('b'))
    );
    assert!(!decide_holder(&pinned, &following("ab"), &up("abc"), NOW).is_pinned);
}

#[test]
fn a_reader_endpoint_moves_only_when_it_has_no_connection_to_lose() {
    let mut record = held_by('a');
    for (servers, holder) in [
        ("a", 'a'),
        ("b", 'b'),
        ("bc", 'b'),
        ("c", 'b'),
        ("", 'b'),
        ("a", 'a'),
    ] {
        record = settle(&record, &spreading(servers), &up("abc"));
        assert_eq!(record.holder, Some(node(holder)), "{servers}");
    }
}

#[test]
fn a_leaving_node_keeps_only_the_addresses_of_its_primaries() {
    let nodes = HolderCandidates {
        leaving: [node('a')].into(),
        ..up("abc")
    };
    assert_eq!(
        settle(&held_by('a'), &following("ab"), &nodes).holder,
        Some(node('a'))
    );
    assert_eq!(
        settle(&held_by('a'), &spreading(""), &nodes).holder,
        Some(node('b'))
    );
}

#[test]
fn any_history_settles_at_a_ready_node_and_never_takes_from_a_living_one() {
    let mut random = ChaCha8Rng::seed_from_u64(83);
    let mut some = |all: &str| -> String {
        let mut zones: Vec<char> = all.chars().filter(|_| random.random_bool(0.7)).collect();
        let turn = random.random_range(0..=zones.len());
        zones.rotate_left(turn);
        zones.into_iter().collect()
    };
    let mut record = FloatingAddress::default();
    for _ in 0..20_000 {
        let alive = some("abc");
        let candidates = HolderCandidates {
            ready: nodes(&some(&alive)),
            leaving: nodes(&some("a")).into_iter().collect(),
            ..up(&alive)
        };
        let followed = nodes(&some("bc"));
        let demand = FloatingAddressNodePreferences {
            is_irreplaceable: followed.len() == 1,
            nodes: followed,
            ..spreading(&some("abc"))
        };
        let next = decide_holder(&record, &demand, &candidates, NOW);
        let is_alive = record
            .holder
            .as_ref()
            .is_some_and(|it| candidates.alive.contains(it));
        assert!(
            next.holder == record.holder || !is_alive,
            "{record:?} {next:?}"
        );
        assert_eq!(next.holder == record.holder, next.epoch == record.epoch);

        record = settle(&record, &demand, &candidates);
        assert_eq!(decide_holder(&record, &demand, &candidates, NOW), record);
        let is_ready = record
            .holder
            .as_ref()
            .is_some_and(|it| candidates.ready.contains(it));
        assert!(
            is_ready || record.is_pinned || candidates.ready.is_empty(),
            "{record:?}"
        );
    }
}
