//! Starts the backup, restore, export and import jobs that are due, while this node is the catalog's Raft leader.
//!
//! A job that fills a table or an index continues after the node loses the leadership. Its load can cause an election, and it would
//! otherwise restart for ever.

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::mem::discriminant;
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures_util::future::join_all;
use tokio::runtime::Handle;
use tokio::task::JoinHandle;
use tokio_util::sync::{CancellationToken, DropGuard};

use quorate_base::{BoxedFuture, NodeId, UnixMillis};
use quorate_control::{
    CatalogError, CatalogReplica, DecodedTableCache, NodeRecord, View, next_tick,
};

use crate::backups::error::BackupJobError;
use crate::backups::job_context::BackupJobContext;
use crate::backups::{archiver, export_import, live_gsi_seeding, restore};
use crate::messages::FILLS;
use crate::model::{
    BackupState, ExportImportRecord, ExportOrImport, IndexNumber, NewTableDataSource,
    TableBackupKind, TableBackupRecord, TableRecord, TableStatus,
};

const POLL_EVERY: Duration = Duration::from_millis(500);
/// The interval between runs of a backup job, which bounds how long a change waits to be archived.
const STEP_EVERY: Duration = Duration::from_secs(5);
/// Maximum concurrent backup jobs of each kind. Restores wait for backups, so a shared limit could block them.
const RUNNING_MAX: usize = 4;
/// The timeout for asking a former catalog leader whether it still runs a job. It outlasts a stall that may have cost that node its
/// leadership.
const ANSWER_WAIT: Duration = Duration::from_secs(5);

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
enum BackupJobKey {
    /// The job that archives the change log of a continuous backup, once that has a full copy of the items.
    Log(String),
    /// The job for a backup that still captures its table's changes. It does all work except archiving the change log, such as a
    /// full copy of the items.
    Backup(String),
    Removal(String),
    Restore(String),
    Import(String),
    Export(String),
    /// Bulk-loads a GSI that is being added to this table.
    Index(String, IndexNumber),
}

/// One run of a background job, which is cancelled when this is dropped.
struct RunningBackupJob {
    began: Instant,
    task: JoinHandle<()>,
    _stop: DropGuard,
}

impl BackupJobKey {
    /// Starts a job's next step. Jobs compress and decompress files, so each has a thread of its own: the node's threads must
    /// stay free to renew leases.
    fn begin(self, site: Arc<BackupJobContext>) -> RunningBackupJob {
        let stop = CancellationToken::new();
        let guard = stop.clone().drop_guard();
        let task = tokio::task::spawn_blocking(move || {
            if let Some(Err(error)) =
                Handle::current().block_on(stop.run_until_cancelled(self.step(&site)))
            {
                tracing::warn!(job = ?self, %error, "a backup job of a table will be retried");
            }
        });
        RunningBackupJob {
            began: Instant::now(),
            task,
            _stop: guard,
        }
    }

    /// The name by which nodes identify this job, if it fills a table or an index.
    fn fill(&self) -> Option<String> {
        match self {
            BackupJobKey::Restore(name) => Some(format!("restore/{name}")),
            BackupJobKey::Import(id) => Some(format!("import/{id}")),
            BackupJobKey::Index(name, index) => Some(format!("index/{name}/{}", index.0)),
            BackupJobKey::Log(_)
            | BackupJobKey::Backup(_)
            | BackupJobKey::Removal(_)
            | BackupJobKey::Export(_) => None,
        }
    }

    async fn step(&self, site: &BackupJobContext) -> Result<(), BackupJobError> {
        if let Some(fill) = self.fill()
            && runs_elsewhere(site, &fill).await?
        {
            return Ok(());
        }
        std::fs::create_dir_all(&site.scratch)?;
        match self {
            BackupJobKey::Log(id) | BackupJobKey::Backup(id) | BackupJobKey::Removal(id) => {
                archiver::step(site, id).await
            }
            BackupJobKey::Restore(name) => restore::restore(site, name).await,
            BackupJobKey::Import(id) | BackupJobKey::Export(id) => {
                export_import::step(site, id).await
            }
            BackupJobKey::Index(name, index) => live_gsi_seeding::step(site, name, *index).await,
        }
    }
}

/// Whether a former catalog leader reports that it still runs this load job. If it does not answer, this node takes over, which
/// is safe.
async fn runs_elsewhere(site: &BackupJobContext, fill: &String) -> Result<bool, CatalogError> {
    tracing::debug!(fill, "the voters are asked whether one runs a job");
    let nodes = site.catalog.view().list::<NodeRecord>()?.into_iter();
    let voters = nodes.filter(|node| node.record.voter && node.id != site.own.as_str());
    let voters = voters.filter_map(|node| Some((node.id.parse().ok()?, node.record.address)));
    let ask = async |(node, address): (NodeId, _)| {
        site.calls
            .caller
            .call(&node, address, FILLS, fill, ANSWER_WAIT)
            .await
    };
    Ok(join_all(voters.map(ask)).await.contains(&Ok(true)))
}

