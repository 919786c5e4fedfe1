//! Real Redis servers, Sentinels and Memcached under real supervisor processes.

#![allow(clippy::unwrap_used)]

#[path = "support/bed.rs"]
mod bed;

use std::net::SocketAddr;
use std::process::{Command, Output};
use std::time::{Duration, Instant};

use quorate_engines::guard::EngineGuardProgram;
use quorate_engines::memcached::{MemcachedConfig, MemcachedEnvironment, MemcachedServer};
use quorate_engines::redis::{
    ClientAclUser, RedisAclUsers, RedisConfig, RedisEnvironment, RedisPaths, RedisServer,
    RedisTlsMode, RunningRedis,
};
use quorate_engines::sentinel::{
    DOWN_AFTER_MS, RunningSentinel, SentinelConfig, SentinelMonitorSettings, SentinelServer,
    sentinel_id,
};
use quorate_engines::{
    CgroupLimits, EngineError, EngineExitKind, EngineOsAccount, find_memcached, find_redis,
};

use crate::bed::{READY, ServerFixture, free_port};

const INNER: &str = "inner-secret";

fn harness() -> &'static str {
    env!("CARGO_BIN_EXE_quorate-engines-harness")
}

fn host() -> RedisEnvironment {
    RedisEnvironment {
        install: find_redis(&[])
            .expect("these tests need redis-server")
            .remove(0),
        account: EngineOsAccount::resolve(None).unwrap(),
        guard: EngineGuardProgram::new(harness(), ["guard".into()]),
    }
}

struct TestRedisServer {
    server: RedisServer,
    paths: RedisPaths,
    config: RedisConfig,
}

fn server(bed: &ServerFixture, name: &str) -> TestRedisServer {
    let host = host();
    let paths = RedisPaths::new(&bed.root().join(name), &host.account).unwrap();
    TestRedisServer {
        server: RedisServer::new(host, paths.clone(), CgroupLimits::default()),
        paths,
        config: RedisConfig {
            listen: SocketAddr::from(([127, 0, 0, 1], free_port())),
            tls: RedisTlsMode::Off,
            primary: None,
            cluster: None,
            hides_config: true,
            inner_password: INNER.to_owned(),
            parameters: vec![("maxmemory".to_owned(), "64mb".to_owned())],
            extras: quorate_engines::redis::RedisFeatureConfig::default(),
        },
    }
}

fn accounts(user: ClientAclUser) -> RedisAclUsers {
    RedisAclUsers {
        blocked: Vec::new(),
        inner_password: INNER.to_owned(),
        users: vec![user],
    }
}

fn open_to_all() -> RedisAclUsers {
    let user = ClientAclUser {
        name: String::from("default"),
        access: String::from("~* &* +@all"),
        password_digests: Vec::new(),
        no_password: true,
    };
    accounts(user)
}

async fn start(server: &TestRedisServer) -> RunningRedis {
    let acl = open_to_all();
    let running = server.server.launch(&server.config, &acl, None);
    let running = running.await.unwrap();
    running.wait_ready(READY).await.unwrap();
    running
}

fn cli(at: SocketAddr, args: &[&str]) -> Output {
    let ip = at.ip().to_string();
    let port = at.port().to_string();
    let mut command = Command::new("redis-cli");
    command.args(["-h", &ip, "-p", &port, "--no-auth-warning"]);
    command.args(args).output().unwrap()
}

fn said(output: &Output) -> String {
    let both = [output.stdout.as_slice(), output.stderr.as_slice()].concat();
    String::from_utf8_lossy(&both).trim().to_owned()
}

