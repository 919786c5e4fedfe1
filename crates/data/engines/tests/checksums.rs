//! Checksums of real servers. Each server is compared with itself, before and after a change.

#![allow(clippy::unwrap_used)]

mod support;

use std::time::{Duration, Instant};

use quorate_engines::{Checksums, Comparison, Rotation};
use support::mariadb::{said, writer};
use support::{Bed, stdout};

fn in_an_hour() -> Instant {
    Instant::now() + Duration::from_secs(3_600)
}

/// The runs of one rotation in which each has time for one part.
async fn rotation(take: impl AsyncFn(Option<Rotation>) -> Checksums) -> Vec<Checksums> {
    let mut runs = vec![take(None).await];
    while let Some(next) = runs.last().unwrap().next.clone() {
        assert!(runs.len() < 50, "the rotation does not end");
        runs.push(take(Some(next)).await);
    }
    runs
}

/// The tables that differ, once for each comparison that finds them.
fn different(comparisons: &[Comparison]) -> Vec<&str> {
    let names = comparisons.iter().flat_map(|one| &one.different);
    names.map(String::as_str).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn postgres_shows_a_changed_row_in_a_whole_run_and_in_one_turn_of_a_rotation() {
    let bed = Bed::new();
    let (member, running) = bed.primary("m1").await;
    let sql = |sql: &str| stdout(&member.psql(&bed.ca(), sql));
    sql(
        r#"CREATE TABLE large WITH (fillfactor = 10) AS SELECT n, md5(n::text) AS r FROM generate_series(1, 30000) n;
        CREATE TABLE "o'dd"" r" (r json, at timestamptz); INSERT INTO "o'dd"" r" VALUES ('{}', now())"#,
    );
    let whole = running.checksums(None, in_an_hour()).await.unwrap();
    let runs = rotation(async |from| running.checksums(from, Instant::now()).await.unwrap()).await;
    let unchanged = running.compare(&whole).await.unwrap();
    assert!(unchanged.is_whole && unchanged.equal >= 2, "{unchanged:?}");
    assert_eq!((unchanged.different.len(), unchanged.left_out), (0, 0));

    sql(r#"UPDATE large SET r = '' WHERE n IN (1, 30000); UPDATE "o'dd"" r" SET r = NULL"#);
    let (large, odd) = ("orders.public.large", r#"orders.public."o'dd"" r""#);
    assert_eq!(
        different(&[running.compare(&whole).await.unwrap()]),
        [odd, large]
    );
    let mut turns = Vec::new();
    for run in &runs {
        turns.push(running.compare(run).await.unwrap());
    }
    assert_eq!(different(&turns), [odd, large, large]);
    assert!(turns.iter().all(|turn| !turn.is_whole));
}

#[tokio::test(flavor = "multi_thread")]
async fn mariadb_shows_a_changed_row_in_a_whole_run_and_in_one_turn_of_a_rotation() {
    let bed = Bed::new();
    let (member, running) = writer(&bed).await;
    let sql = |sql: &str| said(&member.sql(&bed, "secret99", sql));
    sql("use shop; create table large (id varchar(20) primary key, n int);
        insert into large select concat('k''\\\\', 100000 + seq), seq from seq_1_to_60000;
        create table `o'dd``` (a text, b text, u uuid, p point, v int as (rand()) virtual) engine = Aria;
        insert into `o'dd``` (a, b, u, p) values ('x', null, uuid(), point(1, 2))");
    let whole = running.checksums(None, in_an_hour()).await.unwrap();
    let runs = rotation(async |from| running.checksums(from, Instant::now()).await.unwrap()).await;
    let unchanged = running.compare(&whole).await.unwrap();
    let expected = Comparison {
        equal: 3,
        is_whole: true,
        ..Comparison::default()
    };
    assert_eq!(unchanged, expected);

    sql("use shop; update large set n = 0 where n in (1, 60000); update `o'dd``` set a = null, b = 'x';
        alter table t engine = MyISAM");
    let (large, odd) = ("shop.large", "shop.o'dd`");
    assert_eq!(
        different(&[running.compare(&whole).await.unwrap()]),
        [large, odd, "shop.t"]
    );
    let mut turns = Vec::new();
    for run in &runs {
        turns.push(running.compare(run).await.unwrap());
    }
    assert_eq!(different(&turns), [large, large, odd, "shop.t"]);
}
