//! Clusters that begin with the data of a DB instance: from its snapshot, or as its read replica.

use quorate_base::UnixMillis;
use quorate_control::Txn;
use quorate_rds::clusters::model::{
    CREDENTIALS_OF_SOURCE, Cluster, ClusterSettings, ReplicaClusterSource,
};
use quorate_rds::model::{InstanceSettings, Snapshot, StoredOptions, Tag, resource_id};
use quorate_rds::offerings::{ApiEngine, EngineProgram, matches_version, program_version};

use crate::clusters::cluster::create::{insert, intent};
use crate::clusters::restore::settings::{settings, upgraded_settings};
use crate::cross_version_restore::require_current_nodes;
use crate::error::refused;
use crate::instance::{RegionDatabaseRecords, require_available};
use crate::snapshot::lookup;
use crate::{HandlerResult, RdsError, RequestContext, Result};

/// `RestoreDBClusterFromSnapshot` with the ARN of a DB snapshot.
pub(super) async fn restore(
    context: &RequestContext<'_>,
    id: &str,
    tags: Vec<Tag>,
    arn: &str,
) -> HandlerResult {
    let stored = lookup::find(context, arn).await?;
    if stored.record.is_of_replica {
        return refused(
            "A read replica's snapshot cannot be migrated to Aurora. Use one of its source.",
        );
    }
    let source = as_cluster(context, &stored.record.settings).await?;
    let upgraded_to = stored
        .record
        .upgraded_to
        .as_deref()
        .map(|version| version_in(context, version));
    let requested = context
        .params
        .text("EngineVersion")
        .or(upgraded_to.as_deref());
    let (settings, upgrades) = upgraded_settings(context, &source, requested).await?;
    let cluster = Cluster {
        upgrades,
        instance_snapshot: Some(stored.id.clone()),
        credentials_applied: Some(CREDENTIALS_OF_SOURCE.to_owned()),
        inherited_password: Some(settings.master_verifier.fingerprint()),
        ..intent(context, settings, tags)?
    };
    insert(context, id, &cluster, || async {
        let now = lookup::find(context, arn).await?;
        lookup::require_available(&now)?;
        if now.record.resource_id != stored.record.resource_id {
            return Err(RdsError::SnapshotNotFound(arn.to_owned()));
        }
        // Rewrite the snapshot's record unchanged, so that a concurrent deletion conflicts, retries, and finds the cluster being
        // restored.
        Ok(Txn::new().replace(&now, &now.record))
    })
    .await
}

/// `CreateDBCluster` with a DB instance's ARN as its source, which creates an Aurora read replica of that instance.
pub(super) async fn create_replica(
    context: &RequestContext<'_>,
    id: &str,
    tags: Vec<Tag>,
    arn: &str,
) -> HandlerResult {
    let source = RegionDatabaseRecords::read(context)
        .await?
        .find(context, arn)?
        .record
        .clone();
    if source.source.is_some() {
        return refused(
            "An Aurora read replica cannot follow a read replica. Use that one's source.",
        );
    }
    let settings = settings(context, &as_cluster(context, &source.settings).await?).await?;
    let mut cluster = intent(context, settings, tags)?;
    let seed_id = format!("seed:{}", cluster.resource_id);
    cluster.instance_snapshot = Some(seed_id.clone());
    cluster.credentials_applied = Some(CREDENTIALS_OF_SOURCE.to_owned());
    cluster.inherit_password(source.settings.master_verifier.clone());
    cluster.replicates = Some(ReplicaClusterSource {
        id: arn.to_owned(),
        resource_id: source.resource_id.clone(),
        promoted: false,
    });
    insert(context, id, &cluster, || async {
        let now = RegionDatabaseRecords::read(context)
            .await?
            .find(context, arn)?
            .clone();
        require_available(&now)?;
        if now.record.resource_id != source.resource_id {
            return Err(RdsError::InstanceNotFound(arn.to_owned()));
        }
        let seed = Snapshot {
            replica: Some(cluster.resource_id.clone()),
            ..Snapshot::of(
                &now.id,
                &now.record,
                resource_id("dbsnapshot"),
                UnixMillis::now(),
            )
        };
        // Rewrite the source's record. That wakes its agent, and makes a concurrent deletion find the replica.
        Ok(Txn::new()
            .replace(&now, &now.record)
            .insert(&seed_id, &seed))
    })
    .await
}

/// Converts a DB instance's settings into those of an Aurora cluster that starts from its data.
async fn as_cluster(
    context: &RequestContext<'_>,
    source: &InstanceSettings,
) -> Result<ClusterSettings> {
    require_current_nodes(context).await?;
    let engine = match ApiEngine::find(&source.engine) {
        Some(ApiEngine::Postgres) => ApiEngine::AuroraPostgresql,
        Some(ApiEngine::Mysql) => ApiEngine::AuroraMysql,
        _ => {
            return refused(format!(
                "A DB instance of {} cannot be migrated to Aurora: dump its data, and load it.",
                source.engine
            ));
        }
    };
    Ok(ClusterSettings {
        engine: engine.name().to_owned(),
        engine_version: version_in(context, &source.engine_version),
        version_asked: source
            .version_asked
            .clone()
            .filter(|_| engine == ApiEngine::AuroraPostgresql),
        master_username: source.master_username.clone(),
        master_verifier: source.master_verifier.clone(),
        database_name: source.db_name.clone(),
        port_asked: source.port_asked,
        backup_retention_days: source.backup_retention_days.max(1),
        backup_window: source.backup_window.clone(),
        maintenance_window: source.maintenance_window.clone(),
        storage_encrypted: source.storage_encrypted,
        storage_type: String::from("aurora"),
        has_later_defaults: true,
        has_aurora_tls_default: false,
        recorded: StoredOptions {
            key: source.recorded.key.clone(),
            ..StoredOptions::default()
        },
        ..ClusterSettings::default()
    })
}

/// The Aurora engine version that runs on the same database server version as an instance. If there are several, the requested one,
/// or else the newest.
fn version_in(context: &RequestContext<'_>, of_instance: &str) -> String {
    let program = EngineProgram::of_version(of_instance);
    let engines = ApiEngine::ALL
        .into_iter()
        .filter(|engine| engine.is_clusters() && engine.programs().contains(&program));
    let requested = context.params.text("EngineVersion");
    engines
        .flat_map(|engine| engine.engine_versions(program, program_version(of_instance)))
        .max_by_key(|version| {
            requested.is_some_and(|requested| matches_version(version, requested))
        })
        .expect("Aurora runs every program")
}
