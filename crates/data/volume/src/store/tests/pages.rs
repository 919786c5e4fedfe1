//! Coalescing, versions of pages, and reads at an LSN.

use super::super::{RecordsAfterLsn, SegmentLsnBounds, SegmentStoreError};
use super::fixture::*;
use crate::protocol::{Lsn, PageChange, PageId};

fn too_old(fixture: &StoreFixture, page: u64, at: u64) -> bool {
    let read = fixture
        .store()
        .read_page(&segment(0), PageId(page), Lsn(at));
    matches!(read, Err(SegmentStoreError::TooOld { .. }))
}

#[test]
fn pages_are_read_at_each_lsn_that_is_kept() {
    let mut fixture = StoreFixture::new();
    fixture.append(vec![
        create(0),
        record(0, 1, 0, image("1")),
        record(0, 2, 0, bytes_at(1, "2")),
        record(0, 3, 5, image("3")),
        record(0, 4, 0, bytes_at(2, "4")),
        record(0, 5, 0, PageChange::Discard),
        record(0, 6, 0, bytes_at(0, "6")),
    ]);
    assert_eq!(fixture.coalesce(0, 5, 2), 5);
    for _ in 0..2 {
        assert!(too_old(&fixture, 0, 1));
        for (at, wanted) in [(2, "12"), (3, "12"), (4, "124"), (5, ""), (6, "6")] {
            assert_eq!(fixture.read(0, 0, at), page(wanted), "at {at}");
        }
        assert_eq!(fixture.read(0, 5, 2), page(""));
        assert_eq!(fixture.read(0, 5, 3), page("3"));
        let found = fixture.reopen();
        assert_eq!(found[0].coalesced_to, Lsn(5));
        assert_eq!(found[0].oldest, Lsn(2));
        assert_eq!(found[0].headers.len(), 1);
    }
    // No records are left to coalesce, but the oldest readable LSN advances, so old page versions are dropped.
    assert_eq!(fixture.coalesce(0, 5, 5), 5);
    assert!(too_old(&fixture, 0, 4));
    assert_eq!(fixture.read(0, 0, 5), page(""));
    let usage = fixture.store().usage(&segment(0)).unwrap();
    assert_eq!(usage.page_bytes, 1, "page 5 alone");
}

#[test]
fn discarded_pages_give_their_space_back() {
    let fixture = StoreFixture::new();
    fixture.append(vec![
        create(0),
        record(0, 1, 0, image("a long page")),
        record(0, 2, 1, image("another one")),
    ]);
    fixture.coalesce(0, 2, 2);
    let usage = fixture.store().usage(&segment(0)).unwrap();
    assert_eq!(usage.page_bytes, 22);
    fixture.append(vec![
        record(0, 3, 0, PageChange::Discard),
        record(0, 4, 1, PageChange::Discard),
    ]);
    fixture.coalesce(0, 4, 3);
    assert_eq!(fixture.read(0, 0, 3), page(""));
    assert_eq!(fixture.read(0, 1, 3), page("another one"));
    fixture.coalesce(0, 4, 4);
    let usage = fixture.store().usage(&segment(0)).unwrap();
    assert_eq!(usage.page_bytes, 0);
    let all = fixture.store().pages(&segment(0), PageId(0), 9).unwrap();
    assert_eq!(all, (vec![], None));
    let stored = fixture.store().inner.pages.versions(1, PageId(0)).count();
    assert_eq!(stored, 0, "no row is left");
}

#[test]
fn far_pages_take_no_space_between_them() {
    let mut fixture = StoreFixture::new();
    let far = (1 << 44) - 1;
    fixture.append(vec![
        create(0),
        record(0, 1, far, image("far")),
        record(0, 2, 0, image("near")),
        record(0, 3, u64::MAX, image("last")),
    ]);
    fixture.coalesce(0, 3, 3);
    fixture.reopen();
    assert_eq!(fixture.read(0, far, 3), page("far"));
    assert_eq!(fixture.read(0, far - 1, 3), page(""));
    let (all, next) = fixture
        .store()
        .pages(&segment(0), PageId(0), usize::MAX)
        .unwrap();
    let pages: Vec<u64> = all.iter().map(|(page, _, _)| page.0).collect();
    assert_eq!((pages, next), (vec![0, far, u64::MAX], None));
}