/// Polls until the condition holds.
async fn until(what: &str, mut holds: impl AsyncFnMut() -> bool) -> Duration {
    let since = Instant::now();
    while !holds().await {
        assert!(since.elapsed() < READY, "{what}: not within {READY:?}");
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    since.elapsed()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_replica_follows_refuses_writes_takes_over_by_hand_and_keeps_its_data() {
    let bed = ServerFixture::new();
    let one = server(&bed, "one");
    let mut two = server(&bed, "two");
    two.config.primary = Some(one.config.listen);
    let first = start(&one).await;
    assert_eq!(said(&cli(one.config.listen, &["SET", "k", "v"])), "OK");
    let second = start(&two).await;
    until("the replica follows", async || {
        let info = second.client().info().await.unwrap();
        info.replica.is_some_and(|r| r.linked && !r.copying)
    })
    .await;
    assert_eq!(said(&cli(two.config.listen, &["GET", "k"])), "v");
    let refused = said(&cli(two.config.listen, &["SET", "k", "w"]));
    assert!(refused.starts_with("READONLY"), "{refused}");
    // Clients cannot run the commands that replication depends on.
    for forbidden in [
        &["QUORATE-CONFIG", "GET", "maxmemory"][..],
        &["REPLICAOF", "NO", "ONE"],
        &["SHUTDOWN"],
        &["ACL", "SETUSER", "x"],
        &["FAILOVER"],
        &["BGREWRITEAOF"],
    ] {
        let refused = said(&cli(two.config.listen, forbidden));
        assert!(refused.starts_with("NOPERM"), "{forbidden:?}: {refused}");
    }
    let unknown = said(&cli(two.config.listen, &["CONFIG", "GET", "maxmemory"]));
    assert!(
        unknown.starts_with("ERR unknown command 'CONFIG'"),
        "{unknown}"
    );
    first.set_config("maxmemory", "32mb").await.unwrap();
    // A planned failover swaps the roles without losing writes.
    let within = Duration::from_secs(10);
    until("the hand-over begins", async || {
        // Retry: the primary considers a replica online only shortly after its link is up.
        let reply = first.client().hand_over(two.config.listen, within).await;
        reply.is_ok()
    })
    .await;
    until("the roles have turned", async || {
        let old = first.client().info().await.unwrap();
        let new = second.client().info().await.unwrap();
        old.replica
            .is_some_and(|r| r.primary == Some(two.config.listen))
            && new.replica.is_none()
    })
    .await;
    assert_eq!(said(&cli(two.config.listen, &["SET", "k", "w"])), "OK");
    assert_eq!(
        second.process().stop(READY).await.unwrap(),
        EngineExitKind::Stopped
    );
    two.config.primary = None;
    let second = start(&two).await;
    assert_eq!(said(&cli(two.config.listen, &["GET", "k"])), "w");
    match two.server.launch(&two.config, &open_to_all(), None).await {
        Err(EngineError::AlreadyServed { .. }) => {}
        other => panic!("a second server on one folder: {other:?}"),
    }
    assert_eq!(second.process().kill().await, EngineExitKind::Killed);
    let arguments =
        std::fs::read_to_string(format!("/proc/{}/cmdline", first.process().pid().unwrap()));
    assert!(!arguments.unwrap().contains(INNER));
    drop(first);
    two.paths
        .remove_all(&quorate_disposal::DisposalReason::UserAsked)
        .unwrap();
    assert!(!two.paths.root().exists());
}

#[tokio::test(flavor = "multi_thread")]
async fn without_its_password_nobody_comes_in_and_accounts_change_while_it_runs() {
    let bed = ServerFixture::new();
    let one = server(&bed, "one");
    let user = |access: &str| ClientAclUser {
        name: String::from("app"),
        access: access.to_owned(),
        // SHA-256 of "letmein".
        password_digests: vec![
            "1c8bfe8f801d79745c4631d09fff36c82aa37fc4cce4fc946683d7b336b63032".to_owned(),
        ],
        no_password: false,
    };
    let acl = accounts(user("~app:* +@all"));
    let running = one.server.launch(&one.config, &acl, None).await.unwrap();
    running.wait_ready(READY).await.unwrap();
    let at = one.config.listen;
    let app = ["--user", "app", "--pass", "letmein"];
    assert!(said(&cli(at, &["PING"])).starts_with("NOAUTH"));
    let wrong = said(&cli(at, &["--user", "quorate", "--pass", "", "PING"]));
    assert!(
        wrong.contains("NOAUTH") || wrong.contains("WRONGPASS"),
        "{wrong}"
    );
    let set = |key: &str| said(&cli(at, &[&app[..], &["SET", key, "1"]].concat()));
    assert_eq!(set("app:1"), "OK");
    assert!(set("other").starts_with("NOPERM"));
    let wider = accounts(user("~* +@all"));
    running.set_accounts(&wider).await.unwrap();
    assert_eq!(set("other"), "OK");
    let broken = accounts(user("~* +nonsense"));
    assert!(running.set_accounts(&broken).await.is_err());
    assert_eq!(set("other"), "OK");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_group_with_transit_encryption_talks_tls_alone_for_replication_too() {
    let bed = ServerFixture::new();
    let mut one = server(&bed, "one");
    let mut two = server(&bed, "two");
    two.config.primary = Some(one.config.listen);
    for server in [&mut one, &mut two] {
        server.config.tls = RedisTlsMode::Only;
        let account = host().account;
        server.paths.prepare(&account).unwrap();
        server
            .paths
            .write_tls(&account, &bed.certificate("orders"))
            .unwrap();
    }
    let _first = start(&one).await;
    let second = start(&two).await;
    let ca = bed.ca().display().to_string();
    let at = one.config.listen;
    assert_eq!(
        said(&cli(at, &["--tls", "--cacert", &ca, "SET", "k", "v"])),
        "OK"
    );
    let plain = said(&cli(at, &["PING"]));
    assert!(!plain.contains("PONG"), "{plain}");
    until("the replica follows", async || {
        let info = second.client().info().await.unwrap();
        info.replica.is_some_and(|r| r.linked && !r.copying)
    })
    .await;
}

fn identity(number: u8) -> String {
    format!("us-east-1{number}")
}

async fn sentinel(bed: &ServerFixture, number: u8) -> RunningSentinel {
    sentinel_at(bed, number, free_port()).await
}

async fn sentinel_at(bed: &ServerFixture, number: u8, port: u16) -> RunningSentinel {
    let host = host();
    let root = bed.root().join(format!("sentinel-{number}"));
    let paths = RedisPaths::new(&root, &host.account).unwrap();
    let config = SentinelConfig {
        identity: identity(number),
        listen: SocketAddr::from(([127, 0, 0, 1], port)),
        tls: RedisTlsMode::Off,
        inner_password: String::from("between-sentinels"),
        client_password: String::from("for-clients"),
        epoch: 0,
    };
    SentinelServer::new(host, paths)
        .start(config, READY)
        .await
        .unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn three_sentinels_promote_the_replica_of_a_killed_primary() {
    let bed = ServerFixture::new();
    let one = server(&bed, "one");
    let mut two = server(&bed, "two");
    two.config.primary = Some(one.config.listen);
    let first = start(&one).await;
    let second = start(&two).await;
    let places = [1, 2, 3].map(|number| (number, free_port()));
    let mut sentinels = Vec::new();
    for (number, port) in places {
        let sentinel = sentinel_at(&bed, number, port).await;
        let watching = SentinelMonitorSettings {
            name: String::from("orders"),
            primary: one.config.listen,
            quorum: 2,
            password: INNER.to_owned(),
            hides_config: true,
        };
        watch_impatiently(&sentinel, &watching).await;
        let master = sentinel.client().watched().await.unwrap().remove(0);
        for (other, port) in places.iter().filter(|(other, _)| *other != number) {
            let id = sentinel_id(&identity(*other), RedisTlsMode::Off);
            let at = SocketAddr::from(([127, 0, 0, 1], *port));
            sentinel.client().introduce(&master, &id, at).await.unwrap();
        }
        sentinels.push(sentinel);
    }
    until(
        "the Sentinels know each other and the replica",
        async || {
            let mut all = true;
            for sentinel in &sentinels {
                let masters = sentinel.client().watched().await.unwrap();
                let replicas = sentinel.client().watched_replicas("orders").await.unwrap();
                all &= masters[0].other_sentinels == 2 && masters[0].config_epoch == 0;
                all &= replicas.iter().any(|r| r.linked && !r.down);
            }
            all
        },
    )
    .await;
    first.process().kill().await;
    let took = until("a Sentinel names the other primary", async || {
        let masters = sentinels[0].client().watched().await.unwrap();
        masters[0].address == two.config.listen && masters[0].config_epoch > 0
    })
    .await;
    println!("elected after {} ms", took.as_millis());
    assert!(second.client().info().await.unwrap().replica.is_none());
    assert_eq!(said(&cli(two.config.listen, &["SET", "k", "v"])), "OK");
    sentinels[0].client().unwatch("orders").await.unwrap();
    assert!(sentinels[0].client().watched().await.unwrap().is_empty());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_sentinel_that_came_after_the_primary_was_gone_votes_once_it_is_introduced() {
    let bed = ServerFixture::new();
    let one = server(&bed, "one");
    let mut two = server(&bed, "two");
    two.config.primary = Some(one.config.listen);
    let first = start(&one).await;
    let _second = start(&two).await;
    let watching = SentinelMonitorSettings {
        name: String::from("orders"),
        primary: one.config.listen,
        quorum: 2,
        password: INNER.to_owned(),
        hides_config: true,
    };
    let early = sentinel(&bed, 1).await;
    watch_impatiently(&early, &watching).await;
    until("the first Sentinel knows the replica", async || {
        let replicas = early.client().watched_replicas("orders").await.unwrap();
        replicas.iter().any(|r| r.linked && !r.down)
    })
    .await;
    first.process().kill().await;
    let port = free_port();
    let late = sentinel_at(&bed, 2, port).await;
    watch_impatiently(&late, &watching).await;
    let master = early.client().watched().await.unwrap().remove(0);
    assert_eq!(master.other_sentinels, 0, "nothing has told it of another");
    let id = sentinel_id(&identity(2), RedisTlsMode::Off);
    let at = SocketAddr::from(([127, 0, 0, 1], port));
    early.client().introduce(&master, &id, at).await.unwrap();
    until("the two elect the replica", async || {
        let masters = early.client().watched().await.unwrap();
        masters[0].address == two.config.listen && masters[0].other_sentinels == 1
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn memcached_answers_and_ends_with_its_owner() {
    let bed = ServerFixture::new();
    let host = MemcachedEnvironment {
        install: find_memcached(&[])
            .expect("this test needs memcached")
            .remove(0),
        account: EngineOsAccount::resolve(None).unwrap(),
        guard: EngineGuardProgram::new(harness(), ["guard".into()]),
    };
    let server = MemcachedServer::new(host, &bed.root().join("m")).unwrap();
    let mut config = MemcachedConfig {
        listen: SocketAddr::from(([127, 0, 0, 1], free_port())),
        memory_mb: 64,
        connections_max: 1_000_000_000,
        arguments: vec![String::from("-c"), String::from("100")],
        is_fronted: false,
    };
    let running = server.start(&config, READY).await.unwrap();
    assert_eq!(running.stats().await.unwrap()["curr_items"], 0);
    let taken = std::net::TcpListener::bind(("127.0.0.1", 0)).unwrap();
    assert_eq!(
        running.process().stop(READY).await.unwrap(),
        EngineExitKind::Stopped
    );
    config.listen = taken.local_addr().unwrap();
    match server.start(&config, READY).await {
        Err(EngineError::PortInUse { .. }) => {}
        other => panic!("expected the port to be in use: {other:?}"),
    }
    server.remove_all().unwrap();
}

/// Makes a Sentinel monitor a primary with the short down-after timeout that a node sets once the primary is known to be gone.
async fn watch_impatiently(sentinel: &RunningSentinel, watching: &SentinelMonitorSettings) {
    let client = sentinel.client();
    client.watch(watching).await.unwrap();
    client
        .set_down_after(&watching.name, DOWN_AFTER_MS)
        .await
        .unwrap();
}
