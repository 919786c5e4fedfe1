//! A catalog's history, comparable to a PostgreSQL timeline. A region that resumes from an earlier state starts a new one.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

use quorate_base::UnixMillis;
use quorate_control::{Catalog, CatalogError, CatalogRewriteDraft, Record};

use crate::service_hooks::SERVICES;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct CatalogTimeline {
    /// The id of the catalog's timeline, which each disaster recovery starts anew. It names the folder of catalog backups, and
    /// marks the archive objects that this timeline writes.
    pub(crate) id: u32,
    pub(crate) since: UnixMillis,
    /// The catalog timelines whose archive objects this region may delete. Each object carries the id of the timeline that stored
    /// it; `None` stands for objects of older releases, which carry none.
    pub(crate) owns: BTreeSet<Option<u32>>,
    /// The ids of the catalog timelines from which this one descends by disaster recovery.
    inherited: BTreeSet<Option<u32>>,
    /// The number of the newest catalog backup, recorded before that backup is stored.
    pub(crate) copy: u64,
    /// A random number stored in the newest catalog backup, to tell it from another region's backup of the same number.
    pub(crate) token: u64,
}

impl Record for CatalogTimeline {
    const TABLE: &'static str = "region/history";
    const VERSION: u32 = 1;
}

impl CatalogTimeline {
    pub(crate) const ID: &'static str = "current";

    /// The catalog's initial timeline, used until one is recorded. Its id derives from the root certificate, so that a data folder
    /// of an older release finds the catalog backups written after it.
    pub(crate) fn first(root_pem: &str) -> CatalogTimeline {
        let digest = Sha256::digest(root_pem);
        let id = u32::from_be_bytes(*digest.first_chunk().expect("SHA-256 has 32 bytes"));
        CatalogTimeline {
            id,
            since: UnixMillis::now(),
            owns: BTreeSet::from([None, Some(id)]),
            inherited: BTreeSet::new(),
            copy: 0,
            token: 0,
        }
    }

    /// Starts a new timeline in `catalog`, after a disaster recovery. The new timeline may delete the old one's archive objects
    /// only if the old region `is_over` for certain.
    pub(crate) fn fork(
        &self,
        catalog: &mut CatalogRewriteDraft,
        is_over: bool,
    ) -> Result<(), CatalogError> {
        let id = rand::random();
        let now = UnixMillis::now();
        let kept = self.owns.iter().copied().filter(|_| is_over);
        let next = CatalogTimeline {
            id,
            since: now,
            owns: kept.chain([Some(id)]).collect(),
            inherited: &self.inherited | &self.owns,
            copy: 0,
            token: 0,
        };
        catalog.put(CatalogTimeline::ID, &next);
        SERVICES
            .iter()
            .try_for_each(|service| service.fork(catalog, now))
    }

    /// A copy of this record with the previous catalog backup's number; none if there was no previous backup.
    pub(crate) fn before_last_copy(&self) -> Option<CatalogTimeline> {
        (self.copy > 1).then(|| CatalogTimeline {
            copy: self.copy - 1,
            ..self.clone()
        })
    }

    /// Whether this catalog timeline uses archive objects that it inherited in a disaster recovery, and may not delete.
    pub(crate) fn borrows(&self) -> bool {
        !self.inherited.is_subset(&self.owns)
    }
}

/// Makes a restored region the owner of the archive objects that it inherited, so that it deletes them as its backups expire.
pub async fn adopt(catalog: &Catalog) -> Result<(), CatalogError> {
    let own_all = |history: &mut CatalogTimeline| {
        history.owns = &history.owns | &history.inherited;
        true
    };
    if catalog
        .read::<CatalogTimeline>(CatalogTimeline::ID)
        .await?
        .is_some()
    {
        catalog.update(CatalogTimeline::ID, own_all).await?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::catalog_backup::tests::history;

    /// Stored catalog backups depend on how the first timeline is named. SHA-256 of `abc` is the first example of FIPS 180.
    #[test]
    fn the_first_history_is_named_by_the_root_certificate_and_owns_unmarked_objects() {
        let first = CatalogTimeline::first("abc");
        assert_eq!(first.id, 0xba78_16bf);
        assert_eq!(first.owns, [None, Some(first.id)].into());
    }

    #[tokio::test]
    async fn a_fork_owns_older_objects_only_if_their_history_is_over_or_adopted() {
        for (is_over, owned) in [(false, &[][..]), (true, &[None, Some(42)])] {
            let mut draft = CatalogRewriteDraft::default();
            history(42, 9).fork(&mut draft, is_over).unwrap();
            let mut next: CatalogTimeline = draft.read(CatalogTimeline::ID).unwrap().unwrap();
            assert!(next.borrows() && next.owns.remove(&Some(next.id)));
            assert_eq!(Vec::from_iter(next.owns), owned);
            let catalog = Catalog::in_memory();
            catalog
                .commit(draft.changes_since(&CatalogRewriteDraft::default()))
                .await
                .unwrap();
            adopt(&catalog).await.unwrap();
            let adopted = catalog
                .read::<CatalogTimeline>(CatalogTimeline::ID)
                .await
                .unwrap()
                .unwrap();
            assert_eq!(
                adopted.record.owns,
                [None, Some(7), Some(42), Some(next.id)].into()
            );
        }
    }
}
