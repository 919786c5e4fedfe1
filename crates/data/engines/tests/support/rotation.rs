//! Helpers that checksum a database in several passes, for the tests of `quorate-postgres` and `quorate-mysql`.

use std::time::{Duration, Instant};

use quorate_engines::{ChecksumComparison, RestoreCheckChecksums, TableChecksumCursor};

pub(crate) fn in_an_hour() -> Instant {
    Instant::now() + Duration::from_secs(3_600)
}

/// Checksums all tables, in passes that each have time for only one checksum query.
pub(crate) async fn rotation(
    take: impl AsyncFn(Option<TableChecksumCursor>) -> RestoreCheckChecksums,
) -> Vec<RestoreCheckChecksums> {
    let mut runs = vec![take(None).await];
    while let Some(next) = runs.last().unwrap().next.clone() {
        assert!(runs.len() < 50, "the rotation does not end");
        runs.push(take(Some(next)).await);
    }
    runs
}

/// The names of the tables whose checksums differ. A name appears once for each comparison that reports it.
pub(crate) fn different(comparisons: &[ChecksumComparison]) -> Vec<&str> {
    let names = comparisons.iter().flat_map(|one| &one.different);
    names.map(String::as_str).collect()
}
