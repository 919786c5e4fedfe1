//! Tests of the throttling of background work.

use super::super::SegmentStoreOptions;
use super::fixture::*;

#[test]
fn work_yields_to_writes_until_it_is_awaited_or_the_log_grows_long() {
    let fixture = StoreFixture::with(SegmentStoreOptions {
        log_bytes_kept: 4 << 10,
        ..SegmentStoreOptions::default()
    });
    fixture.append(vec![create(0)]);
    let mut pace = fixture.store().pace();
    assert!(!pace.yields());
    let mut yields_after = |lsns: std::ops::Range<u64>| {
        fixture.append(lsns.map(|lsn| record(0, lsn, 0, image("text"))).collect());
        pace.yields()
    };
    assert!(yields_after(1..2));
    let hurry = fixture.store().suspend_throttling();
    assert!(!yields_after(2..3));
    drop(hurry);
    assert!(yields_after(3..4));
    assert!(!yields_after(4..400));
}
