//! Table-driven tests of the decisions about an instance's storage.

use super::*;
use crate::test_region::available_instance;

const GIB: u64 = 1 << 30;
const MIB: u64 = 1 << 20;
const HOUR_MS: u64 = 3_600_000;
const NOW: UnixMillis = UnixMillis(1_800_000_000_000);

fn ago(ms: u64) -> UnixMillis {
    UnixMillis(NOW.0 - ms)
}

fn allocation(gib: u32) -> StorageAllocation {
    StorageAllocation {
        gib,
        gib_bytes: GIB,
    }
}

/// A test DB instance with 20 GiB allocated and this storage state. Storage autoscaling may grow it to `most` GiB.
fn instance(most: Option<u32>, storage: StorageLimitState) -> Instance {
    let mut instance = available_instance();
    instance.settings.max_allocated_storage_gib = most;
    instance.storage = storage;
    instance
}

fn low_for(ms: u64) -> StorageLimitState {
    StorageLimitState {
        low_since: Some(ago(ms)),
        ..StorageLimitState::of_new()
    }
}

fn decide(instance: &Instance, bytes: u64, grown_bytes: u64) -> Option<StorageStep> {
    let data = StorageUsageReport {
        bytes: Some(bytes),
        log_bytes: None,
        free_bytes: None,
        grown_bytes,
        ..StorageUsageReport::default()
    };
    decide_storage(
        instance,
        data,
        GIB,
        StorageAutoscalingTiming::default(),
        NOW,
    )
}

#[test]
fn storage_is_used_up_where_aws_stops() {
    for (gib, free_mib) in [(20, 204), (5, 200), (50, 512), (100, 1_024), (1_000, 1_024)] {
        let allocation = allocation(gib);
        let data = |free: u64| u64::from(gib) * GIB - free * MIB;
        assert!(allocation.is_used_up(data(free_mib), false), "{gib}");
        assert!(!allocation.is_used_up(data(free_mib + 1), false), "{gib}");
        assert!(allocation.is_used_up(data(free_mib * 2), true), "{gib}");
        assert!(
            !allocation.is_used_up(data(free_mib * 2 + 2), true),
            "{gib}"
        );
        assert!(allocation.is_used_up(data(0) + GIB, false), "{gib}");
    }
}

#[test]
fn a_limit_begins_above_what_an_instance_holds() {
    let old = instance(Some(30), StorageLimitState::default());
    assert_eq!(decide(&old, 5 * GIB, 0), Some(StorageStep::Limit(20)));
    assert_eq!(decide(&old, 20 * GIB, 0), Some(StorageStep::Limit(23)));
    assert_eq!(decide(&old, 35 * GIB, 0), Some(StorageStep::Limit(40)));
    for bytes in [20 * GIB, 35 * GIB, 900 * GIB] {
        let Some(StorageStep::Limit(size)) = decide(&old, bytes, 0) else {
            panic!("it has no limit yet");
        };
        assert!(!allocation(size).is_low(bytes, false), "{size}");
    }
    let stopped = Instance {
        status: InstanceStatus::Stopped,
        ..old
    };
    assert_eq!(
        decide(&stopped, 35 * GIB, 0),
        None,
        "its engine does not run"
    );
}

#[test]
fn little_free_is_reported_once_and_comes_to_an_end() {
    let fresh = instance(None, StorageLimitState::of_new());
    assert_eq!(decide(&fresh, 17 * GIB, 0), None);
    assert_eq!(decide(&fresh, 18 * GIB, 0), Some(StorageStep::Low));
    let low = instance(None, low_for(HOUR_MS));
    assert_eq!(decide(&low, 18 * GIB, 0), None, "it may not grow");
    assert_eq!(decide(&low, 18 * GIB - 300 * MIB, 0), None);
    assert_eq!(decide(&low, 17 * GIB, 0), Some(StorageStep::Ample));
}

#[test]
fn storage_grows_after_five_minutes_by_the_greatest_of_three() {
    let soon = instance(Some(1_000), low_for(299_000));
    assert_eq!(decide(&soon, 19 * GIB, 0), None);
    let mut due = instance(Some(1_000), low_for(300_000));
    assert_eq!(decide(&due, 19 * GIB, 0), Some(StorageStep::Grow(30)));
    // 19 GiB used of 20 allocated, plus seven hours of growth at 3 GiB an hour.
    assert_eq!(decide(&due, 19 * GIB, 3 * GIB), Some(StorageStep::Grow(40)));
    assert_eq!(
        decide(&due, 19 * GIB, 900 * GIB),
        Some(StorageStep::Grow(1_000)),
        "no further than it may"
    );
    due.settings.allocated_storage_gib = 500;
    assert_eq!(decide(&due, 490 * GIB, 0), Some(StorageStep::Grow(550)));
}

#[test]
fn storage_rests_for_six_hours_after_a_change() {
    for (hours, grows) in [(5, false), (6, true)] {
        let state = StorageLimitState {
            grown_at: Some(ago(hours * HOUR_MS)),
            ..low_for(HOUR_MS)
        };
        let mut changed = instance(Some(100), state);
        let step = decide(&changed, 19 * GIB, 0);
        assert_eq!(step == Some(StorageStep::Grow(30)), grows, "{step:?}");
        let Some(StorageStep::Refuse(why)) = step else {
            continue;
        };
        changed.storage.growth_refused = Some(why);
        assert_eq!(decide(&changed, 19 * GIB, 0), None, "it was told");
    }
}

#[test]
fn no_growth_reaches_the_threshold_but_the_last_one() {
    for (most, to) in [
        (25, None),
        (30, None),
        (31, Some(31)),
        (40, Some(40)),
        (41, Some(30)),
    ] {
        let due = instance(Some(most), low_for(HOUR_MS));
        let grown = match decide(&due, 19 * GIB, 0) {
            Some(StorageStep::Grow(size)) => Some(size),
            Some(StorageStep::Refuse(_)) => None,
            other => panic!("{most}: {other:?}"),
        };
        assert_eq!(grown, to, "{most}");
    }
}

#[test]
fn the_last_hour_reports_how_much_came() {
    let mut hour = DataSizeHistory::default();
    let began = Instant::now();
    let minutes = |minutes: u64| began + Duration::from_secs(minutes * 60);
    assert_eq!(hour.take(minutes(0), 100), 0);
    assert_eq!(hour.take(minutes(30), 400), 300);
    assert_eq!(
        hour.take(minutes(61), 500),
        100,
        "the first figure is too old"
    );
    assert_eq!(hour.take(minutes(62), 50), 0, "it has shrunk");
}

#[test]
fn logs_that_an_earlier_version_kept_do_not_stop_the_writes() {
    let state = StorageLimitState {
        counts_logs: false,
        ..StorageLimitState::of_new()
    };
    let old = instance(None, state);
    for (table_gib, log_gib, size) in [(10, 1, 20), (10, 15, 29), (20, 1, 20)] {
        let data = StorageUsageReport {
            bytes: Some(table_gib * GIB),
            log_bytes: Some(log_gib * GIB),
            ..StorageUsageReport::default()
        };
        let step = decide_storage(&old, data, GIB, StorageAutoscalingTiming::default(), NOW);
        assert_eq!(step, Some(StorageStep::CountLogs(size)));
    }
}
