//! Real MariaDB servers under real supervisor processes: a primary, and a replica on a copy of its files.

use std::collections::BTreeMap;
use std::fs;
use std::process::Command;
use std::time::{Duration, Instant};

use quorate_engines::EngineExitKind;
use quorate_mysql::{
    FollowerSourceSettings, MysqlRole, follow, follow_state, run_migrations, set_master_password,
};

use crate::bed::{READY, ServerFixture};
use crate::support::{hash, member, said, writer};

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn the_master_user_has_what_it_may_have_and_parameters_change() {
    let bed = ServerFixture::new();
    let (member, running) = writer(&bed).await;
    let sql = |sql: &str| member.sql(&bed, "secret99", sql);
    assert_eq!(said(&sql("select user()")), "app@127.0.0.1");
    for refused in [
        "shutdown",
        "select * from shop.t into outfile '/tmp/x'",
        "set global read_only = 1",
    ] {
        assert!(!sql(refused).status.success(), "{refused}");
    }
    assert_eq!(
        said(&sql("select @@innodb_page_size, @@character_set_server")),
        "16384\tutf8mb4"
    );
    said(&sql("revoke set user on *.* from app@'%'"));
    run_migrations(&running, "app").await.unwrap();
    let foreign = "create definer = other@localhost view shop.v as select 1 as n";
    assert!(!sql(foreign).status.success());
    // Simulate a server that an earlier release created, and one whose master user was dropped.
    said(&sql("alter table mysql.rds_configuration comment = ''"));
    run_migrations(&running, "nobody").await.unwrap();
    run_migrations(&running, "app").await.unwrap();
    said(&sql(foreign));
    set_master_password(&running, "app", &hash("other-secret"))
        .await
        .unwrap();
    assert!(!sql("select 1").status.success());
    let sql = |sql: &str| said(&member.sql(&bed, "other-secret", sql));
    assert_eq!(sql("select @@long_query_time"), "2.000000");
    let wanted: BTreeMap<String, String> = [
        ("max_connections", "77"),
        ("time_zone", "UTC"),
        ("transaction_isolation", "READ-COMMITTED"),
        ("slow_query_log", "1"),
        ("innodb_buffer_pool_size", "33554432"),
    ]
    .map(|(name, value)| (name.to_owned(), value.to_owned()))
    .into();
    running.set_parameters(wanted.clone()).await.unwrap();
    let seen = "select @@long_query_time, @@max_connections, @@global.time_zone, @@global.tx_isolation, @@slow_query_log";
    assert_eq!(sql(seen), "10.000000\t77\t+00:00\tREAD-COMMITTED\t1");
    assert!(!running.settings_taken().await.pending_restart);
    let mut fixed = wanted.clone();
    fixed.insert("innodb_buffer_pool_size".into(), "67108864".into());
    running.set_parameters(fixed).await.unwrap();
    assert!(running.settings_taken().await.pending_restart);
    assert_eq!(
        running.process().stop(READY).await.unwrap(),
        EngineExitKind::Stopped
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn the_role_that_frees_storage_does_not_outlive_a_restart() {
    let bed = ServerFixture::new();
    let (mut member, running) = writer(&bed).await;
    member.config.aurora = None;
    let has_role = || {
        member
            .sql(&bed, "secret99", "set role rds_free_storage")
            .status
            .success()
    };
    assert!(running.stop_writes("app").await.unwrap());
    assert!(has_role());

    running.process().stop(READY).await.unwrap();
    let _running = member.start().await;
    assert!(!has_role());
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn drivers_of_auroras_learn_who_writes() {
    let bed = ServerFixture::new();
    let (member, running) = writer(&bed).await;
    let sql = |sql: &str| said(&member.sql(&bed, "secret99", sql));
    // Query the cluster's topology as AWS's drivers do.
    let members =
        "set time_zone = '+05:00'; select server_id, session_id = 'MASTER_SESSION_ID', cpu,
        replica_lag_in_milliseconds from information_schema.replica_host_status
        where time_to_sec(timediff(now(), last_update_timestamp)) <= 300 order by server_id";
    assert_eq!(sql(members), "other\t0\t0\t900000\nwriter\t1\t0\t0");
    running.set_members("third x,writer abc 17").await.unwrap();
    assert_eq!(sql(members), "third\t1\t0\t0\nwriter\t0\t0\t17");
    let own = "select @@aurora_server_id, @@aurora_version, aurora_version(), @@innodb_read_only";
    assert_eq!(sql(own), "writer\t10.11\t10.11\t0");
    let kept = member.sql(&bed, "secret99", "select count(*) from mysql.func");
    assert!(
        !kept.status.success() || said(&kept) == "0",
        "dumps have it"
    );
    let refused = member.sql(&bed, "secret99", "set global aurora_members = 'x y'");
    assert!(!refused.status.success());
    running.set_members("").await.unwrap();
    assert_eq!(sql(members), "");
    running.process().kill().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn a_table_of_mysql_8_keeps_its_collation() {
    let bed = ServerFixture::new();
    let (member, running) = writer(&bed).await;
    let sql = |sql: &str| said(&member.sql(&bed, "secret99", sql));
    sql(
        "create table shop.words (word varchar(20)) default charset=utf8mb4 collate=utf8mb4_0900_ai_ci",
    );
    sql("insert into shop.words values ('\u{e9}t\u{e9}'), ('zebra'), ('Ete'), ('ete ')");
    let same = "select count(*) from shop.words where word = 'ETE'";
    assert_eq!(
        sql(same),
        "2",
        "a space at the end counts, case and accents do not"
    );
    running.process().kill().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn a_copy_of_a_killed_writers_files_follows_it_where_they_end() {
    let bed = ServerFixture::new();
    let (first, running) = writer(&bed).await;
    running.process().kill().await;
    let reader = member(&bed, "reader", MysqlRole::Reader);
    let copied = Command::new("cp")
        .arg("-a")
        .arg(first.paths.data())
        .arg(reader.paths.data())
        .status();
    assert!(copied.unwrap().success());
    // Plant half-written replication metadata, as a snapshot of the volume of a writer that replicates may contain.
    for (name, half) in [
        ("master.info", "33\n"),
        ("relay-log.info", ""),
        ("relay.index", "./relay.000007\n"),
    ] {
        fs::write(reader.paths.data().join(name), half).unwrap();
    }
    let writing = first.start().await;
    said(&first.sql(&bed, "secret99", "insert into shop.t values (2)"));
    let reading = reader.start().await;
    assert_eq!(follow_state(&reading).await.unwrap(), None);
    for _ in 0..2 {
        let address = first.config.listen;
        follow(&reading, &FollowerSourceSettings::new(address))
            .await
            .unwrap();
        let since = Instant::now();
        let rows = || {
            said(&reader.sql(
                &bed,
                "secret99",
                "select group_concat(n order by n) from shop.t",
            ))
        };
        // Wait for streaming too: on its second start, the reader has the rows before it has connected.
        let streams = async || follow_state(&reading).await.unwrap().unwrap().streaming;
        while rows() != "1,2" || !streams().await {
            assert!(
                since.elapsed() < READY,
                "{:?}",
                follow_state(&reading).await
            );
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
        let state = follow_state(&reading).await.unwrap().unwrap();
        assert!(
            state.streaming && state.caught_up && state.trouble.is_none(),
            "{state:?}"
        );
    }
    let reads = reader.sql(&bed, "secret99", "select @@innodb_read_only");
    assert_eq!(said(&reads), "1", "drivers tell readers by it");
    let refused = reader.sql(&bed, "secret99", "insert into shop.t values (3)");
    assert!(String::from_utf8_lossy(&refused.stderr).contains("read-only"));
    writing.process().kill().await;
    reading.process().kill().await;
}
