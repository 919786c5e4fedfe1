//! Tests of semi-synchronous replication between a real MariaDB primary and its standby.

use std::process::Command;
use std::time::{Duration, Instant};

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use quorate_engines::EngineError;
use quorate_mysql::{
    FollowerSourceSettings, MysqlRole, RunningMysql, SemiSyncRole, SemiSyncStatus, admit_standby,
    apply_received, apply_rest, commit_once, follow, go_on_alone, listen_to_standby,
    reset_replication, server_id, standby_state, standby_user, wait_for_standby,
};

use crate::bed::{READY, ServerFixture};
use crate::support::{TestServer, member, said, writer};

const SUBJECT: &str = "/CN=rdsrepladmin";
const COPY: &str = "db-ONE/us-east-1b-1/1";
const SOON: Duration = Duration::from_secs(10);
const PAUSE: Duration = Duration::from_millis(20);

const STANDBY: MysqlRole = MysqlRole::Writer {
    doublewrite: true,
    in_order: false,
    replicates: true,
    pair: SemiSyncRole::Answers,
};

/// A test's MariaDB primary and its standby, in sync.
struct SemiSyncPair {
    bed: ServerFixture,
    first: TestServer,
    writing: RunningMysql,
    second: TestServer,
    following: RunningMysql,
}

async fn pair() -> SemiSyncPair {
    let bed = ServerFixture::new();
    let (mut first, running) = writer(&bed).await;
    running.process().kill().await;
    let mut second = member(&bed, "standby", STANDBY);
    (first.config.aurora, second.config.aurora) = (None, None);
    copy(&first, &second);
    let writing = first.start().await;
    let following = second.start().await;
    admit_standby(&writing, &standby_user(COPY), SUBJECT)
        .await
        .unwrap();
    follow(
        &following,
        &FollowerSourceSettings::of_standby(first.config.listen, COPY),
    )
    .await
    .unwrap();
    let pair = SemiSyncPair {
        bed,
        first,
        writing,
        second,
        following,
    };
    pair.get_in_step().await;
    pair
}

fn copy(from: &TestServer, to: &TestServer) {
    let copied = Command::new("cp")
        .arg("-a")
        .arg(from.paths.data())
        .arg(to.paths.data())
        .status();
    assert!(copied.unwrap().success());
}

impl SemiSyncPair {
    async fn get_in_step(&self) {
        let before = standby_state(&self.writing).await.unwrap().answers;
        let since = Instant::now();
        while standby_state(&self.writing).await.unwrap().answers == before {
            assert!(since.elapsed() < READY, "no answer");
            listen_to_standby(&self.writing).await.unwrap();
        }
        wait_for_standby(&self.writing, SOON).await.unwrap();
    }

    fn write(&self, row: u32) -> std::process::Output {
        let insert = format!("insert into shop.t values ({row})");
        self.first.sql(&self.bed, "secret99", &insert)
    }

    /// Waits until a server's test table has these rows.
    async fn has(&self, member: &TestServer, wanted: &str) {
        let since = Instant::now();
        while self.rows(member) != wanted {
            let has = self.rows(member);
            let state = || said(&member.admin("SHOW SLAVE STATUS\\G"));
            assert!(
                since.elapsed() < SOON,
                "it has {has} instead of {wanted}: {}",
                state()
            );
            tokio::time::sleep(PAUSE).await;
        }
    }

    fn rows(&self, of: &TestServer) -> String {
        let rows = "select group_concat(n order by n) from shop.t";
        said(&of.sql(&self.bed, "secret99", rows))
    }
}

async fn until(server: &RunningMysql, is_so: impl Fn(SemiSyncStatus) -> bool) {
    let since = Instant::now();
    loop {
        let state = standby_state(server).await.unwrap();
        if is_so(state) {
            return;
        }
        assert!(since.elapsed() < READY, "{state:?}");
        tokio::time::sleep(PAUSE).await;
    }
}