#[derive(Default)]
struct BackupSchedulerRecordCache {
    tables: DecodedTableCache<TableRecord>,
    backups: DecodedTableCache<TableBackupRecord>,
    transfers: DecodedTableCache<ExportImportRecord>,
}

impl BackupSchedulerRecordCache {
    fn due(&mut self, view: &View) -> Result<Vec<BackupJobKey>, CatalogError> {
        self.tables.refresh(view)?;
        self.backups.refresh(view)?;
        self.transfers.refresh(view)?;
        let now = UnixMillis::now();
        let backups = self
            .backups
            .iter()
            .filter_map(|stored| self.of_backup(&stored.record, now));
        let restores = self.tables.iter().filter(|table| {
            matches!(
                table.record.filling,
                Some(NewTableDataSource::Restore { .. })
            )
        });
        let transfers = self
            .transfers
            .iter()
            .filter(|stored| export_import::is_due(&stored.record, now));
        let indexes = self.tables.iter().flat_map(|table| {
            let placed = table.record.awaiting_seeds().filter(|i| i.backfilling);
            placed.map(|index| BackupJobKey::Index(table.id.clone(), index.number))
        });
        Ok(backups
            .chain(indexes)
            .chain(restores.map(|table| BackupJobKey::Restore(table.id.clone())))
            .chain(transfers.map(|stored| match stored.record.way {
                ExportOrImport::Import(_) => BackupJobKey::Import(stored.id.clone()),
                ExportOrImport::Export(_) => BackupJobKey::Export(stored.id.clone()),
            }))
            .collect())
    }

    fn of_backup(&self, backup: &TableBackupRecord, now: UnixMillis) -> Option<BackupJobKey> {
        let stays = self
            .tables
            .get(&backup.table_name)
            .is_some_and(|table| table.record.status != TableStatus::Deleting);
        let goes_on = stays
            && matches!(backup.kind, TableBackupKind::Continuous(_))
            && !backup.chain.bases.is_empty();
        match backup.state {
            BackupState::Open if goes_on => Some(BackupJobKey::Log(backup.id())),
            BackupState::Open => Some(BackupJobKey::Backup(backup.id())),
            BackupState::Whole if backup.expires_at().is_none_or(|at| at > now) => None,
            BackupState::Whole | BackupState::Deleting => Some(BackupJobKey::Removal(backup.id())),
        }
    }
}

/// Runs the backup, restore, export and import jobs whenever this node is the catalog's Raft leader, until the future is dropped.
pub fn run_backups(voter: Arc<CatalogReplica>, site: BackupJobContext) -> BoxedFuture<'static, ()> {
    Box::pin(async move {
        match tokio::fs::remove_dir_all(&site.scratch).await {
            Err(error) if error.kind() != ErrorKind::NotFound => {
                tracing::warn!(%error, "temporary files of earlier backups could not be removed")
            }
            _ => {}
        }
        let site = Arc::new(site);
        let mut wakeup = site.catalog.view().watch(&[String::from("dynamodb/")]);
        let mut records = BackupSchedulerRecordCache::default();
        let mut steps = BTreeMap::new();
        loop {
            wakeup.mark_unchanged();
            let leads = voter.sessions().is_ok();
            if !leads {
                steps.retain(|job: &BackupJobKey, step: &mut RunningBackupJob| {
                    job.fill().is_some() && !step.task.is_finished()
                });
            }
            if leads || !steps.is_empty() {
                match records.due(site.catalog.view()) {
                    Ok(due) if leads => begin_steps(&site, due, &mut steps),
                    Ok(due) => steps.retain(|job, _| due.contains(job)),
                    Err(error) => tracing::warn!(%error, "backups of tables cannot be read"),
                }
            }
            let running = steps.iter().filter(|(_, step)| !step.task.is_finished());
            site.fills
                .send_replace(running.filter_map(|(job, _)| job.fill()).collect());
            tokio::select! {
                _ = wakeup.changed() => {}
                () = next_tick(POLL_EVERY) => {}
            }
        }
    })
}

/// Cancels the jobs that are no longer due, and starts due ones, the longest-waiting first.
fn begin_steps(
    site: &Arc<BackupJobContext>,
    mut due: Vec<BackupJobKey>,
    steps: &mut BTreeMap<BackupJobKey, RunningBackupJob>,
) {
    steps.retain(|job, _| due.contains(job));
    due.retain(|job| {
        steps
            .get(job)
            .is_none_or(|last| last.task.is_finished() && last.began.elapsed() >= STEP_EVERY)
    });
    due.sort_by_key(|job| steps.get(job).map(|last| last.began));
    for job in due {
        let running = steps.iter().filter(|(other, step)| {
            discriminant(*other) == discriminant(&job) && !step.task.is_finished()
        });
        if running.count() < RUNNING_MAX {
            steps.insert(job.clone(), job.begin(site.clone()));
        }
    }
}
