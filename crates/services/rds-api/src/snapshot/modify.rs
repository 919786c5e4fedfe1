//! `ModifyDBSnapshot`. Archived objects are immutable, so each restore upgrades the data.

use quorate_control::{Txn, retry};
use quorate_rds::offerings::is_minor_upgrade;

use crate::cross_version_restore::later_version;
use crate::snapshot::{lookup, xml};
use crate::{HandlerResult, RdsError, RequestContext};

/// `ModifyDBSnapshot`.
pub(crate) async fn modify(context: &RequestContext<'_>) -> HandlerResult {
    let name = context.params.required("DBSnapshotIdentifier")?;
    let requested = context.params.text("EngineVersion");
    retry(|| async {
        let stored = lookup::find(context, name).await?;
        lookup::require_available(&stored)?;
        if stored.record.automated {
            return Err(RdsError::InvalidSnapshotState(String::from(
                "Only manual snapshots may be modified.",
            )));
        }
        let mut snapshot = stored.record.clone();
        let settings = &mut snapshot.settings;
        let from = (
            settings.engine_version.as_str(),
            settings.reported_version(),
        );
        match later_version(context, &settings.engine, from, requested).await? {
            Some(later) if is_minor_upgrade(from.0, &later.version) => {
                (
                    settings.engine_version,
                    settings.version_asked,
                    snapshot.upgraded_to,
                ) = (later.version, later.reported, None);
            }
            Some(later) => snapshot.upgraded_to = Some(later.reported.unwrap_or(later.version)),
            None if requested.is_some() => snapshot.upgraded_to = None,
            None => {}
        }
        context
            .commit(Txn::new().replace(&stored, &snapshot))
            .await?;
        Ok(vec![xml::snapshot(context, &stored.id, &snapshot)])
    })
    .await
}
