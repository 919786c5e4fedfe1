//! Tests the false-failover drill against a mock region.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use super::*;

/// A mock region. Its leader is in `us-east-1a` until that zone is paused, or its state was polled `changes_after` times.
#[derive(Default)]
struct MockRegion {
    paused: AtomicBool,
    is_blind: bool,
    polls: AtomicU64,
    changes_after: Option<u64>,
}

impl FalseFailoverRegion for MockRegion {
    fn state(&self) -> BoxedFuture<'_, anyhow::Result<BTreeMap<String, String>>> {
        let polls = self.polls.fetch_add(1, Ordering::Relaxed);
        let moved = self.changes_after.is_some_and(|after| polls >= after)
            || self.paused.load(Ordering::Relaxed) && !self.is_blind;
        let zone = if moved { "us-east-1b" } else { "us-east-1a" };
        let state = BTreeMap::from([(String::from("instance"), zone.to_owned())]);
        Box::pin(std::future::ready(Ok(state)))
    }

    fn led(&self) -> BoxedFuture<'_, anyhow::Result<(String, ZoneName)>> {
        let led = (String::from("instance"), "us-east-1a".parse().unwrap());
        Box::pin(std::future::ready(Ok(led)))
    }
}

impl DrillFaultInjector for MockRegion {
    fn inject<'a>(
        &'a self,
        fault: DrillFaultKind,
        _: &'a ZoneName,
        _: &'a str,
    ) -> BoxedFuture<'a, anyhow::Result<()>> {
        assert_eq!(fault, DrillFaultKind::PauseZone);
        self.paused.store(true, Ordering::Relaxed);
        Box::pin(std::future::ready(Ok(())))
    }

    fn heal<'a>(
        &'a self,
        _: DrillFaultKind,
        _: &'a ZoneName,
        _: &'a str,
    ) -> BoxedFuture<'a, anyhow::Result<()>> {
        self.paused.store(false, Ordering::Relaxed);
        Box::pin(std::future::ready(Ok(())))
    }
}

struct MockFalseFailoverResource {
    refuses: bool,
}

impl DrillWorkloadResource for MockFalseFailoverResource {
    fn name(&self) -> &str {
        "instance"
    }

    fn ask(&self) -> BoxedFuture<'_, anyhow::Result<()>> {
        let answer = if self.refuses {
            Err(anyhow::anyhow!("no"))
        } else {
            Ok(())
        };
        Box::pin(std::future::ready(answer))
    }
}

async fn run(region: MockRegion, refuses: bool) -> FalseFailoverVerdict {
    let resource: Arc<dyn DrillWorkloadResource> = Arc::new(MockFalseFailoverResource { refuses });
    let lasts = Duration::from_secs(5);
    let verdict = run_calm(&region, vec![resource], &region, lasts, &|_, _| ()).await;
    assert!(!region.paused.load(Ordering::Relaxed), "it is let go on");
    verdict.unwrap()
}

#[tokio::test(start_paused = true)]
async fn a_region_that_stays_as_it_is_and_notices_a_pause_is_calm() {
    let verdict = run(MockRegion::default(), false).await;
    assert_eq!(verdict.exit_status(), EXIT_KEPT, "{verdict}");
    assert!(verdict.requests["instance"].done > 40);
    assert!(verdict.to_string().contains("KEPT"));
}

#[tokio::test(start_paused = true)]
async fn a_failover_a_failed_request_and_a_pause_that_nobody_notices_are_reported() {
    let moved = MockRegion {
        changes_after: Some(5),
        ..MockRegion::default()
    };
    let verdict = run(moved, false).await;
    assert_eq!(
        verdict.changes[0].1,
        "instance: us-east-1a became us-east-1b"
    );
    assert_eq!(verdict.exit_status(), EXIT_BROKEN);

    let verdict = run(MockRegion::default(), true).await;
    assert_eq!(
        (verdict.exit_status(), verdict.failures.len()),
        (EXIT_BROKEN, FAILURES_REPORTED_MAX)
    );

    let blind = MockRegion {
        is_blind: true,
        ..MockRegion::default()
    };
    let verdict = run(blind, false).await;
    assert_eq!(
        (verdict.noticed_ms, verdict.exit_status()),
        (None, EXIT_BROKEN)
    );
}
