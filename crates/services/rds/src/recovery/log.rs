//! Lists the archived log of an instance or a cluster.

use quorate_backup::{Base, LogChain, LogRun, restorable};
use quorate_control::{Archived, Objects};

use super::ANY_AGE_DAYS;

/// Lists each gapless chain of archived log that has a base backup, for disaster recovery.
pub fn archived_log<P: Copy + Default + Ord>(
    id: &str,
    resource: &str,
    chains: &[LogChain<P>],
    bases: &[Base<P>],
    encrypted: bool,
) -> Vec<Archived> {
    let row = |chain: &LogChain<P>| {
        let stretch = restorable(
            std::slice::from_ref(chain),
            bases,
            ANY_AGE_DAYS,
            chain.until,
        )
        .pop()?;
        let objects = Objects {
            names: chain.runs.iter().flat_map(LogRun::names).collect(),
            manifest: None,
        };
        Some(Archived {
            name: None,
            earliest: stretch.earliest,
            ..Archived::snapshot(id, resource, stretch.latest, objects, encrypted)
        })
    };
    chains.iter().filter_map(row).collect()
}
