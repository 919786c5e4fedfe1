//! Tests that no engine process outlives its node, its lease, or the engine's main process.

use std::fs;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use quorate_engines::{EngineError, EngineExitKind, LeaseDeadline};

use crate::bed::READY;
use crate::support::{PostgresFixture, TestServer, eventually, harness, processes_in};

/// A query that keeps a backend busy for a long time.
const BUSY: &str = "SELECT count(*) FROM pg_proc a, pg_proc b, pg_proc c";
const GONE_WITHIN: Duration = Duration::from_secs(5);
const FROZEN_FOR: Duration = Duration::from_secs(5);

/// A test node in its own process, which runs one server. It is killed when the test ends.
struct TestNodeProcess(Child);

impl TestNodeProcess {
    async fn start(member: &TestServer, lease_ms: u64) -> TestNodeProcess {
        let _ = fs::remove_file(member.paths.root().join("ready"));
        let child = Command::new(harness())
            .arg("node")
            .arg(member.paths.root())
            .arg(member.port.to_string())
            .arg(lease_ms.to_string())
            .stdin(Stdio::null())
            .spawn()
            .unwrap();
        let ready = member.paths.root().join("ready");
        eventually("the node serves", READY, || ready.exists()).await;
        TestNodeProcess(child)
    }

    fn signal(&self, signal: Signal) {
        kill(Pid::from_raw(i32::try_from(self.0.id()).unwrap()), signal).unwrap();
    }
}

