//! Checksums of real servers. Each server is compared with itself, before and after a change.

use std::time::Instant;

use quorate_engines::ChecksumComparison;

use crate::bed::ServerFixture;
use crate::rotation::{different, in_an_hour, rotation};
use crate::support::{said, writer};

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn mariadb_shows_a_changed_row_in_a_whole_run_and_in_one_turn_of_a_rotation() {
    let bed = ServerFixture::new();
    let (member, running) = writer(&bed).await;
    let sql = |sql: &str| said(&member.sql(&bed, "secret99", sql));
    sql("use shop; create table large (id varchar(20) primary key, n int);
        insert into large select concat('k''\\\\', 100000 + seq), seq from seq_1_to_60000;
        create table `o'dd``` (a text, b text, u uuid, p point, v int as (rand()) virtual) engine = Aria;
        insert into `o'dd``` (a, b, u, p) values ('x', null, uuid(), point(1, 2))");
    let whole = running.checksums(None, in_an_hour()).await.unwrap();
    let runs = rotation(async |from| running.checksums(from, Instant::now()).await.unwrap()).await;
    let unchanged = running.compare(&whole).await.unwrap();
    let expected = ChecksumComparison {
        equal: 3,
        is_complete: true,
        ..ChecksumComparison::default()
    };
    assert_eq!(unchanged, expected);

    sql("use shop; update large set n = 0 where n in (1, 60000); update `o'dd``` set a = null, b = 'x';
        alter table t engine = MyISAM");
    let large = "shop.large";
    let odd = "shop.o'dd`";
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
