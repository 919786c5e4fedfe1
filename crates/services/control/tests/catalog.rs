//! The catalog over three voters: agreement, watches, sessions, and what survives.

// A test fails where it unwraps.
#![allow(clippy::unwrap_used)]

use std::sync::Arc;
use std::time::Duration;

use quorate_base::{NodeId, RegionName};
use quorate_consensus::{RaftVoterConfig, VoterNodeAddress};
use quorate_control::{
    Catalog, CatalogError, CatalogReplica, LeaseConfig, NodeLeaseHandle, NodeRecord, Record,
    RemoteCatalog, Txn,
};
use quorate_region::transport::{RpcClient, RpcRouter, RpcServer};
use quorate_region::{
    CertificateAuthority, InitialRegionLayout, NodeContactInfo, ProcessTlsIdentity,
};
use serde::{Deserialize, Serialize};
use tokio::task::JoinHandle;
use tokio::time::Instant;

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
struct TestNoteRecord {
    text: String,
}

impl Record for TestNoteRecord {
    const TABLE: &'static str = "test/note";
    const VERSION: u32 = 2;

    fn migrate(version: u32, old: serde_json::Value) -> Option<serde_json::Value> {
        (version == 1).then(|| serde_json::json!({ "text": old }))
    }
}

fn note(text: &str) -> TestNoteRecord {
    TestNoteRecord {
        text: text.to_owned(),
    }
}

fn node_record() -> NodeRecord {
    NodeRecord {
        reads_sealed: true,
        volume_format: 0,
        separates_replication: true,
        refuses_encrypted: false,
        address: "127.0.0.1:1".parse().unwrap(),
        voter: false,
        started_at: quorate_base::UnixMillis::now(),
        version: String::from("test"),
    }
}

struct RunningTestVoter {
    replica: Arc<CatalogReplica>,
    server: JoinHandle<()>,
    forming: JoinHandle<()>,
}

struct CatalogTestCluster {
    folder: tempfile::TempDir,
    ca: CertificateAuthority,
    map: InitialRegionLayout,
    timing: RaftVoterConfig,
    lease: LeaseConfig,
    running: Vec<Option<RunningTestVoter>>,
}

impl CatalogTestCluster {
    async fn start() -> CatalogTestCluster {
        CatalogTestCluster::start_with(RaftVoterConfig::default()).await
    }

    async fn start_with(timing: RaftVoterConfig) -> CatalogTestCluster {
        let lease = LeaseConfig {
            lease_ms: 1_000,
            margin_ms: 100,
        };
        CatalogTestCluster::start_with_lease(timing, lease).await
    }

    async fn start_with_lease(timing: RaftVoterConfig, lease: LeaseConfig) -> CatalogTestCluster {
        let region: RegionName = "us-east-1".parse().unwrap();
        let nodes = ['a', 'b', 'c'].map(|letter| {
            let address = quorate_base::reserve_loopback_port().unwrap();
            NodeContactInfo {
                id: region.zone(letter).node(1),
                address,
                voter: true,
            }
        });
        let ca = CertificateAuthority::create(&region).unwrap();
        let map = InitialRegionLayout {
            region,
            nodes: nodes.into(),
        };
        let folder = tempfile::tempdir().unwrap();
        let mut world = CatalogTestCluster {
            folder,
            ca,
            map,
            timing,
            lease,
            running: vec![None, None, None],
        };
        for at in 0..3 {
            world.start_voter(at).await;
        }
        world
    }

    fn voters(&self) -> Vec<VoterNodeAddress> {
        self.map
            .voters()
            .map(|n| VoterNodeAddress {
                node: n.id.clone(),
                address: n.address,
            })
            .collect()
    }