impl Drop for TestNodeProcess {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// A client whose backend is busy; ends with its server.
async fn busy_client(bed: &PostgresFixture, member: &TestServer) -> Child {
    let child = Command::new(bed.host.install.program("psql"))
        .args(["-X", "-h"])
        .arg(member.paths.socket())
        .args([
            "-p",
            &member.port.to_string(),
            "-U",
            "rdsadmin",
            "-d",
            "postgres",
            "-c",
            BUSY,
        ])
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .spawn()
        .unwrap();
    let data = member.paths.data();
    let works = |pid: i32| {
        let title = fs::read(format!("/proc/{pid}/cmdline")).unwrap_or_default();
        String::from_utf8_lossy(&title).contains("[local] SELECT")
    };
    eventually("the busy backend runs", READY, || {
        processes_in(&data).into_iter().any(works)
    })
    .await;
    child
}

async fn all_gone(member: &TestServer, what: &str) -> Duration {
    let data = member.paths.data();
    eventually(what, GONE_WITHIN, || processes_in(&data).is_empty()).await
}

fn is_stopped(pid: i32) -> bool {
    fs::read_to_string(format!("/proc/{pid}/stat")).is_ok_and(|stat| stat.contains(") T "))
}

async fn made(bed: &PostgresFixture) -> TestServer {
    let member = bed.member("m1");
    member.tools.initdb().await.unwrap();
    member
}

#[tokio::test(flavor = "multi_thread")]
async fn everything_dies_with_a_node_that_is_killed_and_a_new_node_starts_at_once() {
    let bed = PostgresFixture::new();
    let member = made(&bed).await;
    let node = TestNodeProcess::start(&member, 60_000).await;
    let mut client = busy_client(&bed, &member).await;
    node.signal(Signal::SIGKILL);
    let took = all_gone(&member, "the engine dies with its node").await;
    println!("gone after {took:?}");
    client.wait().unwrap();
    drop(node);
    let node = TestNodeProcess::start(&member, 60_000).await;
    drop(node);
    all_gone(&member, "the second engine dies with its node").await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn a_stopped_node_cannot_leave_its_engine_serving_past_the_lease() {
    const LEASE: Duration = Duration::from_millis(1500);
    let bed = PostgresFixture::new();
    let member = made(&bed).await;
    let node = TestNodeProcess::start(&member, 1500).await;
    let mut client = busy_client(&bed, &member).await;
    // Renewals keep the engine alive for longer than one lease.
    tokio::time::sleep(LEASE * 2).await;
    assert!(!processes_in(&member.paths.data()).is_empty());
    node.signal(Signal::SIGSTOP);
    let data = member.paths.data();
    let slack = Duration::from_millis(500);
    eventually("the engine is frozen", LEASE + slack, || {
        processes_in(&data).into_iter().all(is_stopped)
    })
    .await;
    eventually("the engine is killed", FROZEN_FOR + slack, || {
        processes_in(&data).is_empty()
    })
    .await;
    client.wait().unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_dead_postmaster_takes_its_busy_backends_along_and_can_be_started_again() {
    let bed = PostgresFixture::new();
    let member = made(&bed).await;
    let running = member
        .server
        .start(member.config(), None, READY)
        .await
        .unwrap();
    let mut client = busy_client(&bed, &member).await;
    let postmaster = i32::try_from(running.process().pid().unwrap()).unwrap();
    kill(Pid::from_raw(postmaster), Signal::SIGKILL).unwrap();
    match running.process().exited().await {
        EngineExitKind::Crashed { exit, .. } => assert!(exit.starts_with("signal 9"), "{exit}"),
        other => panic!("expected a crash, got {other:?}"),
    }
    assert!(processes_in(&member.paths.data()).is_empty());
    client.wait().unwrap();
    drop(running);
    member
        .server
        .start(member.config(), None, READY)
        .await
        .unwrap();
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn closing_the_pipe_or_letting_the_lease_lapse_kills_the_engine() {
    let bed = PostgresFixture::new();
    let member = made(&bed).await;
    let running = member
        .server
        .start(member.config(), None, READY)
        .await
        .unwrap();
    let mut client = busy_client(&bed, &member).await;
    drop(running);
    all_gone(&member, "the engine dies with its pipe").await;
    client.wait().unwrap();

    let running = member
        .server
        .start(member.config(), None, READY)
        .await
        .unwrap();
    assert!(
        running
            .process()
            .set_lease(Some(LeaseDeadline::after(Duration::from_millis(300))))
    );
    assert!(running.process().set_lease(None));
    tokio::time::sleep(Duration::from_millis(600)).await;
    assert_eq!(running.process().exit(), None);
    assert!(
        running
            .process()
            .set_lease(Some(LeaseDeadline::after(Duration::from_millis(200))))
    );
    assert_eq!(
        running.process().exited().await,
        EngineExitKind::LeaseLapsed
    );
    assert!(processes_in(&member.paths.data()).is_empty());
    assert!(!running.process().set_lease(None));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_late_renewal_thaws_the_engine_with_its_sessions() {
    let bed = PostgresFixture::new();
    let member = made(&bed).await;
    let running = member
        .server
        .start(member.config(), None, READY)
        .await
        .unwrap();
    let session = running.admin().await.unwrap();
    assert!(
        running
            .process()
            .set_lease(Some(LeaseDeadline::after(Duration::ZERO)))
    );
    while let Ok(answer) =
        tokio::time::timeout(Duration::from_millis(500), session.simple_query("")).await
    {
        answer.unwrap();
    }
    assert!(
        running
            .process()
            .set_lease(Some(LeaseDeadline::after(READY)))
    );
    session.simple_query("SELECT 1").await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn a_start_that_outlasts_the_lease_is_not_blamed_on_the_engine() {
    let bed = PostgresFixture::new();
    let member = made(&bed).await;
    let lapsed = Some(LeaseDeadline::after(Duration::ZERO));
    let started = member.server.start(member.config(), lapsed, READY).await;
    let error = started.err().unwrap();
    assert!(matches!(error, EngineError::NotRunning { .. }), "{error}");
}

#[tokio::test(flavor = "multi_thread")]
async fn what_a_killed_guard_leaves_is_swept_away() {
    let bed = PostgresFixture::new();
    let member = made(&bed).await;
    let running = member
        .server
        .start(member.config(), None, READY)
        .await
        .unwrap();
    let mut client = busy_client(&bed, &member).await;
    let postmaster = running.process().pid().unwrap();
    let stat = fs::read_to_string(format!("/proc/{postmaster}/stat")).unwrap();
    let guard = stat
        .rsplit(") ")
        .next()
        .unwrap()
        .split(' ')
        .nth(1)
        .unwrap()
        .parse()
        .unwrap();
    kill(Pid::from_raw(guard), Signal::SIGKILL).unwrap();
    assert!(matches!(
        running.process().exited().await,
        EngineExitKind::Crashed { .. }
    ));
    assert!(processes_in(&member.paths.data()).is_empty());
    client.wait().unwrap();
    member
        .server
        .start(member.config(), None, READY)
        .await
        .unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_terminals_signals_do_not_reach_the_engine() {
    let bed = PostgresFixture::new();
    let member = made(&bed).await;
    let running = member
        .server
        .start(member.config(), None, READY)
        .await
        .unwrap();
    let postmaster = running.process().pid().unwrap();
    let stat = fs::read_to_string(format!("/proc/{postmaster}/stat")).unwrap();
    let mut fields = stat.rsplit(") ").next().unwrap().split(' ').skip(1);
    let guard: i32 = fields.next().unwrap().parse().unwrap();
    for signal in [Signal::SIGTERM, Signal::SIGINT, Signal::SIGHUP] {
        kill(Pid::from_raw(guard), signal).unwrap();
    }
    // The engine is in its own process session, so the terminal's Ctrl-C does not reach it.
    let session: i32 = nix::unistd::getsid(Some(Pid::from_raw(guard)))
        .unwrap()
        .as_raw();
    assert_eq!(session, guard);
    tokio::time::sleep(Duration::from_millis(300)).await;
    assert_eq!(running.process().exit(), None);
    running.process().kill().await;
}
