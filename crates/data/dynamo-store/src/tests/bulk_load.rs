//! Tests of bulk loading partitions.

use super::*;

/// Test items. Some share a key, and some are in only one index or in none.
fn items() -> impl Iterator<Item = Item> {
    (0..900).map(|n| {
        let mut one = key(&format!("p{}", n % 37), n % 19);
        let text = "t".repeat(2_000);
        one.extend(item(&format!(
            r#"{{"x":{{"N":"{n}"}},"t":{{"S":"{text}"}}}}"#
        )));
        if n % 3 > 0 {
            one.extend(item(&format!(r#"{{"a":{{"N":"{}"}}}}"#, n % 11)));
        }
        if n % 5 > 0 {
            one.extend(item(&format!(r#"{{"g":{{"S":"g{}"}}}}"#, n % 13)));
        }
        one
    })
}

fn seeds(home: &TempStore) -> SortedBulkLoadRows {
    let mut unsorted = UnsortedBulkLoadItems::new(base_spec(), home.folder.path(), 1_000).unwrap();
    items().for_each(|item| unsorted.add(&item).unwrap());
    unsorted.sort().unwrap()
}

fn parts(seeds: &mut SortedBulkLoadRows, spec: &PartitionSpec) -> Vec<BulkLoadBatch> {
    let mut parts = Vec::new();
    let read = seeds.read(
        spec,
        (spec.table == INDEX).then_some(GLOBAL),
        async |part| {
            parts.push(part);
            Ok::<_, StoreError>(())
        },
    );
    let runtime = tokio::runtime::Builder::new_current_thread().build();
    runtime.unwrap().block_on(read).unwrap();
    parts
}

fn halves(spec: &PartitionSpec) -> [PartitionSpec; 2] {
    [(0, 1 << 63), ((1 << 63) + 1, u64::MAX)].map(|(first, last)| PartitionSpec {
        range: HashRange { first, last },
        ..spec.clone()
    })
}

/// The rows of tables and indexes, and the sums of the partitions' counts.
fn contents(store: &NodePartitionStore) -> impl PartialEq + use<> {
    let all = store.partitions().into_iter();
    let all: Vec<_> = all
        .map(|id| store.partition(id).unwrap().unwrap())
        .collect();
    let mut rows = dump(&all[0]);
    rows.retain(|(key, _)| !key.starts_with(&key_layout::partitions()));
    assert!(rows.len() > 1_000);
    let sum = |of: fn(PartitionSizeStats) -> u64| all.iter().map(|p| of(p.stats())).sum::<u64>();
    (rows, sum(|stats| stats.items), sum(|stats| stats.bytes))
}

#[test]
fn seeds_make_the_rows_that_writes_would_and_outlast_a_restart() {
    let written = TempStore::open();
    let base = written.base(1);
    let index = written.index(2);
    let last = items().map(|item| (base.key(&item).unwrap(), item));
    for item in last
        .collect::<std::collections::BTreeMap<_, _>>()
        .into_values()
    {
        write(&base, &WriteOp::Restore { item });
    }
    let source = base.source();
    let entries = base.outbox(0, usize::MAX).unwrap();
    apply(
        &index,
        &PartitionRaftLogEntry::IndexBatch { source, entries }.encode(),
    );

    let home = TempStore::open();
    let mut seeds = seeds(&home);
    for (spec, id) in [base_spec(), index_spec()].iter().flat_map(halves).zip(1..) {
        let parts = parts(&mut seeds, &spec).into_iter();
        home.store.bulk_load(PartitionId(id), spec, parts).unwrap();
    }
    seeds.end().unwrap();
    assert!(contents(&home.store) == contents(&written.store));
    drop(home.store);
    let opened = NodePartitionStore::open(home.folder.path()).unwrap();
    assert!(contents(&opened) == contents(&written.store));
}

#[test]
fn rows_that_were_read_under_writes_and_the_outbox_make_the_whole_index() {
    let home = TempStore::open();
    let seeded = TempStore::open();
    let base = home.base(1);
    let fed = home.index(2);
    let feed = |index: &Partition, from| {
        let source = base.source();
        let entries = base.outbox(from, usize::MAX).unwrap();
        apply(
            index,
            &PartitionRaftLogEntry::IndexBatch { source, entries }.encode(),
        );
    };
    items().for_each(|item| _ = write(&base, &WriteOp::Restore { item }));
    let first_kept = base.outbox_last() + 1;
    let mut rows = UnsortedGsiRows::new(GLOBAL, seeded.folder.path()).unwrap();
    let mut next = Some(vec![0; 8]);
    let mut pages = 0;
    while let Some(row) = next {
        let mut page = base.index_rows(GLOBAL, &row).unwrap().unwrap();
        (next, pages) = (page.next.take(), pages + 1);
        rows.add(page).unwrap();
        for n in 0..60 {
            let pk = format!("p{}", n % 37);
            let sk = n % 19;
            let group = format!(r#"{{":g":{{"S":"moved{pages}"}},":a":{{"N":"{n}"}}}}"#);
            let op = match (n + pages) % 3 {
                0 => delete(&pk, sk),
                1 => update(&pk, sk, "REMOVE g", ""),
                _ => update(&pk, sk, "SET g = :g, a = :a", &group),
            };
            write(&base, &op);
        }
    }
    assert!(pages > 1);
    let parts = parts(&mut rows.sort().unwrap(), &index_spec()).into_iter();
    let id = PartitionId(2);
    seeded.store.bulk_load(id, index_spec(), parts).unwrap();
    let index = seeded.store.partition(id).unwrap().unwrap();
    feed(&fed, 0);
    assert!(all_items(&index) != all_items(&fed));
    feed(&index, first_kept);
    assert!(all_items(&index) == all_items(&fed));
    assert_eq!(index.stats().bytes, fed.stats().bytes);
    assert!(base.index_rows(GLOBAL + 1, &[0; 8]).unwrap().is_none());
}

#[test]
fn a_seed_that_is_not_whole_leaves_nothing() {
    let home = TempStore::open();
    let neighbour = home.index(2);
    let before = dump(&neighbour);
    let whole = parts(&mut seeds(&home), &base_spec());
    assert!(whole.len() > 2);
    let [lower, _] = halves(&base_spec());
    for (spec, parts) in [
        (base_spec(), whole[..whole.len() - 1].to_vec()),
        (base_spec(), whole[1..].to_vec()),
        (base_spec(), [&whole[..1], &whole].concat()),
        (lower, whole.clone()),
    ] {
        let planted = home
            .store
            .bulk_load(PartitionId(1), spec, parts.into_iter());
        assert!(matches!(planted, Err(StoreError::Damaged(_))));
        assert_eq!(home.store.partitions(), [PartitionId(2)]);
        assert_eq!(dump(&neighbour), before);
    }
}

#[test]
fn a_late_seed_leaves_a_partition_of_its_range_alone() {
    let home = TempStore::open();
    let running = home.base(1);
    write(&running, &put(r#"{"pk":{"S":"a"},"sk":{"N":"1"}}"#));
    for id in [1, 2].map(PartitionId) {
        let planted = home.store.bulk_load(id, base_spec(), std::iter::empty());
        assert!(matches!(
            planted,
            Err(StoreError::Exists | StoreError::Overlap)
        ));
        assert_eq!(all_items(&running), [key("a", 1)]);
    }
}

#[test]
fn rows_that_no_partition_took_are_an_error() {
    let home = TempStore::open();
    let mut seeds = seeds(&home);
    parts(&mut seeds, &base_spec());
    assert!(seeds.end().is_err());
}
