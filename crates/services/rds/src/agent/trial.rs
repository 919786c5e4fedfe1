//! Trial restores: the newest backup is restored aside, read through and thrown away, so that it is known to be of use.

use std::fs;
use std::io::ErrorKind;
use std::sync::Arc;
use std::time::Duration;

use quorate_base::UnixMillis;
use quorate_control::{CatalogError, Stored, Txn, retry};
use quorate_engines::EngineError;
use quorate_engines::postgres::MemberPaths;

use crate::agent::driver::StepError;
use crate::agent::host::AgentHost;
use crate::agent::look::Look;
use crate::agent::member::Member;
use crate::events::instance_event;
use crate::model::{EventCategory, InstanceBackup, Proved, Restore, Trial};

/// Longest time between two looks at the catalog.
const LOOK_EVERY: Duration = Duration::from_secs(5);
/// The folder beside the members' in which copies are tried.
const FOLDER: &str = "trials";

/// Makes the trial restores that the catalog asks of this node, one at a time, for ever.
pub(super) async fn run_trials(host: &Arc<AgentHost>) {
    let mut bell = host.catalog.view().subscribe();
    loop {
        bell.mark_unchanged();
        let backups = host
            .catalog
            .view()
            .list::<InstanceBackup>()
            .unwrap_or_else(|error| {
                tracing::error!(%error, "backups cannot be read");
                Vec::new()
            });
        let own = |backup: &Stored<InstanceBackup>| {
            let trial = backup
                .record
                .trial
                .clone()
                .filter(|trial| trial.node == host.config.node)?;
            Some((backup.id.clone(), trial.restore.clone()?, trial))
        };
        if let Some((resource_id, restore, trial)) = backups.iter().find_map(own) {
            let tried = try_restore(host, &resource_id, &restore).await;
            if let Err(error) = note(host, &resource_id, &trial, tried).await {
                tracing::warn!(resource = %resource_id, %error, "the result of a trial restore was not recorded");
                tokio::time::sleep(LOOK_EVERY).await;
            }
            continue;
        }
        tokio::select! {
            _ = bell.changed() => {}
            () = tokio::time::sleep(LOOK_EVERY) => {}
        }
    }
}

/// Restores a backup aside, and looks through it.
async fn try_restore(
    host: &Arc<AgentHost>,
    resource_id: &str,
    restore: &Restore,
) -> Result<(), StepError> {
    let Some(look) = Look::at(&host.catalog, resource_id)? else {
        return Err(StepError::Host(String::from(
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
    let member = Member::new(host.clone(), resource_id, paths);
    let tried = async {
        member.prepare_folder()?;
        let place = member.fetch(restore).await?;
        if let Some(log) = &restore.log {
            member.replay(&look, &place, log).await?;
        }
        member.look_through(&look, &place).await
    };
    let tried = tried.await;
    emptied()?;
    tried
}

/// Writes what came of a trial, unless another one has taken its place.
async fn note(
    host: &AgentHost,
    resource_id: &str,
    trial: &Trial,
    tried: Result<(), StepError>,
) -> Result<(), CatalogError> {
    let now = UnixMillis::now();
    let took_ms = now.millis_since(trial.began);
    let failure = tried.err().map(|error| error.reason());
    let (message, category) = match &failure {
        None => (
            format!(
                "The newest backup was restored for a test in {} s: its data is intact",
                took_ms.div_ceil(1_000)
            ),
            EventCategory::Backup,
        ),
        Some(why) => (
            format!("The newest backup could not be restored for a test: {why}"),
            EventCategory::Failure,
        ),
    };
    tracing::info!(resource = %resource_id, message, "a trial restore has finished");
    retry(|| async {
        let Some(stored) = host.catalog.read::<InstanceBackup>(resource_id).await? else {
            return Ok(());
        };
        if stored.record.trial.as_ref() != Some(trial) {
            return Ok(());
        }
        let mut record = stored.record.clone();
        record.trial = Some(Trial {
            restore: None,
            failure: failure.clone(),
            ..trial.clone()
        });
        if failure.is_none() {
            record.proved = Some(Proved { at: now, took_ms });
        }
        let mut txn = Txn::new().replace(&stored, &record);
        if let Some(look) = Look::at(&host.catalog, resource_id)? {
            let (id, event) =
                instance_event(now, &host.config.owner, look.id(), &message, category);
            txn = txn.put(&id, &event);
        }
        host.catalog.commit(txn).await.map(|_| ())
    })
    .await
}
