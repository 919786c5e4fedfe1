//! Tests of Raft groups on three hosts: agreement, elections, restarts and reads.

use std::time::{Duration, Instant};

use quorate_consensus::{GroupError, RaftHostConfig};

use crate::test_cluster::{
    CALL, RaftTestCluster, ThreeReplicaGroup, eventually, is_not_leader, until,
};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_command_is_applied_everywhere_and_answered_once() {
    let world = RaftTestCluster::start(3, RaftHostConfig::default()).await;
    let trio = ThreeReplicaGroup::start(&world, 1, 1).await;
    assert_eq!(trio.leader().await, 1, "the preferred one leads");
    let group = trio.group(1);
    assert_eq!(group.propose(b"k=1".to_vec(), CALL).await.unwrap(), b"");
    assert_eq!(group.propose(b"k=2".to_vec(), CALL).await.unwrap(), b"1");
    for at in 0..3 {
        // The followers learn of the last commit without another write.
        trio.until_applied(at, "k", "2").await;
        assert_eq!(trio.machines[at].state().applies["k=1"], 1);
        let applied = trio.group(at).applied_index();
        assert_eq!(applied, group.applied_index());
    }
    let elsewhere = trio.group(0).propose(b"k=3".to_vec(), CALL).await;
    assert_eq!(elsewhere, Err(GroupError::NotLeader(Some(world.voter(1)))));
    until(
        "the leader knows that all followers have everything",
        || {
            let progress = group.progress();
            progress.matched.values().all(|m| *m == progress.last)
        },
    )
    .await;
    world.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn proposals_at_a_time_share_entries_and_keep_their_answers() {
    let world = RaftTestCluster::start(3, RaftHostConfig::default()).await;
    let trio = ThreeReplicaGroup::start(&world, 1, 0).await;
    trio.leader().await;
    let before = trio.group(0).applied_index();
    let mut proposals = tokio::task::JoinSet::new();
    for n in 0..500 {
        let group = trio.group(0).clone();
        proposals.spawn(async move {
            group.propose(format!("k{n}=a").into(), CALL).await.unwrap();
            let again = group.propose(format!("k{n}=b{n}").into(), CALL).await;
            assert_eq!(again.unwrap(), b"a");
        });
    }
    while let Some(done) = proposals.join_next().await {
        done.unwrap();
    }
    let entries = trio.group(0).applied_index() - before;
    assert!(entries < 500, "{entries} entries for 1000 commands");
    for n in 0..500 {
        trio.until_applied(2, &format!("k{n}"), &format!("b{n}"))
            .await;
    }
    world.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_killed_leader_is_replaced_and_nothing_acknowledged_is_lost() {
    let mut world = RaftTestCluster::start(3, RaftHostConfig::default()).await;
    let mut trio = ThreeReplicaGroup::start(&world, 1, 0).await;
    assert_eq!(trio.leader().await, 0);
    for n in 0..20 {
        let command = format!("k{n}={n}");
        trio.group(0).propose(command.into(), CALL).await.unwrap();
    }
    trio.crash(&mut world, 0).await;
    let second = trio.write("after=1").await;
    assert_ne!(second, 0);
    for n in 0..20 {
        assert_eq!(
            trio.machines[second].get(&format!("k{n}")).unwrap(),
            n.to_string()
        );
    }
    trio.restart(&mut world, 0).await;
    // The replica catches up through host heartbeats alone, without a further write.
    trio.until_applied(0, "after", "1").await;
    until("the old leader follows", || {
        let seen = trio.group(0).leadership();
        !seen.own && seen.leader.is_some()
    })
    .await;
    world.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_whose_process_is_known_to_have_ended_is_replaced_before_its_silence() {
    let patient = RaftHostConfig {
        silence_ms_min: 120_000,
        silence_ms_max: 130_000,
        ..RaftHostConfig::default()
    };
    let mut world = RaftTestCluster::start(3, patient).await;
    let mut trio = ThreeReplicaGroup::start(&world, 1, 0).await;
    trio.write("a=1").await;
    trio.crash(&mut world, 0).await;
    for at in [1, 2] {
        world.host(at).peer_ended(world.voter(0).id());
    }
    // The write's deadline is half the election timeout. So a successful write proves that a new leader was elected before that
    // timeout.
    assert_ne!(trio.write("a=2").await, 0);
    world.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_group_is_formed_without_its_preferred_leader() {
    let mut world = RaftTestCluster::start(3, RaftHostConfig::default()).await;
    world.kill(0).await;
    let mut trio = ThreeReplicaGroup {
        id: quorate_consensus::GroupId(9),
        machines: (0..3).map(|_| std::sync::Arc::default()).collect(),
        groups: vec![None, None, None],
    };
    for at in 1..3 {
        trio.start_replica(&world, at, Some(world.origin(0))).await;
    }
    assert_ne!(trio.write("k=1").await, 0);
    trio.restart(&mut world, 0).await;
    trio.until_applied(0, "k", "1").await;
    world.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_machine_behind_the_log_applies_from_its_mark() {
    let config = RaftHostConfig {
        flush_every_entries: 10,
        ..RaftHostConfig::default()
    };
    let mut world = RaftTestCluster::start(3, config).await;
    let mut trio = ThreeReplicaGroup::start(&world, 1, 0).await;
    trio.leader().await;
    for n in 0..35 {
        trio.write(&format!("k{n}={n}")).await;
    }
    until("a flush", || {
        trio.machines[2]
            .flushes
            .load(std::sync::atomic::Ordering::SeqCst)
            > 0
    })
    .await;
    // The state machine may have been flushed so late that the crash loses nothing. The next flush is then ten entries away, so
    // write and crash again.
    let mut lost = 0;
    for n in 35..38 {
        let key = format!("k{n}");
        let value = n.to_string();
        trio.write(&format!("{key}={value}")).await;
        trio.until_applied(2, &key, &value).await;
        let whole = trio.machines[2].state();
        trio.crash(&mut world, 2).await;
        let kept = trio.machines[2].state();
        assert!(!kept.values.is_empty(), "the crash lost everything");
        lost += whole.values.len() - kept.values.len();
        trio.restart(&mut world, 2).await;
        trio.until_applied(2, &key, &value).await;
        let again = trio.machines[2].state();
        assert_eq!(again.values, whole.values);
        assert!(again.applies.values().all(|times| *times == 1), "{again:?}");
    }
    assert!(lost > 0, "no crash lost anything");
    world.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn all_hosts_start_again_and_nothing_is_lost() {
    let mut world = RaftTestCluster::start(3, RaftHostConfig::default()).await;
    let mut trio = ThreeReplicaGroup::start(&world, 1, 0).await;
    trio.leader().await;
    for n in 0..10 {
        trio.write(&format!("k{n}={n}")).await;
    }
    for at in 0..3 {
        trio.crash(&mut world, at).await;
        assert!(
            trio.machines[at].state().values.is_empty(),
            "nothing was flushed"
        );
    }
    for at in 0..3 {
        trio.restart(&mut world, at).await;
    }
    for n in 0..10 {
        assert_eq!(trio.read(&format!("k{n}")).await, Some(n.to_string()));
    }
    world.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_that_is_cut_off_grants_no_reads() {
    let world = RaftTestCluster::start(3, RaftHostConfig::default()).await;
    let trio = ThreeReplicaGroup::start(&world, 1, 0).await;
    assert_eq!(trio.leader().await, 0);
    trio.write("k=old").await;
    let permit = trio.group(0).read_permit(CALL).await.unwrap();
    assert!(permit.still_valid());
    world.isolate(0);
    let another = eventually("another leader", || async {
        (1..3).find(|at| trio.group(*at).leadership().own)
    })
    .await;
    // The old leader has not learned of the election, and still considers itself the leader.
    assert!(trio.group(0).leadership().own);
    assert!(!permit.still_valid(), "a lease ended before another led");
    trio.group(another)
        .propose(b"k=new".to_vec(), CALL)
        .await
        .unwrap();
    let refused = trio.group(0).read_permit(Duration::from_millis(700)).await;
    assert!(refused.is_err());
    let lost = trio
        .group(0)
        .propose(b"k=lost".to_vec(), Duration::from_millis(300))
        .await;
    assert!(matches!(lost, Err(GroupError::Unavailable(_))), "{lost:?}");

    world.heal();
    trio.until_applied(0, "k", "new").await;
    assert!(is_not_leader(&trio.group(0).read_permit(CALL).await));
    assert_eq!(trio.read("k").await.unwrap(), "new");
    world.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn reads_share_a_confirmation() {
    let world = RaftTestCluster::start(3, RaftHostConfig::default()).await;
    let trio = ThreeReplicaGroup::start(&world, 1, 0).await;
    trio.leader().await;
    trio.write("k=1").await;
    let before = world.host(0).traffic().messages;
    let mut reads = tokio::task::JoinSet::new();
    for _ in 0..300 {
        let group = trio.group(0).clone();
        reads.spawn(async move { group.read_permit(CALL).await.unwrap() });
    }
    while let Some(permit) = reads.join_next().await {
        permit.unwrap();
    }
    let sent = world.host(0).traffic().messages - before;
    assert!(sent < 100, "{sent} messages for 300 reads");
    world.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_permit_runs_out_by_itself() {
    let world = RaftTestCluster::start(3, RaftHostConfig::default()).await;
    let trio = ThreeReplicaGroup::start(&world, 1, 0).await;
    trio.leader().await;
    let permit = trio.group(0).read_permit(CALL).await.unwrap();
    // Simulate a SIGSTOP: time passes between the read and the check of its permit.
    until("the permit ran out", || !permit.still_valid()).await;
    assert!(trio.group(0).leadership().own, "and nobody else leads");
    assert!(trio.group(0).read_permit(CALL).await.unwrap().still_valid());
    world.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn leadership_is_handed_over() {
    let world = RaftTestCluster::start(3, RaftHostConfig::default()).await;
    let trio = ThreeReplicaGroup::start(&world, 1, 0).await;
    trio.leader().await;
    trio.write("k=1").await;
    let permit = trio.group(0).read_permit(CALL).await.unwrap();
    trio.group(2).elect(Duration::from_secs(10)).await.unwrap();
    assert!(!permit.still_valid());
    assert!(trio.group(2).leadership().own);
    trio.group(2).propose(b"k=2".to_vec(), CALL).await.unwrap();
    let third = world.voter(1).id();
    eventually("the third leads", || async {
        // A campaign gives up after a while, so the caller must repeat the request.
        let called = trio.group(2).ask_to_campaign(third, CALL).await.unwrap();
        assert!(called, "its replica runs");
        let since = Instant::now();
        while !trio.group(1).leadership().own && since.elapsed() < CALL {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
        trio.group(1).leadership().own.then_some(())
    })
    .await;
    trio.group(1).propose(b"k=3".to_vec(), CALL).await.unwrap();
    trio.until_applied(0, "k", "3").await;
    world.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_replica_that_lacks_entries_lets_another_lead_until_it_has_them() {
    let world = RaftTestCluster::start(3, RaftHostConfig::default()).await;
    let trio = ThreeReplicaGroup::start(&world, 1, 0).await;
    trio.write("k=0").await;
    trio.until_applied(1, "k", "0").await;
    world.isolate(1);
    trio.write("k=1").await;
    let successor = trio.group(1).clone();
    let term = trio.group(0).leadership().term;
    let elected = tokio::spawn(async move {
        // A campaign gives up after a while, so the caller must repeat the request.
        eventually("a leader", || async { successor.elect(CALL).await.ok() }).await;
    });
    until("it asked for votes", || {
        trio.group(1).leadership().term > term
    })
    .await;
    world.heal();
    elected.await.unwrap();
    trio.write("k=2").await;
    assert_eq!(trio.machines[1].state().applies["k=1"], 1);
    world.stop().await;
}

/// When a table is deleted, its partition's leader hands over to a replica that is being removed too. That replica must stop
/// campaigning.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_stopped_replica_gives_up_its_campaign() {
    let world = RaftTestCluster::start(3, RaftHostConfig::default()).await;
    let trio = ThreeReplicaGroup::start(&world, 1, 0).await;
    let successor = (trio.leader().await + 1) % 3;
    world
        .on(successor, |host| async move {
            host.stop_group(quorate_consensus::GroupId(1)).await
        })
        .await;
    let refusal = trio.group(successor).elect(CALL).await.unwrap_err();
    assert!(refusal.to_string().contains("stopped"), "{refusal}");
    world.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_whose_host_has_withdrawn_is_replaced() {
    let world = RaftTestCluster::start(3, RaftHostConfig::default()).await;
    let trio = ThreeReplicaGroup::start(&world, 1, 0).await;
    assert_eq!(trio.write("k=old").await, 0);
    world.mute(0);
    until("another leader", || {
        (1..3).any(|at| trio.group(at).leadership().own)
    })
    .await;
    world.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_refused_notice_is_repeated_only_after_a_pause() {
    let mut world = RaftTestCluster::start(3, RaftHostConfig::default()).await;
    let mut trio = ThreeReplicaGroup::start(&world, 1, 0).await;
    trio.write("k=v").await;
    trio.until_applied(2, "k", "v").await;
    trio.crash(&mut world, 2).await;
    let before = world.host(0).traffic().bundles;
    let began = std::time::Instant::now();
    // The leader sends a heartbeat to a host that has not started its replica.
    world.start_host(2).await;
    until("the notice is repeated", || {
        world.host(0).traffic().bundles > before + 10
    })
    .await;
    assert!(began.elapsed() > Duration::from_secs(1));
    world.stop().await;
}
