//! Trial restores, which verify that backups are usable. The newest backup is restored to a scratch folder, compared with its
//! source, read in full, and discarded.

use std::fs;
use std::io::ErrorKind;
use std::sync::Arc;
use std::time::Duration;

use quorate_base::UnixMillis;
use quorate_control::{CatalogError, HeavyWorkKind, StoredRecord, Txn, key_of, retry};
use quorate_engines::{ChecksumComparison, EngineError, MemberPaths, RestoreCheckChecksums};
use quorate_rds::events::instance_event;
use quorate_rds::model::{
    EventCategory, InstanceContinuousBackup, InstanceRestoreSource, PassedTrialRestore,
    ReferenceChecksumOutcome, ReferenceChecksums, SuspectLogFinding, TrialRestore,
};

use crate::agent_context::NodeAgentContext;
use crate::assignment::MemberAssignment;
use crate::member_state::LocalMember;
use crate::reconcile_loop::ReconcileError;
use crate::reference_checksums;

/// The longest interval between polls of the catalog.
const POLL_EVERY: Duration = Duration::from_secs(5);
/// The scratch folder for trial restores, next to the members' folders.
const FOLDER: &str = "trials";
/// The most mismatching tables that a trial restore's event names.
const NAMED_MAX: usize = 5;

/// Makes the trial restores that the catalog asks of this node, one at a time, for ever.
pub(crate) async fn run_trials(host: &Arc<NodeAgentContext>) {
    let mut wakeup = host
        .catalog
        .view()
        .watch(&[key_of::<InstanceContinuousBackup>("")]);
    loop {
        wakeup.mark_unchanged();
        let backups = host
            .catalog
            .view()
            .select(|backup: &InstanceContinuousBackup| backup.open_trial().is_some())
            .unwrap_or_else(|error| {
                tracing::error!(%error, "backups cannot be read");
                Vec::new()
            });
        let own = |backup: &StoredRecord<InstanceContinuousBackup>| {
            let trial = backup
                .record
                .trial
                .clone()
                .filter(|trial| trial.node == host.config.node)?;
            let outcome = backup
                .record
                .checksums
                .clone()
                .and_then(|order| order.outcome);
            Some((backup.id.clone(), trial.restore.clone()?, trial, outcome))
        };
        if let Some((resource_id, restore, trial, outcome)) = backups.iter().find_map(own) {
            let sums = match &outcome {
                Some(ReferenceChecksumOutcome::Taken(taken)) => Ok(taken),
                Some(ReferenceChecksumOutcome::Failed(why)) => Err(why.as_str()),
                None => Err("a node of an earlier version has asked for none"),
            };
            let turn = host.turns.join(HeavyWorkKind::Trial);
            turn.granted().await;
            let tried = try_restore(host, &resource_id, &restore, sums.ok()).await;
            if let Err(error) = note(host, &resource_id, &trial, sums, tried).await {
                tracing::warn!(resource = %resource_id, %error, "the result of a trial restore was not recorded");
                tokio::time::sleep(POLL_EVERY).await;
            }
            continue;
        }
        tokio::select! {
            _ = wakeup.changed() => {}
            () = tokio::time::sleep(POLL_EVERY) => {}
        }
    }
}

/// Restores a backup into a scratch folder, compares it with its source, and reads all of it.
async fn try_restore(
    host: &Arc<NodeAgentContext>,
    resource_id: &str,
    restore: &InstanceRestoreSource,
    taken: Option<&ReferenceChecksums>,
) -> Result<ChecksumComparison, ReconcileError> {
    let Some(assignment) = MemberAssignment::at(&host.catalog, resource_id)? else {
        return Err(ReconcileError::Host(String::from(
            "the DB instance no longer exists",
        )));
    };
    let folder = host.config.folder.with_file_name(FOLDER).join(resource_id);
    let emptied = || match fs::remove_dir_all(&folder) {
        Err(e) if e.kind() != ErrorKind::NotFound => {
            Err(EngineError::io(format!("remove {}", folder.display()))(e))
        }
        _ => Ok(()),
    };
    emptied()?;
    host.account
        .make_private_dir(&host.config.folder.with_file_name(FOLDER))?;
    let paths = MemberPaths::new(&folder, &host.account)?;
    let mut member = LocalMember::new(host.clone(), resource_id, paths);
    if assignment.instance().settings.storage_encrypted {
        member.encrypted_folder.fetch_key().await?;
    }
    let tried = async {
        member.prepare_folder()?;
        let mut sums = RestoreCheckChecksums::default();
        if let (Some(taken), Some(archive)) = (taken, &host.archive) {
            let fetched = reference_checksums::fetch(archive, &taken.object).await;
            sums = fetched.map_err(|e| ReconcileError::Host(e.to_string()))?;
        }
        let place = member.fetch(&assignment, restore).await?;
        if let Some(log) = &restore.log {
            let to = taken.map(|_| &mut sums);
            assignment
                .engine()
                .replay(&member, &assignment, &place, log, to)
                .await?;
        }
        assignment
            .engine()
            .scan_through(&member, &assignment, &place, &sums)
            .await
    };
    let tried = tried.await;
    emptied()?;
    tried
}

