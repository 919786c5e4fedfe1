//! Backs up the catalog to the archive. Every node checks that the archive belongs to this region's timeline, which each disaster
//! recovery starts anew. Only the leader writes backups.
//!
//! Invariants
//! - The catalog records a backup's number and random token before the backup is stored. So a newest backup that does not match is
//!   another region's.
//! - A node deletes nothing from the archive, and archives no table's log, until it has verified that the newest catalog backup is
//!   this region's.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{bail, ensure};
use futures_util::future::join_all;
use tokio::sync::Mutex;

use quorate_archive::{Archive, ArchiveObjectOwnership, ObjectName};
use quorate_base::{NodeId, RegionName, Revision};
use quorate_control::{
    Catalog, CatalogError, CatalogReplica, CatalogRewriteDraft, NodeLeaseHandle, NodeRecord,
    StoredRecord, Txn,
};
use quorate_installation::region_rpc_clients::GatewayInternalRpcClients;
use quorate_region::ProcessTlsIdentity;
use quorate_region::transport::RpcRouter;

use crate::archive_reconciliation;
use crate::catalog_backup::{CatalogBackup, folder_of, name_of};
use crate::catalog_timeline::CatalogTimeline;
use crate::lagging_voter_wait::keep_progress;
use crate::service_hooks::drop_local_tables;
use crate::unmounted_archive_check::{missing_mount, note_mount};

const FLUSH: &str = "recovery.flush";
const FLUSH_TIMEOUT: Duration = Duration::from_secs(2);
const COPY_EVERY: Duration = Duration::from_secs(2);
/// While a voter is down, the catalog is copied this often without a change. A voter that returns learns by that how far the others
/// have gone on.
const DEGRADED_COPY_EVERY: Duration = Duration::from_secs(5);
/// The polling interval until this node has confirmed that the archive's newest catalog backup is this region's own. Table backups
/// wait for that.
pub(crate) const CHECK_EVERY: Duration = Duration::from_millis(500);
/// How long the catalog's backup must keep failing before it is reported, so that an election causes no warning.
const FAILING_MAX: Duration = Duration::from_secs(10);
/// The number of catalog backups kept. A restore falls back on an older one if the newest is damaged.
const COPIES_KEPT: usize = 5;

/// Interval between checks that the archive still has this region's catalog backups, while no new backup is due.
const RECHECK_EVERY: Duration = Duration::from_secs(15);
/// The interval between checks that the archive still has all backups' objects, while no node restarts and no archive changes.
const AUDIT_EVERY: Duration = Duration::from_secs(600);
/// The key under which a node reports, in its session, that its archive lacks the region's catalog backups.
const LACKS_HISTORY: &str = "archive/lacks-history";

/// Keeps a region's catalog backed up.
pub struct CatalogArchiver {
    node: PathBuf,
    voters: Vec<NodeId>,
    region: RegionName,
    first: CatalogTimeline,
    catalog: Catalog,
    voter: Option<Arc<CatalogReplica>>,
    archive: Archive,
    state: Mutex<CatalogArchiverState>,
}

#[derive(Default)]
struct CatalogArchiverState {
    /// The id of the catalog timeline whose newest backup in the archive this process has verified as this region's own.
    confirmed: Option<u32>,
    /// The catalog's content as this process last backed it up to the archive.
    stored: CatalogRewriteDraft,
    stored_at: Option<Instant>,
    checked_at: Option<Instant>,
    /// Whether the archive was empty, or older than the catalog, at the last check.
    lacks_history: bool,
    /// The number of catalog backups that the last check of the archive found.
    listed: usize,
    /// Whether catalog backups have vanished from the archive since its last audit. `lacks_history` misses an emptied archive if a
    /// backup was being stored at the time.
    has_lost_copies: bool,
}

/// The catalog leader's view of the nodes that write to the archive. After any change in it, backups may be missing.
#[derive(PartialEq)]
struct ArchiveContinuityState {
    term: u64,
    history: u32,
    /// The revisions of the nodes' catalog records, which change whenever a node restarts.
    starts: Vec<Revision>,
    /// The live nodes whose archive has the region's catalog backups, as far as their reports show.
    with_history: Vec<NodeId>,
}

impl CatalogArchiver {
    /// Creates the catalog's archiver. It blocks deletions from `archive` until `run` has confirmed that the archive's newest
    /// catalog backup is this region's own.
    pub fn new(
        node: &Path,
        identity: &ProcessTlsIdentity,
        catalog: Catalog,
        voter: Option<Arc<CatalogReplica>>,
        archive: Archive,
    ) -> Arc<CatalogArchiver> {
        archive.set_owner(ArchiveObjectOwnership {
            mark: None,
            owns: Err(String::from("the node has just started")),
        });
        Arc::new(CatalogArchiver {
            node: node.to_owned(),
            voters: identity.map.voters().map(|it| it.id.clone()).collect(),
            region: identity.map.region.clone(),
            first: CatalogTimeline::first(identity.root_pem()),
            catalog,
            voter,
            archive,
            state: Mutex::default(),
        })
    }