fn send(server: &RunningMysql, signal: Signal) {
    let pid = server.process().pid().unwrap();
    kill(Pid::from_raw(i32::try_from(pid).unwrap()), signal).unwrap();
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn a_commit_waits_for_its_standby_until_nobody_shall() {
    let pair = pair().await;
    send(&pair.following, Signal::SIGSTOP);
    std::thread::scope(|scope| {
        let writing = scope.spawn(|| pair.write(2));
        wait(until(&pair.writing, |state| state.awaited));
        assert!(!writing.is_finished());
        wait(go_on_alone(&pair.writing)).unwrap();
        said(&writing.join().unwrap());
    });
    send(&pair.following, Signal::SIGCONT);
    pair.get_in_step().await;
    pair.has(&pair.second, "1,2").await;
}

/// Blocks on a future from synchronous code.
fn wait<T>(future: impl Future<Output = T>) -> T {
    tokio::task::block_in_place(|| tokio::runtime::Handle::current().block_on(future))
}

#[tokio::test(flavor = "multi_thread")]
async fn a_cancelled_commit_that_waits_is_not_acknowledged() {
    let pair = pair().await;
    send(&pair.following, Signal::SIGSTOP);
    std::thread::scope(|scope| {
        let cancelled = scope.spawn(|| pair.write(2));
        wait(until(&pair.writing, |state| state.awaited));
        let beside = scope.spawn(|| pair.write(3));
        let waiting = "select id from information_schema.processlist where info like 'insert%(2)'";
        let waiting = said(&pair.first.admin(waiting));
        said(&pair.first.admin(&format!("KILL QUERY {waiting}")));
        wait(until(&pair.writing, |state| state.alone > 0));
        let reading = scope.spawn(|| pair.rows(&pair.first));
        std::thread::sleep(Duration::from_millis(300));
        let reported = [&cancelled, &beside].map(|client| client.is_finished());
        let reported = (reported, reading.is_finished());
        send(&pair.following, Signal::SIGCONT);
        wait(commit_once(&pair.writing)).unwrap();
        said(&cancelled.join().unwrap());
        said(&beside.join().unwrap());
        reading.join().unwrap();
        assert_eq!(reported, ([false, false], false));
    });
    said(&pair.write(4));
    assert_eq!(pair.rows(&pair.first), "1,2,3,4");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_standby_that_lags_far_behind_holds_nobody_up() {
    let pair = pair().await;
    go_on_alone(&pair.writing).await.unwrap();
    send(&pair.following, Signal::SIGSTOP);
    listen_to_standby(&pair.writing).await.unwrap();
    let before = standby_state(&pair.writing).await.unwrap().answers;
    let since = Instant::now();
    for row in 2..6 {
        said(&pair.write(row));
    }
    assert!(since.elapsed() < Duration::from_secs(3));
    assert_eq!(standby_state(&pair.writing).await.unwrap().answers, before);
    let late = wait_for_standby(&pair.writing, Duration::from_millis(500)).await;
    assert!(matches!(late, Err(EngineError::Timeout { .. })), "{late:?}");
    send(&pair.following, Signal::SIGCONT);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_standby_stops_receiving_from_a_silent_primary_within_a_second() {
    let pair = pair().await;
    send(&pair.writing, Signal::SIGSTOP);
    let since = Instant::now();
    apply_received(&pair.following).await.unwrap();
    let took = since.elapsed();
    send(&pair.writing, Signal::SIGCONT);
    let status = said(&pair.second.admin("SHOW STATUS LIKE 'Slave_running'"));
    assert!(status.ends_with("OFF"), "{status}");
    assert!(took < Duration::from_secs(1), "{took:?}");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn a_standby_that_was_killed_still_has_what_it_answered_for() {
    let pair = pair().await;
    pair.following.process().kill().await;
    // The standby restarts and receives the binlog, but applies nothing.
    let following = pair.second.start().await;
    follow(
        &following,
        &FollowerSourceSettings::of_standby(pair.first.config.listen, COPY),
    )
    .await
    .unwrap();
    until(&pair.writing, |state| state.connected).await;
    said(&pair.second.admin("STOP SLAVE SQL_THREAD"));
    for row in 2..5 {
        said(&pair.write(row));
    }
    following.process().kill().await;
    pair.writing.process().kill().await;
    let promoted = pair.second.start().await;
    apply_rest(&promoted, SOON).await.unwrap();
    assert_eq!(pair.rows(&pair.second), "1,2,3,4");
    apply_rest(&promoted, SOON).await.unwrap();
    reset_replication(&promoted).await.unwrap();
    promoted.make_writable().await.unwrap();
    said(
        &pair
            .second
            .sql(&pair.bed, "secret99", "insert into shop.t values (9)"),
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn what_a_dead_writer_alone_had_is_undone_when_it_follows() {
    let mut pair = pair().await;
    send(&pair.following, Signal::SIGSTOP);
    std::thread::scope(|scope| {
        let writing = scope.spawn(|| pair.write(2));
        wait(until(&pair.writing, |state| state.awaited));
        wait(pair.writing.process().kill());
        assert!(!writing.join().unwrap().status.success());
    });
    pair.following.process().kill().await;
    let promoted = pair.second.start().await;
    apply_rest(&promoted, SOON).await.unwrap();
    reset_replication(&promoted).await.unwrap();
    promoted.make_writable().await.unwrap();
    let had = pair.rows(&pair.second);
    said(
        &pair
            .second
            .sql(&pair.bed, "secret99", "insert into shop.t values (7)"),
    );
    pair.first.config.role = MysqlRole::Writer {
        doublewrite: true,
        in_order: false,
        replicates: true,
        pair: SemiSyncRole::Returns,
    };
    pair.first.config.server_id = server_id("first, again");
    let back = pair.first.start().await;
    let copy = "db-ONE/us-east-1a-1/2";
    admit_standby(&promoted, &standby_user(copy), SUBJECT)
        .await
        .unwrap();
    follow(
        &back,
        &FollowerSourceSettings::of_standby(pair.second.config.listen, copy),
    )
    .await
    .unwrap();
    pair.has(&pair.first, &format!("{had},7")).await;
}