#[test]
fn coalesced_records_are_given_while_the_log_has_them() {
    let mut fixture = StoreFixture::new();
    fixture.append(vec![create(0)]);
    for lsn in 1..=5 {
        fixture.append(vec![record(0, lsn, 0, bytes_at(0, "x"))]);
    }
    assert_eq!(fixture.coalesce(0, 4, 4), 4);
    let extent = SegmentLsnBounds {
        oldest: Lsn(4),
        records_above: Lsn(0),
        coalesced_to: Lsn(4),
        last: Lsn(5),
    };
    for _ in 0..2 {
        assert_eq!(fixture.store().extent(&segment(0)).unwrap(), extent);
        let RecordsAfterLsn::Records(all) = fixture.records(0, 0) else {
            panic!("the log has them");
        };
        assert_eq!(all.len(), 5);
        fixture.reopen();
    }
}

#[test]
fn what_is_coalesced_is_passed_over() {
    let mut fixture = StoreFixture::new();
    fixture.append(vec![create(0), record(0, 1, 0, image("1"))]);
    fixture.coalesce(0, 1, 1);
    fixture.append(vec![record(0, 1, 0, image("again"))]);
    fixture.reopen();
    assert_eq!(fixture.read(0, 0, 1), page("1"));
}

#[test]
fn many_records_go_into_pages_in_several_batches() {
    let mut fixture = StoreFixture::small();
    fixture.append(vec![create(0)]);
    let entries = (1..=3_000).map(|lsn| record(0, lsn, lsn % 1_500, bytes_at(0, "ab")));
    fixture.append(entries.collect());
    assert_eq!(fixture.coalesce(0, 2_999, 2_999), 2_999);
    let found = fixture.reopen();
    assert_eq!(found[0].coalesced_to, Lsn(2_999));
    assert_eq!(found[0].headers.len(), 1);
    assert_eq!(fixture.read(0, 2, 3_000), page("ab"));
}

#[test]
fn a_discarded_page_stays_empty_when_coalescing_ends_half_way() {
    let fixture = StoreFixture::new();
    fixture.append(vec![
        create(0),
        record(0, 1, 0, image("first")),
        record(0, 2, 0, image("second")),
        record(0, 3, 9, image("damaged")),
    ]);
    fixture.coalesce(0, 3, 1);
    let store = fixture.store();
    store.inner.pages.damage(1, PageId(9), Lsn(3));
    let mut entries = vec![record(0, 4, 0, PageChange::Discard)];
    entries.extend((5..3_000).map(|lsn| record(0, lsn, 10 + lsn, PageChange::Mark)));
    entries.push(record(0, 3_000, 9, bytes_at(0, "x")));
    fixture.append(entries);
    let ended = store.coalesce(&segment(0), Lsn(3_000), &keep_from(3_000));
    assert!(matches!(ended, Err(SegmentStoreError::BadPage { .. })));
    assert!(store.extent(&segment(0)).unwrap().coalesced_to > Lsn(4));
    assert_eq!(fixture.read(0, 0, 3_000), page(""));
}

fn listed(fixture: &StoreFixture, from: u64, at: u64, pages_max: usize) -> (Vec<u64>, Option<u64>) {
    let store = fixture.store();
    let listed = store.list_pages(&segment(0), PageId(from), Lsn(at), pages_max);
    let listed = listed.unwrap();
    let pages = listed.pages().map(|page| page.0).collect();
    (pages, listed.next.map(|page| page.0))
}