/// The event sentence that tells users how much data a trial restore compared with its source.
fn compared(comparison: &ChecksumComparison, sums: Result<&ReferenceChecksums, &str>) -> String {
    if let Err(why) = sums {
        return format!("It was not compared with checksums of the source: {why}");
    }
    let share = if comparison.is_complete {
        "all"
    } else {
        "this turn's share"
    };
    let equal = comparison.equal;
    let left_out = comparison.left_out;
    format!(
        "Compared with the source ({share} of the data): tables equal {equal}, too busy or slow to compare {left_out}"
    )
}

fn difference(comparison: &ChecksumComparison) -> Option<String> {
    let named = comparison.different.iter().take(NAMED_MAX);
    let named = named.map(String::as_str).collect::<Vec<_>>().join(", ");
    let more = match comparison.different.len() {
        0 => return None,
        1..=NAMED_MAX => String::new(),
        all => format!(" and {} more tables", all - NAMED_MAX),
    };
    Some(format!(
        "the restored data differs from the source in {named}{more}. Restores to earlier times and read replicas may differ too"
    ))
}

/// Records a trial restore's result, unless the trial has been superseded.
async fn note(
    host: &NodeAgentContext,
    resource_id: &str,
    trial: &TrialRestore,
    sums: Result<&ReferenceChecksums, &str>,
    tried: Result<ChecksumComparison, ReconcileError>,
) -> Result<(), CatalogError> {
    let now = UnixMillis::now();
    let took_ms = now.millis_since(trial.began);
    let differs = tried.as_ref().ok().and_then(difference);
    let verdict = match (&tried, &differs) {
        (Err(error), _) => Err(error.reason()),
        (_, Some(how)) => Err(how.clone()),
        (Ok(comparison), None) => Ok(compared(comparison, sums)),
    };
    let (message, category) = match &verdict {
        Ok(compared) => (
            format!(
                "{compared}. The newest backup was restored for a test in {} s: its data is intact",
                took_ms.div_ceil(1_000)
            ),
            EventCategory::Backup,
        ),
        Err(why) => (
            format!("The newest backup could not be restored for a test: {why}"),
            EventCategory::Failure,
        ),
    };
    let failure = verdict.err();
    tracing::info!(resource = %resource_id, message, "a trial restore has finished");
    retry(|| async {
        let Some(stored) = host
            .catalog
            .read::<InstanceContinuousBackup>(resource_id)
            .await?
        else {
            return Ok(());
        };
        if stored.record.trial.as_ref() != Some(trial) {
            return Ok(());
        }
        let mut record = stored.record.clone();
        record.trial = Some(TrialRestore {
            restore: None,
            failure: failure.clone(),
            ..trial.clone()
        });
        record.drop_checksums(resource_id);
        if let (Ok(taken), Ok(_)) = (sums, &tried) {
            record.rotation.clone_from(&taken.next);
        }
        let assignment = MemberAssignment::at(&host.catalog, resource_id)?;
        if let Some(instance) = assignment
            .as_ref()
            .map(MemberAssignment::instance)
            .filter(|_| differs.is_some())
        {
            let standby = instance.topology.standby();
            record.suspect = Some(SuspectLogFinding {
                since: now,
                standby: standby.and_then(|(node, _)| instance.copy_name(node)),
            });
        }
        if failure.is_none() {
            record.proved = Some(PassedTrialRestore { at: now, took_ms });
        }
        let mut txn = Txn::new().replace(&stored, &record);
        if let Some(assignment) = assignment {
            let (id, event) =
                instance_event(now, &host.config.owner, assignment.id(), &message, category);
            txn = txn.put(&id, &event);
        }
        host.catalog.commit(txn).await.map(|_| ())
    })
    .await
}
