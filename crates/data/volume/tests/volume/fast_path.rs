//! Commits and page reads on lanes, and the fallback to ordinary calls.

use std::time::{Duration, Instant};

use quorate_volume::{
    ConsistencyPointFlag, PageDevice, PageIoError, VolumeReadView, WritableVolume,
};

use crate::support::{TestRegion, blocking, bytes, put, starts_with};

/// The sum of a counter of `/proc/PID/io` over the threads that serve lanes in this process.
fn on_lanes(counter: &str) -> u64 {
    let of_thread = |thread: std::io::Result<std::fs::DirEntry>| {
        let folder = thread.ok()?.path();
        let read = |name| std::fs::read_to_string(folder.join(name)).ok();
        read("comm").filter(|name| name == "lane\n")?;
        read("io")?
            .lines()
            .find_map(|line| line.strip_prefix(counter)?.parse::<u64>().ok())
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
        while on_lanes("syscw: ") < 200 {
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

#[tokio::test(flavor = "multi_thread")]
async fn reads_take_lanes_and_outlive_the_nearest_zone() {
    let mut region = TestRegion::start().await;
    let volume = region.open(1).await.unwrap();
    let pages = || (0..50_u64).map(|page| (page, [page.to_le_bytes(), [7; 8]].concat()));
    let volume = blocking(move || {
        pages().for_each(|(page, content)| put(&volume, page, &content));
        volume
    })
    .await;
    region.wait_for_all(volume.status().vdl).await;
    region.coalesce().await;
    let view = region.view(7).await.unwrap();
    let has_all = move |view: &VolumeReadView| {
        pages().all(|(page, content)| starts_with(view, page, &content))
    };
    let view = blocking(move || {
        let (begun, before) = (Instant::now(), on_lanes("syscr: "));
        while on_lanes("syscr: ") < before + 200 {
            assert!(
                begun.elapsed() < Duration::from_secs(60),
                "reads do not take lanes"
            );
            assert!(has_all(&view));
        }
        view
    })
    .await;
    region.kill('b');
    blocking(move || assert!(has_all(&view))).await;
}
