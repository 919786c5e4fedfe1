//! The rules of a global cluster's record, without regions or servers.

use std::collections::BTreeSet;

use quorate_base::{RegionName, UnixMillis};
use quorate_engines::CutoverLogPosition;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};

use super::controller::decide_cancellation;
use super::role_reconciliation::decide_role;
use super::*;
use crate::clusters::fixture;
use crate::clusters::model::{Cluster, GlobalMembership, GlobalPrimaryDemotion, WriteHistoryId};
use crate::clusters::record_changes::endpoints;

const DEADLINE: UnixMillis = UnixMillis(1_000);

/// A simulated region. Its engine takes on the role in its record only when the test calls `run_agent`.
struct SimulatedGlobalClusterRegion {
    name: RegionName,
    global: GlobalCluster,
    cluster: Cluster,
    takes_writes: bool,
}

fn sites() -> [SimulatedGlobalClusterRegion; 3] {
    let names: [RegionName; 3] =
        ["us-east-1", "eu-west-1", "ap-northeast-2"].map(|name| name.parse().unwrap());
    let history = WriteHistoryId {
        since: UnixMillis(0),
        region: names[0].clone(),
    };
    let member = GlobalClusterMember {
        name: "shop".into(),
        joined_at: UnixMillis(0),
        gateways: vec![fixture::address(99)],
        is_connected: true,
    };
    let global = GlobalCluster {
        name: "world".into(),
        engine: String::new(),
        engine_version: String::new(),
        database_name: None,
        storage_encrypted: false,
        deletion_protection: false,
        lifecycle_support: String::new(),
        tags: Vec::new(),
        home: names[0].clone(),
        history: history.clone(),
        term: 0,
        version: 0,
        members: names.clone().map(|name| (name, member.clone())).into(),
        transition: None,
        fork: None,
        news: None,
        is_deleted: false,
    };
    let own = GlobalMembership {
        global: "id".into(),
        name: "world".into(),
        history,
        copied_at: UnixMillis(0),
        endpoint: 9.into(),
        primary: Vec::new(),
        demotion: None,
        is_streaming: false,
        rebuild: None,
    };
    let cluster = Cluster {
        global: Some(own),
        ..fixture::cluster(1)
    };
    names.map(|name| SimulatedGlobalClusterRegion {
        cluster: decide_role(&global, &name, &cluster),
        global: global.clone(),
        takes_writes: name == global.home,
        name,
    })
}

impl SimulatedGlobalClusterRegion {
    fn adopt(&mut self, global: &GlobalCluster) {
        if global.rank() > self.global.rank() {
            self.global = global.clone();
            self.cluster = decide_role(global, &self.name, &self.cluster);
        }
    }

    fn edit(&mut self, edit: impl FnOnce(&mut GlobalCluster)) {
        let mut next = self.global.next();
        edit(&mut next);
        self.adopt(&next);
    }

    fn history(&self) -> &WriteHistoryId {
        &self.cluster.global.as_ref().unwrap().history
    }

    fn run_agent(&mut self) {
        self.takes_writes = self.cluster.followed().is_none();
        self.cluster.replicates.take_if(|source| source.promoted);
        let own = self.cluster.global.as_mut().unwrap();
        if let Some(demotion) = &mut own.demotion {
            *demotion = GlobalPrimaryDemotion::At(CutoverLogPosition::default());
        }
        // Simulate a secondary's rebuild, after which its volume shares the primary's history of writes.
        own.history = self.global.history.clone();
        self.cluster = decide_role(&self.global, &self.name, &self.cluster);
    }

    /// Advances the global cluster's switchover away from this simulated region. `ready` is a region that has all of this region's
    /// log.
    fn advance(&mut self, ready: &RegionName) {
        let epoch = self.cluster.epoch;
        match self.global.transition.clone() {
            None => self.edit(|it| {
                it.transition = Some(GlobalPrimaryChange::Demoting {
                    to: ready.clone(),
                    deadline: DEADLINE,
                    epoch,
                })
            }),
            Some(GlobalPrimaryChange::Demoting { to, .. })
                if to == *ready
                    && matches!(self.cluster.demotion(), Some(GlobalPrimaryDemotion::At(_))) =>
            {
                self.edit(|it| it.hand_over(&to))
            }
            Some(GlobalPrimaryChange::Promoting { .. }) if self.cluster.replicates.is_none() => {
                self.edit(|it| it.transition = None)
            }
            _ => {}
        }
    }

    fn time_out(&mut self) {
        if let Some(why) = decide_cancellation(&self.global, &self.cluster, DEADLINE)
            .filter(|_| self.global.home == self.name)
        {
            self.edit(|it| it.cancel(why));
        }
    }
}

#[test]
fn a_history_never_has_two_writers_and_gossip_leaves_exactly_one() {
    for seed in 0..200 {
        let mut random = StdRng::seed_from_u64(seed);
        let mut sites = sites();
        let mut sent = Vec::new();
        for _ in 0..300 {
            let at = random.random_range(0..3);
            let other = &sites[(at + random.random_range(1..3)) % 3];
            let ready = (other.history() == sites[at].history()
                && other.cluster.demotion().is_none())
            .then(|| other.name.clone());
            let site = &mut sites[at];
            let name = site.name.clone();
            sent.push(site.global.clone());
            match random.random_range(0..60) {
                0 if site.global.home != name && *site.history() == site.global.history => {
                    site.edit(|it| it.fail_over(&name, UnixMillis(random.random_range(0..9))))
                }
                1..4 => site.time_out(),
                4..24 if site.global.home == name => {
                    ready.iter().for_each(|ready| site.advance(ready))
                }
                24..40 => site.run_agent(),
                _ => site
                    .adopt(&sent[random.random_range(sent.len().saturating_sub(20)..sent.len())]),
            }
            let mut written = BTreeSet::new();
            assert!(
                sites
                    .iter()
                    .filter(|it| it.takes_writes)
                    .all(|it| written.insert(it.history())),
                "seed {seed}"
            );
        }
        let newest = sites
            .iter()
            .map(|it| &it.global)
            .max_by_key(|it| it.rank())
            .unwrap()
            .clone();
        for site in &mut sites {
            site.adopt(&newest);
            site.time_out();
            site.run_agent();
            assert_eq!(site.takes_writes, site.name == newest.home, "seed {seed}");
        }
    }
}

#[test]
fn the_writer_endpoint_leads_nowhere_while_the_primary_changes() {
    let targets = |site: &SimulatedGlobalClusterRegion| {
        endpoints("shop", &site.cluster)["rds-global:world"]
            .targets
            .clone()
    };
    let [mut primary, mut secondary, _] = sites();
    assert_eq!(
        targets(&primary),
        [primary.cluster.writer_member().unwrap().address.unwrap()]
    );
    assert_eq!(targets(&secondary), [fixture::address(99)]);
    primary.advance(&secondary.name);
    secondary.adopt(&primary.global);
    assert!(targets(&primary).is_empty() && targets(&secondary).is_empty());
}

#[test]
fn a_switchover_is_canceled_when_the_demoted_writer_is_replaced() {
    let [mut primary, secondary, _] = sites();
    primary.advance(&secondary.name);
    assert_eq!(
        decide_cancellation(&primary.global, &primary.cluster, UnixMillis(0)),
        None
    );
    primary.cluster.epoch = primary.cluster.epoch.next();
    assert_eq!(
        decide_cancellation(&primary.global, &primary.cluster, UnixMillis(0)),
        Some("the primary lost its writer")
    );
}