    /// Registers the RPC handler for [`flush`].
    pub fn route(self: &Arc<Self>, router: &mut RpcRouter) {
        let archiver = self.clone();
        router.on(FLUSH, move |_, (): ()| {
            let archiver = archiver.clone();
            async move { archiver.step().await.map_err(|error| format!("{error:#}")) }
        });
    }

    /// Backs up the catalog until the future is dropped. Warnings for the operator go into the node's session.
    pub async fn run(self: Arc<Self>, lease: NodeLeaseHandle) {
        let progress = keep_progress(self.node.clone(), &self.region, self.catalog.view());
        tokio::join!(
            self.copy_regularly(&lease),
            self.audit_regularly(&lease),
            progress
        );
    }

    async fn audit_regularly(&self, lease: &NodeLeaseHandle) {
        let mut audited: Option<(ArchiveContinuityState, Instant)> = None;
        loop {
            tokio::time::sleep(COPY_EVERY).await;
            let Some(writers) = self.writers() else {
                lease.warn("missing-backups", None);
                continue;
            };
            if std::mem::take(&mut self.state.lock().await.has_lost_copies) {
                audited = None;
            }
            let is_due = audited
                .as_ref()
                .is_none_or(|(then, at)| *then != writers || at.elapsed() > AUDIT_EVERY);
            if is_due && self.state.lock().await.confirmed == Some(writers.history) {
                match self.audit(lease).await {
                    Ok(()) => audited = Some((writers, Instant::now())),
                    Err(error) => {
                        tracing::warn!(%error, "the backups were not compared with the archive");
                        tokio::time::sleep(RECHECK_EVERY).await;
                    }
                }
            }
        }
    }

    async fn audit(&self, lease: &NodeLeaseHandle) -> anyhow::Result<()> {
        let missing =
            archive_reconciliation::find_missing(&self.archive, self.catalog.view()).await?;
        if !missing.is_empty() {
            // This node's whole archive may just have vanished. Force another check, against the other nodes' reports, before
            // anything else.
            self.state.lock().await.checked_at = None;
            self.step().await?;
            archive_reconciliation::set_aside(&self.catalog, &missing).await?;
        }
        archive_reconciliation::put_back(&self.archive, &self.catalog).await?;
        lease.warn(
            "missing-backups",
            archive_reconciliation::warning(self.catalog.view())?,
        );
        Ok(())
    }

    /// The state of the nodes that write to the archive. None unless this node leads the catalog.
    fn writers(&self) -> Option<ArchiveContinuityState> {
        let sessions = self.voter.as_ref()?.sessions().ok()?;
        let all = || sessions.sessions.iter();
        let with_history =
            all().filter(|session| session.alive && !session.observed.contains_key(LACKS_HISTORY));
        Some(ArchiveContinuityState {
            term: sessions.term,
            history: self.seen().ok()?.id,
            starts: all()
                .filter_map(|session| {
                    self.catalog
                        .view()
                        .revision_of::<NodeRecord>(session.node.as_str())
                })
                .collect(),
            with_history: with_history.map(|session| session.node.clone()).collect(),
        })
    }

    async fn copy_regularly(&self, lease: &NodeLeaseHandle) {
        let mut worked_at = Instant::now();
        loop {
            let warning = match self.step().await {
                Ok(()) => {
                    worked_at = Instant::now();
                    let borrows =
                        self.leads() && self.seen().is_ok_and(|history| history.borrows());
                    borrows.then(|| String::from(
                        "Backups from before this region was restored, put back or given another archive are never removed. \
                         If the original is gone for good, run `quorate region adopt-archive`.",
                    ))
                }
                Err(error) => (worked_at.elapsed() > FAILING_MAX)
                    .then(|| format!("The catalog is not backed up: {error:#}.")),
            };
            lease.warn("archive", warning);
            let state = self.state.lock().await;
            lease.observe(LACKS_HISTORY, state.lacks_history.then(Vec::new));
            let is_confirmed = state.confirmed.is_some();
            drop(state);
            tokio::time::sleep(if is_confirmed {
                COPY_EVERY
            } else {
                CHECK_EVERY
            })
            .await;
        }
    }

    fn leads(&self) -> bool {
        self.voter
            .as_ref()
            .is_some_and(|voter| voter.sessions().is_ok())
    }