    async fn start_voter(&mut self, at: usize) {
        let own = self.voters().swap_remove(at);
        let identity = ProcessTlsIdentity::for_node(&self.ca, &self.map, &own.node).unwrap();
        let caller = Arc::new(RpcClient::new(&identity).unwrap());
        let folder = self.folder.path().join(own.node.as_str());
        let lease = self.lease;
        let timing = self.timing.clone();
        let voters = self.voters();
        let open = || {
            CatalogReplica::open(
                &own,
                voters.clone(),
                &folder,
                &timing,
                lease,
                caller.clone(),
            )
        };
        let opened = async {
            loop {
                match open().await {
                    // A task from before the voter's restart still holds its folder's lock.
                    Err(e) if e.to_string().contains("Locked") => {
                        tokio::time::sleep(Duration::from_millis(20)).await;
                    }
                    opened => return opened.unwrap(),
                }
            }
        };
        let replica = tokio::time::timeout(Duration::from_secs(30), opened)
            .await
            .unwrap();
        let mut router = RpcRouter::default();
        replica.route(&mut router);
        let server = RpcServer::bind(own.address, &identity).await.unwrap();
        let server = tokio::spawn(server.serve(router));
        // Bootstrap in the background: forming the Raft group waits for all voters, including those that start later.
        let forms = replica.clone();
        let forming = tokio::spawn(async move { forms.form().await.unwrap() });
        self.running[at] = Some(RunningTestVoter {
            replica,
            server,
            forming,
        });
    }

    /// Takes away all that a voter has on disk.
    async fn lose_disk(&mut self, at: usize) {
        if self.running[at].is_some() {
            self.stop_voter(at).await;
        }
        let node = self.voters().swap_remove(at).node;
        std::fs::remove_dir_all(self.folder.path().join(node.as_str())).unwrap();
    }

    async fn stop_voter(&mut self, at: usize) {
        let running = self.running[at].take().unwrap();
        running.server.abort();
        running.forming.abort();
        running.replica.shutdown().await;
    }

    fn catalog(&self, at: usize) -> Catalog {
        self.running[at].as_ref().unwrap().replica.catalog()
    }

    fn gateway(&self) -> Arc<RpcClient> {
        let identity = ProcessTlsIdentity::for_gateway(&self.ca, &self.map, "g").unwrap();
        Arc::new(RpcClient::new(&identity).unwrap())
    }

    async fn leader(&self) -> usize {
        for _ in 0..400 {
            for (at, running) in self.running.iter().enumerate() {
                if running
                    .as_ref()
                    .is_some_and(|r| r.replica.watch_leadership().borrow().own)
                {
                    return at;
                }
            }
            tokio::time::sleep(Duration::from_millis(25)).await;
        }
        panic!("no leader within ten seconds");
    }
}

