//! Lists the archived log of an instance or a cluster.

use quorate_backup::{ArchivedLogRun, BaseBackup, LogChain, restorable};
use quorate_control::{ObjectsNeededForRestore, RestorableBackupSummary};

use super::ANY_AGE_DAYS;

/// Lists each gapless chain of archived log that has a base backup, for disaster recovery.
pub fn archived_log<P: Copy + Default + Ord>(
    id: &str,
    resource: &str,
    chains: &[LogChain<P>],
    bases: &[BaseBackup<P>],
    encrypted: bool,
) -> Vec<RestorableBackupSummary> {
    let row = |chain: &LogChain<P>| {
        let stretch = restorable(
            std::slice::from_ref(chain),
            bases,
            ANY_AGE_DAYS,
            chain.until,
        )
        .pop()?;
        let objects = ObjectsNeededForRestore {
            names: chain.runs.iter().flat_map(ArchivedLogRun::names).collect(),
            manifest: None,
        };
        Some(RestorableBackupSummary {
            name: None,
            earliest: stretch.earliest,
            ..RestorableBackupSummary::snapshot(id, resource, stretch.latest, objects, encrypted)
        })
    };
    chains.iter().filter_map(row).collect()
}