    fn is_copy_due(&self, state: &CatalogArchiverState) -> bool {
        let Some(sessions) = self.voter.as_ref().and_then(|voter| voter.sessions().ok()) else {
            return false;
        };
        let is_degraded = sessions
            .sessions
            .iter()
            .any(|it| !it.alive && self.voters.contains(&it.node));
        (is_degraded
            && state
                .stored_at
                .is_none_or(|at| at.elapsed() >= DEGRADED_COPY_EVERY))
            || !drop_local_tables(CatalogRewriteDraft::of(self.catalog.view()))
                .changes_since(&state.stored)
                .is_empty()
    }

    /// Fails if the archive lacks the region's backups because it is not mounted, and else notes where it is.
    fn check_mount(
        &self,
        state: &mut CatalogArchiverState,
        has_copies: bool,
    ) -> anyhow::Result<()> {
        let Some(path) = self.archive.local_path() else {
            return Ok(());
        };
        if has_copies {
            if let Err(error) = note_mount(&self.node, path) {
                tracing::warn!(%error, "the archive's mount point is not noted");
            }
        } else if let Some(why) = missing_mount(&self.node, path)? {
            // The other nodes must not count this one among those that have found the archive empty.
            (state.confirmed, state.lacks_history) = (None, false);
            bail!(why);
        }
        Ok(())
    }

    /// The catalog record that tracks the region's catalog backups, from this node's local view; the initial one if there is none.
    fn seen(&self) -> Result<CatalogTimeline, CatalogError> {
        let stored = self.catalog.view().read(CatalogTimeline::ID)?;
        Ok(stored.map_or_else(|| self.first.clone(), |stored| stored.record))
    }

    async fn step(&self) -> anyhow::Result<()> {
        let mut state = self.state.lock().await;
        let done = self.check_and_copy(&mut state).await;
        let history = self.seen()?;
        let owns = match &done {
            _ if state.confirmed == Some(history.id) => Ok(history.owns),
            Ok(()) => Err(String::from("a new history has just begun")),
            Err(error) => Err(format!("{error:#}")),
        };
        self.archive.set_owner(ArchiveObjectOwnership {
            mark: Some(history.id),
            owns,
        });
        done
    }

    async fn check_and_copy(&self, state: &mut CatalogArchiverState) -> anyhow::Result<()> {
        let seen = self.seen()?;
        let is_due = self.is_copy_due(state);
        let is_recent = state
            .checked_at
            .is_some_and(|at| at.elapsed() < RECHECK_EVERY);
        if !is_due && is_recent && state.confirmed == Some(seen.id) {
            return Ok(());
        }
        // List the archive before reading the catalog, so that the catalog's record of its backups covers every listed one that
        // this region wrote.
        let copies = self
            .archive
            .list(Some(&folder_of(&self.region, &seen)?))
            .await?;
        let stored = self
            .catalog
            .read::<CatalogTimeline>(CatalogTimeline::ID)
            .await?;
        let history = stored.as_ref().map_or(&self.first, |stored| &stored.record);
        ensure!(history.id == seen.id, "the history has changed meanwhile");
        self.check_mount(state, !copies.is_empty())?;
        state.checked_at = Some(Instant::now());
        state.has_lost_copies |= copies.len() < state.listed.min(COPIES_KEPT - 1);
        state.listed = copies.len();
        // The newest catalog backup on record may not be uploaded yet, but the previous one must be in the archive.
        let previous = seen
            .before_last_copy()
            .map(|before| name_of(&self.region, &before))
            .transpose()?;
        state.lacks_history = copies.last() < previous.as_ref();
        if state.lacks_history {
            state.confirmed = None;
            // Begin new backups only if every node finds the old ones missing: one host with an unmounted archive must not
            // invalidate the region's backups.
            ensure!(
                self.writers()
                    .is_some_and(|writers| writers.with_history.is_empty()),
                "{} lacks this region's backups. New ones begin once all nodes find that",
                self.archive
            );
            return self
                .fork(history, "the archive lacks this region's backups")
                .await;
        }
        if self.is_foreign(history, copies.last()).await? {
            state.confirmed = None;
            return self
                .fork(history, "the archive has a later state of this region")
                .await;
        }
        // Confirm that the archive is this region's before storing the catalog backup, so that expired backups can be deleted even
        // from a full archive.
        state.confirmed = Some(history.id);
        if !is_due {
            return Ok(());
        }
        self.archive.set_owner(ArchiveObjectOwnership {
            mark: Some(history.id),
            owns: Ok(history.owns.clone()),
        });
        state.stored = self.store(stored, copies.last()).await?;
        state.stored_at = Some(Instant::now());
        for old in copies.iter().rev().skip(COPIES_KEPT - 1) {
            if let Err(error) = self.archive.remove(old).await {
                tracing::debug!(%error, "an old copy of the catalog stays");
            }
        }
        Ok(())
    }

