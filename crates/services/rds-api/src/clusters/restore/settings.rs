//! Builds the settings of a restored Aurora cluster: those of its source, overridden by the request.

use quorate_rds::clusters::model::{
    Cluster, ClusterMajorUpgrade, ClusterRestore, ClusterSettings, ClusterUpgradeHistory,
};
use quorate_rds::model::{MajorUpgrade, Tag};
use quorate_rds::offerings::{is_minor_upgrade, matches_version, version_asked};

use crate::clusters::cluster::create::{check_free, complete, intent};
use crate::cross_version_restore::later_version;
use crate::request_param_tables::AURORA_CLUSTERS;
use crate::{RequestContext, Result, identifier, invalid, refused};

/// Reads the restored cluster's `DBClusterIdentifier` from the request, and checks that it is valid and unused.
pub(super) async fn new_id(context: &RequestContext<'_>) -> Result<String> {
    const NAME: &str = "DBClusterIdentifier";
    let id = identifier::new_id(&context.params, NAME)?;
    check_free(context, &id).await?;
    Ok(id)
}

/// Builds and validates a restored cluster's settings, from those of its `source` and from the request.
pub(super) async fn settings(
    context: &RequestContext<'_>,
    source: &ClusterSettings,
) -> Result<ClusterSettings> {
    context.require_key(&source.recorded)?;
    let params = &context.params;
    if params.flag("ManageMasterUserPassword")? {
        return refused(
            "ManageMasterUserPassword isn't supported for a replica cluster: promote it, then set it with ModifyDBCluster.",
        );
    }
    check_engine(context, source)?;
    let version = &source.engine_version;
    let requested = version_asked(version, params.text("EngineVersion"));
    let mut settings = ClusterSettings {
        version_asked: requested.or_else(|| source.version_asked.clone()),
        master_secret: None,
        http_endpoint: false,
        ..source.clone()
    };
    AURORA_CLUSTERS.derive(&context.request, &mut settings)?;
    settings.storage_encrypted |= params.text("KmsKeyId").is_some();
    complete(context, &mut settings).await?;
    Ok(settings)
}

/// The settings of a restored cluster, where `requested` may be a later engine version. For a major one, also returns the upgrade
/// to run after the restore.
pub(super) async fn upgraded_settings(
    context: &RequestContext<'_>,
    source: &ClusterSettings,
    requested: Option<&str>,
) -> Result<(ClusterSettings, ClusterUpgradeHistory)> {
    let from = (source.engine_version.as_str(), source.reported_version());
    let mut upgrades = ClusterUpgradeHistory::default();
    let Some(later) = later_version(context, &source.engine, from, requested).await? else {
        return Ok((settings(context, source).await?, upgrades));
    };
    let later = ClusterSettings {
        engine_version: later.version,
        version_asked: later.reported,
        ..source.clone()
    };
    let mut settings = settings(context, &later).await?;
    if !is_minor_upgrade(from.0, &later.engine_version) {
        settings.engine_version.clone_from(&source.engine_version);
        settings.version_asked.clone_from(&source.version_asked);
        let major = MajorUpgrade::new(
            later.engine_version,
            later.version_asked,
            settings.parameter_group.clone(),
        );
        upgrades.present = Some(ClusterMajorUpgrade {
            major,
            member_group: None,
            is_of_restore: true,
        });
    }
    Ok((settings, upgrades))
}

/// Checks that a request to restore a cluster names no other engine or engine version than its source's.
fn check_engine(context: &RequestContext<'_>, source: &ClusterSettings) -> Result<()> {
    let params = &context.params;
    if let Some(engine) = params.text("Engine").filter(|e| *e != source.engine) {
        return invalid(format!(
            "Invalid DB engine: {engine}. The source's engine is {}.",
            source.engine
        ));
    }
    let current = &source.engine_version;
    match params.text("EngineVersion") {
        Some(requested)
            if !matches_version(current, requested) && requested != source.reported_version() =>
        {
            refused(format!(
                "Cannot find upgrade target from {current} with requested version {requested}."
            ))
        }
        _ => Ok(()),
    }
}

/// Builds the record of a new Aurora cluster whose volume gets its initial data from `restore`.
pub(super) fn filled(
    context: &RequestContext<'_>,
    settings: ClusterSettings,
    tags: Vec<Tag>,
    restore: ClusterRestore,
) -> Result<Cluster> {
    Ok(Cluster {
        restore: Some(restore),
        ..intent(context, settings, tags)?
    })
}
