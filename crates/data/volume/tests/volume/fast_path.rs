//! Commits on the fast path, and the fallback to the sender tasks.

use std::time::{Duration, Instant};

use quorate_volume::{ConsistencyPointFlag, PageDevice, PageIoError, WritableVolume};

use crate::support::{TestRegion, blocking, bytes, put, starts_with};

/// The number of file writes that the threads of fast-path connections have made in this process.
fn writes_on_lanes() -> u64 {
    let of_thread = |thread: std::io::Result<std::fs::DirEntry>| {
        let folder = thread.ok()?.path();
        let read = |name| std::fs::read_to_string(folder.join(name)).ok();
        read("comm").filter(|name| name == "lane\n")?;
        read("io")?
            .lines()
            .find_map(|line| line.strip_prefix("syscw: ")?.parse::<u64>().ok())
    };
    std::fs::read_dir("/proc/self/task")
        .unwrap()
        .filter_map(of_thread)
        .sum()
}

async fn open_with_lanes(region: &TestRegion) -> WritableVolume {
    let volume = region.open(1).await.unwrap();
    blocking(move || {
        let begun = Instant::now();
        while writes_on_lanes() < 200 {
            assert!(
                begun.elapsed() < Duration::from_secs(60),
                "commits do not take lanes"
            );
            put(&volume, 0, &begun.elapsed().as_nanos().to_le_bytes());
        }
        volume
    })
    .await
}

#[tokio::test(flavor = "multi_thread")]
async fn commits_of_several_threads_outlive_any_zone() {
    for zone in ['a', 'b', 'c'] {
        let mut region = TestRegion::start().await;
        let first = open_with_lanes(&region).await;
        region.kill(zone);
        blocking(move || {
            std::thread::scope(|scope| {
                for thread in 0..4 {
                    let first = &first;
                    scope.spawn(move || {
                        (0..25).for_each(|page| put(first, 25 * thread + page, b"kept"))
                    });
                }
            });
        })
        .await;
        let second = region.open(2).await.unwrap();
        blocking(move || assert!((0..100).all(|page| starts_with(&second, page, b"kept")))).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_old_writer_is_fenced_on_its_lanes() {
    let region = TestRegion::start().await;
    let first = open_with_lanes(&region).await;
    let second = region.open(2).await.unwrap();
    blocking(move || {
        let written = first.write(vec![bytes(1, 0, b"late")], ConsistencyPointFlag::Consistent);
        assert_eq!(
            written.and_then(|lsn| first.sync(lsn)),
            Err(PageIoError::Fenced)
        );
        assert!(starts_with(&second, 1, &[0; 4]));
    })
    .await;
}
