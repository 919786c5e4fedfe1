//! Tests of a member's steps in a cluster of two shards.

use quorate_base::{Epoch, UnixMillis};

use super::*;
use crate::decide::fixture;
use crate::model::PlannedSwitchover;

/// A test Redis Cluster of two shards with two nodes each, whose servers all report the same `CLUSTER NODES`. Written as
/// shard/node, the nodes 1/1, 1/2, 2/1 and 2/2 have the fixture's addresses 1, 2, 11 and 12.
struct RedisClusterDecisionFixture {
    topology: CacheShardLayout,
    nodes: Vec<RedisClusterNode>,
    own: (u16, u16),
    forming: bool,
    linked: bool,
    is_whole: bool,
    known_ms: u64,
    promoting: bool,
    test_failover: bool,
}

const HALF: u16 = 8_191;

fn id(shard: u16, member: u16) -> RedisClusterNodeId {
    RedisClusterNodeId::parse(&format!("{:040x}", shard * 10 + member)).unwrap()
}

fn address(shard: u16, member: u16) -> SocketAddr {
    fixture::at((shard - 1) * 10 + member)
}

fn node(shard: u16, member: u16) -> RedisClusterNode {
    let leads = member == 1;
    let (first, last) = [(0, HALF), (HALF + 1, SLOTS - 1)][usize::from(shard - 1)];
    RedisClusterNode {
        id: id(shard, member),
        address: Some(address(shard, member)),
        myself: false,
        leads,
        handshake: false,
        suspected: false,
        failed: false,
        follows: (!leads).then(|| id(shard, 1)),
        config_epoch: u64::from(shard),
        linked: true,
        slots: if leads {
            vec![(first, last)]
        } else {
            Vec::new()
        },
        migrating: Vec::new(),
        importing: Vec::new(),
    }
}

impl RedisClusterDecisionFixture {
    fn new(own: (u16, u16)) -> RedisClusterDecisionFixture {
        let mut topology = CacheShardLayout::default();
        for number in 1..=2 {
            let mut shard = fixture::cache(2).topology.shards[&ShardNumber(1)].clone();
            for (member, record) in &mut shard.members {
                record.address = Some(address(number, member.0));
            }
            let (first, last) = node(number, 1).slots[0];
            shard.slots = vec![SlotRange { first, last }];
            topology.shards.insert(ShardNumber(number), shard);
        }
        let nodes = [(1, 1), (1, 2), (2, 1), (2, 2)].map(|(shard, member)| node(shard, member));
        RedisClusterDecisionFixture {
            topology,
            nodes: nodes.into(),
            own,
            forming: false,
            linked: true,
            is_whole: true,
            known_ms: KNOWN_MS_MIN,
            promoting: false,
            test_failover: false,
        }
    }

    fn with(
        own: (u16, u16),
        change: impl FnOnce(&mut RedisClusterDecisionFixture),
    ) -> RedisClusterDecisionFixture {
        let mut world = RedisClusterDecisionFixture::new(own);
        change(&mut world);
        world
    }

    fn node(&mut self, shard: u16, member: u16) -> &mut RedisClusterNode {
        let mut nodes = self.nodes.iter_mut();
        nodes.find(|n| n.id == id(shard, member)).unwrap()
    }

    fn shard(&mut self, number: u16) -> &mut Shard {
        self.topology.shards.get_mut(&ShardNumber(number)).unwrap()
    }