#[test]
fn the_changed_pages_are_the_same_however_much_is_coalesced() {
    let mut fixture = StoreFixture::new();
    let pages = [7, 3, 7, 900, 5, 3, 7];
    let records = (1..).zip(pages);
    fixture.append(vec![create(0)]);
    fixture.append(
        records
            .map(|(lsn, page)| record(0, lsn, page, image("any")))
            .collect(),
    );
    for coalesced in 1..=7 {
        fixture.coalesce(0, coalesced, 1);
        fixture.reopen();
        for at in 5..=7 {
            let store = fixture.store();
            let listed = store.list_pages(&segment(0), PageId(0), Lsn(at), 9);
            let listed = listed.unwrap();
            for since in 0..=at {
                let mut wanted = pages[since as usize..at as usize].to_vec();
                wanted.sort_unstable();
                wanted.dedup();
                let found: Vec<u64> = listed
                    .changed_after(Lsn(since))
                    .map(|page| page.0)
                    .collect();
                assert_eq!(
                    found, wanted,
                    "from {since} to {at}, coalesced to {coalesced}"
                );
            }
        }
    }
}

#[test]
fn pages_are_listed_whether_they_are_coalesced_or_not() {
    let mut fixture = StoreFixture::new();
    fixture.append(vec![
        create(0),
        record(0, 1, 7, image("1")),
        record(0, 2, 3, image("2")),
        record(0, 3, 7, bytes_at(1, "3")),
        record(0, 4, 900, image("4")),
        record(0, 5, 3, PageChange::Discard),
        record(0, 6, 5, image("6")),
    ]);
    assert_eq!(listed(&fixture, 0, 4, 9), (vec![3, 7, 900], None));
    assert_eq!(listed(&fixture, 0, 1, 9), (vec![7], None));
    fixture.coalesce(0, 3, 2);
    for _ in 0..2 {
        assert_eq!(listed(&fixture, 0, 4, 9), (vec![3, 7, 900], None));
        assert_eq!(listed(&fixture, 4, 4, 9), (vec![7, 900], None));
        assert_eq!(listed(&fixture, 0, 4, 1), (vec![3], Some(7)));
        assert_eq!(listed(&fixture, 0, 6, 2), (vec![3, 5], Some(7)));
        assert_eq!(listed(&fixture, 7, 6, 2), (vec![7, 900], None));
        fixture.reopen();
    }
    fixture.coalesce(0, 6, 2);
    let (pages, _) = listed(&fixture, 0, 4, 9);
    assert!(
        [3, 7, 900].iter().all(|page| pages.contains(page)),
        "page 3 was not yet discarded"
    );
    fixture.coalesce(0, 6, 6);
    assert_eq!(listed(&fixture, 0, 6, 9), (vec![5, 7, 900], None));
    let store = fixture.store();
    let old = store.list_pages(&segment(0), PageId(0), Lsn(4), 9);
    assert!(matches!(old, Err(SegmentStoreError::TooOld { .. })));
}

#[test]
fn a_page_is_whole_while_its_version_is_being_replaced() {
    const PAGES: u64 = 2_000;
    const ROUNDS: u64 = 10;
    const LAST: u64 = PAGES * ROUNDS;
    let fixture = StoreFixture::new();
    fixture.append(vec![create(0)]);
    let change = |index| {
        if index < PAGES {
            image("whole")
        } else {
            bytes_at(0, "W")
        }
    };
    fixture.append(
        (0..LAST)
            .map(|index| record(0, index + 1, index % PAGES, change(index)))
            .collect(),
    );
    std::thread::scope(|threads| {
        let coalescing = threads.spawn(|| {
            for round in 1..=ROUNDS {
                fixture.coalesce(0, round * PAGES, round * PAGES);
            }
        });
        while !coalescing.is_finished() {
            assert_eq!(fixture.read(0, PAGES - 1, LAST), page("Whole"));
        }
    });
}