/// Tries again while the catalog has no leader.
async fn commit(catalog: &Catalog, txn: &Txn) -> Result<(), CatalogError> {
    for _ in 0..100 {
        match catalog.commit(txn.clone()).await {
            Err(CatalogError::Unavailable(_)) => {
                tokio::time::sleep(Duration::from_millis(100)).await;
            }
            other => return other.map(|_| ()),
        }
    }
    panic!("no leader within ten seconds");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_process_reads_what_any_process_committed() {
    let world = CatalogTestCluster::start().await;
    commit(
        &world.catalog(1),
        &Txn::new().insert("one", &note("from b")),
    )
    .await
    .unwrap();
    let gateway = RemoteCatalog::follow(world.voters(), world.gateway()).catalog();
    for catalog in [
        world.catalog(0),
        world.catalog(1),
        world.catalog(2),
        gateway.clone(),
    ] {
        let read = catalog
            .read::<TestNoteRecord>("one")
            .await
            .unwrap()
            .unwrap();
        assert_eq!(read.record, note("from b"));
    }
    commit(&gateway, &Txn::new().insert("two", &note("from a gateway")))
        .await
        .unwrap();
    let list = world.catalog(2).list::<TestNoteRecord>().await.unwrap();
    assert_eq!(
        list.iter().map(|n| n.id.as_str()).collect::<Vec<_>>(),
        ["one", "two"]
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_transaction_happens_whole_or_not_at_all() {
    let world = CatalogTestCluster::start().await;
    let catalog = world.catalog(0);
    commit(&catalog, &Txn::new().insert("one", &note("first")))
        .await
        .unwrap();
    let read = catalog
        .read::<TestNoteRecord>("one")
        .await
        .unwrap()
        .unwrap();
    commit(&catalog, &Txn::new().replace(&read, &note("second")))
        .await
        .unwrap();
    let stale = Txn::new()
        .insert("two", &note("beside"))
        .replace(&read, &note("third"));
    let conflict = commit(&catalog, &stale).await.unwrap_err();
    assert_eq!(
        conflict,
        CatalogError::Conflict {
            key: String::from("test/note/one")
        }
    );
    assert!(
        catalog
            .read::<TestNoteRecord>("two")
            .await
            .unwrap()
            .is_none()
    );
    assert_eq!(
        catalog
            .read::<TestNoteRecord>("one")
            .await
            .unwrap()
            .unwrap()
            .record,
        note("second")
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_catalog_outlives_its_leader_and_a_restart_of_all_voters() {
    let mut world = CatalogTestCluster::start().await;
    commit(&world.catalog(0), &Txn::new().insert("one", &note("kept")))
        .await
        .unwrap();
    let leader = world.leader().await;
    world.stop_voter(leader).await;
    let other = (leader + 1) % 3;
    commit(
        &world.catalog(other),
        &Txn::new().insert("two", &note("without it")),
    )
    .await
    .unwrap();
    for at in 0..3 {
        if world.running[at].is_some() {
            world.stop_voter(at).await;
        }
    }
    for at in 0..3 {
        world.start_voter(at).await;
    }
    world.leader().await;
    let gateway = RemoteCatalog::follow(world.voters(), world.gateway()).catalog();
    let list = gateway.list::<TestNoteRecord>().await.unwrap();
    assert_eq!(
        list.iter().map(|n| n.id.as_str()).collect::<Vec<_>>(),
        ["one", "two"]
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn a_voter_that_lost_its_disk_does_not_vote_with_one_that_was_away() {
    let mut world = CatalogTestCluster::start().await;
    let kept = |text| Txn::new().insert(text, &note(text));
    commit(&world.catalog(0), &kept("first")).await.unwrap();
    world.stop_voter(0).await;
    commit(&world.catalog(1), &kept("without-a")).await.unwrap();
    world.stop_voter(2).await;
    world.lose_disk(1).await;
    world.start_voter(0).await;
    world.start_voter(1).await;
    // Neither of these two voters has the write that the voters of zones b and c once acknowledged. So they must not form a quorum.
    let early = world.catalog(0).commit(kept("early")).await;
    assert!(
        matches!(early, Err(CatalogError::Unavailable(_))),
        "{early:?}"
    );
    assert!(!world.running[1].as_ref().unwrap().forming.is_finished());

    world.start_voter(2).await;
    commit(&world.catalog(0), &kept("late")).await.unwrap();
    let list = world.catalog(0).list::<TestNoteRecord>().await.unwrap();
    let ids: Vec<&str> = list.iter().map(|n| n.id.as_str()).collect();
    assert_eq!(ids, ["first", "late", "without-a"]);
    // The voter that lost its disk votes again, and completes the quorum.
    let back = &mut world.running[1].as_mut().unwrap().forming;
    tokio::time::timeout(Duration::from_secs(30), back)
        .await
        .unwrap()
        .unwrap();
    world.stop_voter(2).await;
    commit(&world.catalog(1), &kept("with-b")).await.unwrap();
    assert_eq!(
        world
            .catalog(1)
            .list::<TestNoteRecord>()
            .await
            .unwrap()
            .len(),
        4
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_new_group_waits_for_all_its_voters_once() {
    let mut world = CatalogTestCluster::start().await;
    commit(&world.catalog(0), &Txn::new().insert("one", &note("kept")))
        .await
        .unwrap();
    for at in 0..3 {
        world.lose_disk(at).await;
    }
    world.start_voter(0).await;
    world.start_voter(1).await;
    let alone = world.catalog(0).list::<TestNoteRecord>().await;
    assert!(
        matches!(alone, Err(CatalogError::Unavailable(_))),
        "{alone:?}"
    );
    world.start_voter(2).await;
    commit(&world.catalog(0), &Txn::new().insert("two", &note("new")))
        .await
        .unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn without_a_quorum_nothing_is_committed_and_nothing_is_read() {
    let mut world = CatalogTestCluster::start().await;
    commit(&world.catalog(0), &Txn::new().insert("one", &note("kept")))
        .await
        .unwrap();
    world.stop_voter(1).await;
    world.stop_voter(2).await;
    let catalog = world.catalog(0);
    let written = catalog
        .commit(Txn::new().insert("two", &note("alone")))
        .await;
    assert!(
        matches!(written, Err(CatalogError::Unavailable(_))),
        "{written:?}"
    );
    let read = catalog.read::<TestNoteRecord>("one").await;
    assert!(
        matches!(read, Err(CatalogError::Unavailable(_))),
        "{read:?}"
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_that_falls_silent_loses_its_session() {
    let world = CatalogTestCluster::start().await;
    let node: NodeId = world.map.region.zone('b').node(2);
    let record = node_record();
    commit(
        &world.catalog(0),
        &Txn::new().insert(node.as_str(), &record),
    )
    .await
    .unwrap();
    let identity = ProcessTlsIdentity::for_node(&world.ca, &world.map, &node).unwrap();
    let caller = Arc::new(RpcClient::new(&identity).unwrap());
    let remote = RemoteCatalog::follow(world.voters(), caller.clone());
    let lease = NodeLeaseHandle::new(LeaseConfig {
        lease_ms: 1_000,
        margin_ms: 100,
    });
    lease.observe("engine", Some(b"runs".to_vec()));
    let renewed = lease.clone();
    let voters = world.voters();
    let view = remote.catalog().view().clone();
    let renewing = tokio::spawn(async move { renewed.keep(node, voters, caller, view).await });
    lease.watch().wait_for(Option::is_some).await.unwrap();
    assert!(lease.is_held());
    let session = loop {
        // A newly elected leader has not heard from any node yet.
        let session = remote.sessions().await.unwrap().sessions.remove(0);
        assert!(session.alive);
        if session.silent_ms.is_some() {
            break session;
        }
        tokio::time::sleep(Duration::from_millis(20)).await;
    };
    assert_eq!(session.observed["engine"], &b"runs"[..]);
    renewing.abort();
    let mut seen_alive_after_end = false;
    loop {
        let alive = remote.sessions().await.unwrap().sessions.remove(0).alive;
        if !alive {
            break;
        }
        seen_alive_after_end |= !lease.is_held();
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
    assert!(
        seen_alive_after_end,
        "the node's lease ends before the leader says so"
    );
}

/// Notes in `longest` the longest time for which this process did not run.
async fn measure_pauses(longest: &mut Duration) {
    loop {
        let began = Instant::now();
        tokio::time::sleep(Duration::from_millis(10)).await;
        *longest = began.elapsed().max(*longest);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn a_silent_leaders_lease_runs_out_during_the_election() {
    let lease = LeaseConfig {
        lease_ms: 3_000,
        margin_ms: 300,
    };
    let timing = RaftVoterConfig {
        election_ms_min: 1_000,
        election_ms_max: 1_400,
        ..RaftVoterConfig::default()
    };
    let mut world = CatalogTestCluster::start_with_lease(timing, lease).await;
    for running in world.running.iter().flatten() {
        tokio::spawn(running.replica.clone().monitor_sessions());
    }
    commit(&world.catalog(0), &Txn::new().insert("x", &note("formed")))
        .await
        .unwrap();
    let former = world.leader().await;
    let node = world.voters().swap_remove(former).node;
    let catalog = world.catalog(former);
    catalog
        .commit(Txn::new().insert(node.as_str(), &node_record()))
        .await
        .unwrap();
    let last_renewal = Instant::now();
    catalog.current_view().await.unwrap();
    let replaced = async {
        world.stop_voter(former).await;
        let next = world.leader().await;
        let elected = Instant::now();
        world.catalog(next).session_ended(&node).await;
        elected.elapsed()
    };
    let mut pause = Duration::ZERO;
    let after_election = tokio::select! {
        waited = replaced => waited,
        () = measure_pauses(&mut pause) => unreachable!(),
    };
    assert!(last_renewal.elapsed() > lease.expiry());
    if pause > Duration::from_millis(200) {
        return eprintln!("left out: after a pause of its own, a leader waits a whole lease");
    }
    assert!(
        after_election < Duration::from_millis(2_500),
        "{after_election:?}"
    );
}

#[tokio::test]
async fn records_of_an_older_version_are_brought_forward() {
    #[derive(Clone, Serialize, Deserialize)]
    struct TestNoteRecordV1(String);
    impl Record for TestNoteRecordV1 {
        const TABLE: &'static str = "test/note";
        const VERSION: u32 = 1;
    }
    let catalog = Catalog::in_memory();
    catalog
        .commit(Txn::new().insert("old", &TestNoteRecordV1(String::from("first"))))
        .await
        .unwrap();
    assert_eq!(
        catalog
            .read::<TestNoteRecord>("old")
            .await
            .unwrap()
            .unwrap()
            .record,
        note("first")
    );
    catalog
        .commit(Txn::new().insert("new", &note("second")))
        .await
        .unwrap();
    let newer = catalog.read::<TestNoteRecordV1>("new").await;
    assert!(matches!(newer, Err(CatalogError::Unreadable { .. })));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_dead_leader_is_succeeded_before_its_silence_would_allow_it() {
    let mut world = CatalogTestCluster::start_with(RaftVoterConfig {
        election_ms_min: 3_000,
        election_ms_max: 3_100,
        ..RaftVoterConfig::default()
    })
    .await;
    let leader = world.leader().await;
    let dead = world.voters().swap_remove(leader);
    let record = NodeRecord {
        reads_sealed: true,
        volume_format: 0,
        separates_replication: true,
        refuses_encrypted: false,
        address: dead.address,
        voter: true,
        started_at: quorate_base::UnixMillis::now(),
        version: String::from("test"),
    };
    let id = dead.node.as_str();
    let txn = Txn::new().put(id, &record);
    for at in 0..3 {
        commit(&world.catalog(at), &txn).await.unwrap();
        world.catalog(at).read::<NodeRecord>(id).await.unwrap();
    }
    world.stop_voter(leader).await;
    for running in world.running.iter().flatten() {
        let replica = running.replica.clone();
        let on_end = Arc::new(|_: &NodeId| ());
        tokio::spawn(quorate_control::watch_exits(
            replica,
            world.gateway(),
            on_end,
        ));
    }
    let elected = tokio::time::timeout(Duration::from_millis(2_500), world.leader()).await;
    assert!(elected.is_ok(), "the voters waited for the silence");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restarted_leader_decides_nothing_until_it_has_replayed_its_log() {
    const NOTES: usize = 20;
    let mut world = CatalogTestCluster::start().await;
    for number in 0..NOTES {
        let txn = Txn::new().put(&number.to_string(), &note("kept"));
        commit(&world.catalog(0), &txn).await.unwrap();
    }
    for at in 0..3 {
        world.stop_voter(at).await;
    }
    for at in 0..3 {
        world.start_voter(at).await;
    }
    let catalog = world.catalog(0);
    // Issue reads to confirm the leader, as lease renewals and controllers do in a real region.
    let reads =
        tokio::spawn(async move { while catalog.list::<TestNoteRecord>().await.is_err() {} });
    let first_decision = async {
        loop {
            let mut voters = world.running.iter().flatten();
            if let Some(leader) = voters.find(|voter| voter.replica.sessions().is_ok()) {
                return leader
                    .replica
                    .catalog()
                    .view()
                    .list::<TestNoteRecord>()
                    .unwrap();
            }
            tokio::task::yield_now().await;
        }
    };
    let seen = tokio::time::timeout(Duration::from_secs(30), first_decision).await;
    assert_eq!(seen.unwrap().len(), NOTES);
    reads.await.unwrap();
}