    fn ask<T>(&self, ask: impl FnOnce(&ClusterModeInputs<'_>) -> T) -> T {
        let mut nodes = self.nodes.clone();
        for node in &mut nodes {
            node.myself = node.id == id(self.own.0, self.own.1);
        }
        ask(&ClusterModeInputs {
            primary_dead: false,
            topology: &self.topology,
            forming: self.forming,
            own: (ShardNumber(self.own.0), MemberNumber(self.own.1)),
            nodes: &nodes,
            linked: self.linked,
            is_whole: self.is_whole,
            known_ms: self.known_ms,
            promoting: self.promoting,
            test_failover: self.test_failover,
        })
    }

    fn step(&self) -> Option<RedisClusterMemberStep> {
        self.ask(decide_cluster)
    }
}

fn fresh(world: &mut RedisClusterDecisionFixture, shard: u16, member: u16) {
    let node = world.node(shard, member);
    node.slots.clear();
    node.leads = true;
    node.follows = None;
    node.config_epoch = 0;
}

#[test]
fn members_that_are_what_the_record_says_do_nothing() {
    for own in [(1, 1), (1, 2), (2, 1), (2, 2)] {
        let world = RedisClusterDecisionFixture::new(own);
        assert_eq!(world.step(), None, "{own:?}");
        assert!(world.ask(is_formed), "{own:?}");
    }
}

#[test]
fn a_primary_takes_an_epoch_of_its_own_then_meets_all_then_takes_slots() {
    let mut world = RedisClusterDecisionFixture::with((2, 1), |w| {
        w.forming = true;
        for (shard, member) in [(1, 1), (1, 2), (2, 1), (2, 2)] {
            fresh(w, shard, member);
        }
        w.nodes.retain(|n| n.id == id(2, 1));
    });
    assert!(!world.ask(is_formed));
    assert_eq!(world.step(), Some(RedisClusterMemberStep::SetEpoch(2)));
    world.node(2, 1).config_epoch = 2;
    assert_eq!(
        world.step(),
        Some(RedisClusterMemberStep::Meet(address(1, 1)))
    );
    for (shard, member) in [(1, 1), (1, 2), (2, 2)] {
        world.nodes.push(node(shard, member));
        fresh(&mut world, shard, member);
    }
    world.node(2, 2).handshake = true;
    assert_eq!(world.step(), None, "one is still being met");
    world.node(2, 2).address.as_mut().unwrap().set_port(0);
    assert_eq!(world.step(), None, "it is being met with TLS");
    world.node(2, 2).address = Some(address(2, 2));
    world.node(2, 2).handshake = false;
    let first = HALF + 1;
    let last = SLOTS - 1;
    let takes = RedisClusterMemberStep::AddSlots(vec![SlotRange { first, last }]);
    assert_eq!(world.step(), Some(takes));
}

#[test]
fn slots_are_not_taken_while_somebody_has_them_or_may_not_have_said_so() {
    let lost = |known_ms| {
        RedisClusterDecisionFixture::with((1, 1), |w| {
            fresh(w, 1, 1);
            w.known_ms = known_ms;
        })
    };
    assert_eq!(lost(KNOWN_MS_MIN - 1).step(), None);
    let takes = lost(KNOWN_MS_MIN).step();
    assert!(
        matches!(takes, Some(RedisClusterMemberStep::AddSlots(_))),
        "{takes:?}"
    );
    let mut kept = lost(KNOWN_MS_MIN);
    kept.node(1, 2).slots = vec![(0, HALF)];
    assert_eq!(kept.step(), None, "the replica was elected");
}

#[test]
fn a_fresh_replica_follows_its_shards_primary_and_a_stray_one_comes_back() {
    let fresh = RedisClusterDecisionFixture::with((2, 2), |w| fresh(w, 2, 2));
    assert_eq!(fresh.step(), Some(RedisClusterMemberStep::Follow(id(2, 1))));
    let stray =
        RedisClusterDecisionFixture::with((2, 2), |w| w.node(2, 2).follows = Some(id(1, 2)));
    assert_eq!(stray.step(), Some(RedisClusterMemberStep::Follow(id(2, 1))));
    let turned =
        RedisClusterDecisionFixture::with((2, 2), |w| w.node(2, 2).follows = Some(id(1, 1)));
    assert_eq!(turned.step(), None, "it follows somebody with slots");
    let away = RedisClusterDecisionFixture::with((2, 2), |w| {
        fresh_at(w);
        w.node(2, 1).failed = true;
    });
    assert_eq!(away.step(), None, "nobody to follow");
}

fn fresh_at(world: &mut RedisClusterDecisionFixture) {
    fresh(world, 2, 2);
}

#[test]
fn an_election_is_written_once_and_only_when_it_is_news() {
    let elected = |epoch| {
        RedisClusterDecisionFixture::with((1, 2), |w| {
            w.shard(1).elected = 4;
            let node = w.node(1, 2);
            (node.leads, node.follows) = (true, None);
            node.slots = vec![(0, HALF)];
            node.config_epoch = epoch;
            w.node(1, 1).slots.clear();
        })
    };
    assert_eq!(elected(5).step(), Some(RedisClusterMemberStep::Elected(5)));
    assert_eq!(elected(4).step(), None, "the epoch of an older election");
    let empty = RedisClusterDecisionFixture::with((1, 2), |w| {
        fresh(w, 1, 2);
        w.node(1, 2).config_epoch = 9;
    });
    let follows = Some(RedisClusterMemberStep::Follow(id(1, 1)));
    assert_eq!(empty.step(), follows, "who has no slots leads nothing");
    let mut written = elected(5);
    written.shard(1).primary = Some(MemberNumber(2));
    assert_eq!(written.step(), None);
}

#[test]
fn who_is_gone_is_forgotten_but_not_with_slots_that_nobody_can_take() {
    let stranger = |slots: Vec<(u16, u16)>, failed| {
        RedisClusterDecisionFixture::with((1, 2), |w| {
            let mut gone = node(1, 1);
            gone.id = RedisClusterNodeId::parse(&"f".repeat(40)).unwrap();
            gone.address = Some(fixture::at(99));
            (gone.linked, gone.failed, gone.slots) = (false, failed, slots);
            w.nodes.push(gone);
        })
    };
    let gone = RedisClusterNodeId::parse(&"f".repeat(40)).unwrap();
    let forgets = Some(RedisClusterMemberStep::Forget(gone));
    assert_eq!(stranger(Vec::new(), false).step(), forgets);
    assert_eq!(stranger(vec![(0, HALF)], false).step(), None);
    assert_eq!(stranger(vec![(0, HALF)], true).step(), forgets);
    for (failed, step) in [(false, None), (true, forgets)] {
        let mut portless = stranger(Vec::new(), failed);
        let address = &mut portless.nodes.last_mut().unwrap().address;
        address.as_mut().unwrap().set_port(0);
        assert_eq!(portless.step(), step);
    }
    let mut unled = stranger(vec![(0, HALF)], true);
    unled.node(1, 1).failed = true;
    assert_eq!(unled.step(), None);
    let down = RedisClusterDecisionFixture::with((1, 2), |w| w.node(2, 1).linked = false);
    assert_eq!(down.step(), None, "a member is down, not gone");
}

#[test]
fn a_replica_leads_when_it_is_named_and_its_primary_is_lost_or_on_request_without_loss() {
    let named = |lost| {
        RedisClusterDecisionFixture::with((1, 2), |w| {
            w.shard(1).takeover = Some(MemberNumber(2));
            w.node(1, 1).suspected = lost;
        })
    };
    assert_eq!(named(true).step(), Some(RedisClusterMemberStep::TakeOver));
    assert_eq!(named(false).step(), None, "the primary is back");
    let mut anew = named(true);
    anew.is_whole = false;
    assert_eq!(anew.step(), None, "it may lack something");
    let reported = |linked, promoting| {
        RedisClusterDecisionFixture::with((1, 2), |w| {
            w.shard(1).coordinated = Some(PlannedSwitchover {
                to: MemberNumber(2),
                released: BTreeSet::new(),
                since: UnixMillis(0),
                is_test: false,
            });
            (w.linked, w.promoting) = (linked, promoting);
        })
    };
    assert_eq!(
        reported(true, false).step(),
        Some(RedisClusterMemberStep::FailOver)
    );
    assert_eq!(reported(false, false).step(), None);
    assert_eq!(
        reported(true, true).step(),
        None,
        "it was told a moment ago"
    );
    let test = |own| RedisClusterDecisionFixture::with(own, |w| w.test_failover = true).step();
    assert_eq!(test((1, 2)), Some(RedisClusterMemberStep::TestFailover));
    assert_eq!(test((1, 1)), None);
}

#[test]
fn slots_go_to_who_is_to_have_them_an_open_one_first_and_the_end_is_written() {
    let range = |first, last| Some(vec![SlotRange { first, last }]);
    let mut world = RedisClusterDecisionFixture::with((1, 1), |w| {
        w.shard(1).slots_wanted = range(0, HALF - 2);
        w.shard(2).slots_wanted = range(HALF - 1, SLOTS - 1);
    });
    let moves = |slots: &[u16]| RedisClusterMemberStep::Move {
        slots: slots.to_vec(),
        to: id(2, 1),
        address: address(2, 1),
    };
    assert_eq!(world.step(), Some(moves(&[HALF - 1, HALF])));
    world.node(1, 1).migrating = vec![(HALF, id(2, 1))];
    assert_eq!(world.step(), Some(moves(&[HALF, HALF - 1])));
    world.node(2, 1).failed = true;
    assert_eq!(world.step(), None, "nobody takes them");
    world.node(1, 1).slots = vec![(0, HALF - 2)];
    world.node(2, 1).slots = vec![(HALF - 1, SLOTS - 1)];
    world.node(2, 1).failed = false;
    let written = RedisClusterMemberStep::NoteSlots(range(0, HALF - 2).unwrap());
    assert_eq!(world.step(), Some(written));
    world.shard(1).slots = range(0, HALF - 2).unwrap();
    assert_eq!(world.step(), None);
}

#[test]
fn a_slot_that_all_others_gave_away_is_taken_whoever_seems_to_have_it() {
    let all = |first, last| vec![SlotRange { first, last }];
    let mut world = RedisClusterDecisionFixture::with((2, 1), |w| {
        w.shard(1).slots_wanted = Some(all(0, HALF - 2));
        w.shard(2).slots_wanted = Some(all(HALF - 1, SLOTS - 1));
    });
    assert_eq!(world.step(), None, "the other shard still has them");
    world.shard(1).slots = all(0, HALF - 2);
    let taken = RedisClusterMemberStep::TakeGiven(all(HALF - 1, HALF));
    assert_eq!(world.step(), Some(taken));
}

#[test]
fn a_crashed_primary_waits_for_an_election_and_a_named_successor() {
    let mut world = RedisClusterDecisionFixture::new((1, 1));
    let shard = world.shard(1).clone();
    let wait = |shard: &Shard, own, may_lack, down_ms| {
        wait_to_start(shard, MemberNumber(own), false, may_lack, down_ms).is_some()
    };
    let took_over = |may_lack| wait_to_start(&shard, MemberNumber(2), true, may_lack, 0);
    assert!(took_over(true).is_some() && took_over(false).is_none());
    assert!(wait(&shard, 1, true, 0));
    assert!(!wait(&shard, 1, true, ELECTION_WAIT_MS));
    assert!(!wait(&shard, 1, false, 0), "it has everything");
    assert!(!wait(&shard, 2, true, 0), "a replica copies");
    let mut named = shard.clone();
    named.takeover = Some(MemberNumber(2));
    assert!(wait(&named, 1, false, 0) && !wait(&named, 2, false, 0));
    let mut alone = shard;
    alone.members.remove(&MemberNumber(2));
    alone.epoch = Epoch(1);
    assert!(!wait(&alone, 1, true, 0), "nobody else has anything");
}

#[test]
fn a_stopped_primary_has_a_successor_once_the_record_has_a_later_election() {
    let mut world = RedisClusterDecisionFixture::new((1, 1));
    let shard = world.shard(1);
    shard.elected = 6;
    let lead = |epoch, has_slots| NodesConfPrimaryState { epoch, has_slots };
    let successor =
        |shard: &Shard, own, epoch| successor_of(shard, MemberNumber(own), lead(epoch, true));
    assert_eq!(successor(shard, 2, 5), Some(MemberNumber(1)));
    assert_eq!(successor(shard, 2, 6), None, "it was elected since");
    assert_eq!(successor(shard, 1, 5), None, "it leads");
    let idle = successor_of(shard, MemberNumber(2), lead(6, false));
    assert_eq!(idle, Some(MemberNumber(1)), "it has no slots");
}

/// A deposed primary's last gossip from its successor may predate the failover. In its view, the shard's slots then have no owner.
#[test]
fn a_replica_that_knows_no_owner_of_its_slots_has_its_role_and_takes_over() {
    let mut world = RedisClusterDecisionFixture::new((1, 2));
    let primary = world.node(1, 1);
    primary.leads = false;
    primary.failed = true;
    primary.slots.clear();
    assert!(!world.ask(is_formed));
    assert!(world.ask(has_its_role));
    world.shard(1).takeover = Some(MemberNumber(2));
    assert_eq!(world.step(), Some(RedisClusterMemberStep::TakeOver));
}

#[test]
fn a_replaced_primary_leads_again_only_when_it_is_named_and_its_successor_is_lost() {
    let replaced = |change: fn(&mut RedisClusterDecisionFixture)| {
        let world = RedisClusterDecisionFixture::with((1, 1), |w| {
            let own = w.node(1, 1);
            (own.leads, own.follows) = (false, Some(id(1, 2)));
            own.slots.clear();
            let successor = w.node(1, 2);
            (successor.leads, successor.follows) = (true, None);
            successor.slots = vec![(0, HALF)];
            successor.suspected = true;
            w.shard(1).takeover = Some(MemberNumber(1));
            change(w);
        });
        world.step()
    };
    assert_eq!(replaced(|_| ()), Some(RedisClusterMemberStep::TakeOver));
    assert_eq!(replaced(|w| w.shard(1).takeover = None), None);
    assert_eq!(replaced(|w| w.node(1, 2).suspected = false), None);
    assert_eq!(replaced(|w| w.is_whole = false), None);
    let ordered = replaced(|w| {
        w.shard(1).takeover = None;
        w.test_failover = true;
    });
    assert_eq!(ordered, None, "a failover on request is its replicas'");
}
