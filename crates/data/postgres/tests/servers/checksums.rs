//! Checksums of real servers. Each server is compared with itself, before and after a change.

use std::time::Instant;

use crate::rotation::{different, in_an_hour, rotation};
use crate::support::{PostgresFixture, stdout};

#[tokio::test(flavor = "multi_thread")]
async fn postgres_shows_a_changed_row_in_a_whole_run_and_in_one_turn_of_a_rotation() {
    let bed = PostgresFixture::new();
    let (member, running) = bed.primary("m1").await;
    let sql = |sql: &str| stdout(&member.psql(&bed.ca(), sql));
    sql(
        r#"CREATE TABLE large WITH (fillfactor = 10) AS SELECT n, md5(n::text) AS r FROM generate_series(1, 30000) n;
        CREATE TABLE "o'dd"" r" (r json, at timestamptz); INSERT INTO "o'dd"" r" VALUES ('{}', now())"#,
    );
    let whole = running.checksums(None, in_an_hour()).await.unwrap();
    let runs = rotation(async |from| running.checksums(from, Instant::now()).await.unwrap()).await;
    let unchanged = running.compare(&whole).await.unwrap();
    assert!(
        unchanged.is_complete && unchanged.equal >= 2,
        "{unchanged:?}"
    );
    assert_eq!((unchanged.different.len(), unchanged.left_out), (0, 0));

    sql(r#"UPDATE large SET r = '' WHERE n IN (1, 30000); UPDATE "o'dd"" r" SET r = NULL"#);
    let large = "orders.public.large";
    let odd = r#"orders.public."o'dd"" r""#;
    assert_eq!(
        different(&[running.compare(&whole).await.unwrap()]),
        [odd, large]
    );
    let mut turns = Vec::new();
    for run in &runs {
        turns.push(running.compare(run).await.unwrap());
    }
    assert_eq!(different(&turns), [odd, large, large]);
    assert!(turns.iter().all(|turn| !turn.is_complete));
}