    async fn is_foreign(
        &self,
        history: &CatalogTimeline,
        newest: Option<&ObjectName>,
    ) -> anyhow::Result<bool> {
        let noted = name_of(&self.region, history)?;
        if newest != Some(&noted) {
            return Ok(newest > Some(&noted));
        }
        let copy = CatalogBackup::fetch(&self.archive, &noted).await?;
        Ok(copy.is_some_and(|copy| copy.token != history.token))
    }

    async fn fork(&self, history: &CatalogTimeline, why: &str) -> anyhow::Result<()> {
        let before = CatalogRewriteDraft::of(self.catalog.view());
        let is_current = before
            .read::<CatalogTimeline>(CatalogTimeline::ID)?
            .is_none_or(|seen| seen.id == history.id);
        if !self.leads() || !is_current {
            bail!("{why}");
        }
        let mut after = before.clone();
        history.fork(&mut after, false)?;
        self.catalog.commit(after.changes_since(&before)).await?;
        tracing::warn!("{why}: a new history begins, with new backups");
        Ok(())
    }

    /// Uploads the next catalog backup, or one whose number the catalog has recorded but that was never uploaded. Returns its
    /// content.
    async fn store(
        &self,
        stored: Option<StoredRecord<CatalogTimeline>>,
        newest: Option<&ObjectName>,
    ) -> anyhow::Result<CatalogRewriteDraft> {
        let mut history = stored
            .as_ref()
            .map_or(&self.first, |stored| &stored.record)
            .clone();
        if history.copy == 0 || newest == Some(&name_of(&self.region, &history)?) {
            (history.copy, history.token) = (history.copy + 1, rand::random());
            let txn = match &stored {
                Some(stored) => Txn::new().replace(stored, &history),
                None => Txn::new().insert(CatalogTimeline::ID, &history),
            };
            self.catalog.commit(txn).await?;
        }
        let name = name_of(&self.region, &history)?;
        let catalog = drop_local_tables(CatalogRewriteDraft::of(self.catalog.view()));
        let region = self.region.clone();
        let copied = catalog.clone();
        let bytes =
            tokio::task::spawn_blocking(move || CatalogBackup::encode(region, &history, copied))
                .await??;
        self.archive.store_bytes(&name, bytes.into()).await?;
        Ok(catalog)
    }
}

/// Has a region back its catalog up now, before it stops. A region that cannot do so stops all the same.
pub async fn flush(region: &GatewayInternalRpcClients) {
    let voters = region.identity.map.voters();
    let calls = voters.map(|node| {
        region
            .caller
            .call::<(), ()>(&node.id, node.address, FLUSH, &(), FLUSH_TIMEOUT)
    });
    for error in join_all(calls).await.into_iter().filter_map(Result::err) {
        tracing::info!(%error, "the catalog's last changes may not be in the archive");
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::catalog_backup::tests::{NAME, RELEASED, archive_with, history};

    fn archiver(archive: &Archive, first: CatalogTimeline) -> CatalogArchiver {
        CatalogArchiver {
            node: archive.local_path().unwrap().to_owned(),
            voters: Vec::new(),
            region: "us-east-1".parse().unwrap(),
            first,
            catalog: Catalog::in_memory(),
            voter: None,
            archive: archive.clone(),
            state: Mutex::default(),
        }
    }

    #[tokio::test]
    async fn a_history_is_not_confirmed_while_its_newest_copy_is_another_regions() {
        // The archive holds catalog backup number 9, whose random token is 99.
        for (noted, token, is_own) in [(9, 99, true), (10, 1, true), (9, 1, false), (8, 99, false)]
        {
            let (_folder, archive) = archive_with(RELEASED).await;
            let mut own = history(42, noted);
            own.token = token;
            let archiver = archiver(&archive, own);
            assert_eq!(archiver.step().await.is_ok(), is_own, "{noted} {token}");
            assert_eq!(archiver.state.lock().await.confirmed, is_own.then_some(42));
        }
    }

    #[tokio::test]
    async fn an_audit_is_due_when_only_the_newest_copy_is_left() {
        for (listed, is_due) in [(1, false), (COPIES_KEPT, true)] {
            let (_folder, archive) = archive_with(RELEASED).await;
            let archiver = archiver(&archive, history(42, 10));
            archiver.state.lock().await.listed = listed;
            archiver.step().await.unwrap();
            assert_eq!(archiver.state.lock().await.has_lost_copies, is_due);
        }
    }

    #[tokio::test]
    async fn a_copy_that_was_noted_and_never_stored_keeps_its_number() {
        for noted in [9, 10] {
            let (_folder, archive) = archive_with(RELEASED).await;
            let archiver = archiver(&archive, history(42, noted));
            archiver
                .store(None, Some(&NAME.parse().unwrap()))
                .await
                .unwrap();
            let seen = archiver.seen().unwrap();
            let copies = CatalogBackup::newest(&archive).await.unwrap();
            assert_eq!((seen.copy, seen.token), (10, copies[0].token));
        }
    }
}
