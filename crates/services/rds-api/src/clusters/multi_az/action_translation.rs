//! Handles cluster actions on Multi-AZ DB clusters, by translating them into instance actions.

use quorate_base::ZoneName;
use quorate_control::StoredRecord;
use quorate_rds::model::{
    Instance, InstanceStatus, QueuedInstanceOperation, Snapshot, id_of_cluster, reword_for_cluster,
};
use quorate_rds::offerings::ApiEngine;
use quorate_wire::query::{QueryForm, QueryParams};
use quorate_wire::xml::XmlElement;

use crate::clusters::cluster;
use crate::clusters::cluster::create::{check_free, zones};
use crate::clusters::snapshot::{describe_attributes, modify_attribute};
use crate::instance::StorageType;
use crate::instance::preloaded_records::id_of_kind;
use crate::request_param_tables::MULTI_AZ_CLUSTERS;
use crate::{HandlerResult, RdsError, RequestContext, Result, instance, refused, snapshot};

/// The names of parameters in requests for clusters, and their names in requests for instances.
const WORDS: [(&str, &str); 10] = [
    ("DBClusterIdentifier", "DBInstanceIdentifier"),
    ("NewDBClusterIdentifier", "NewDBInstanceIdentifier"),
    ("DBClusterInstanceClass", "DBInstanceClass"),
    ("DBClusterParameterGroupName", "DBParameterGroupName"),
    ("DatabaseName", "DBName"),
    ("DBClusterSnapshotIdentifier", "DBSnapshotIdentifier"),
    ("SnapshotIdentifier", "DBSnapshotIdentifier"),
    ("SourceDBClusterIdentifier", "SourceDBInstanceIdentifier"),
    ("SourceDbClusterResourceId", "SourceDbiResourceId"),
    ("RestoreToTime", "RestoreTime"),
];

/// The default `StorageType` of Multi-AZ DB clusters. DB instances have another default.
const STORAGE_TYPE_DEFAULT: &str = "gp3";

/// Carries out an action on a cluster, if it is about a Multi-AZ DB cluster; none where it is not.
pub(crate) async fn perform(
    action: &str,
    context: &RequestContext<'_>,
) -> Result<Option<Vec<XmlElement>>> {
    if !is_meant(action, context).await? {
        return Ok(None);
    }
    MULTI_AZ_CLUSTERS.check(&context.request)?;
    let done = carry_out(action, context).await;
    done.map(Some).map_err(as_cluster_error)
}

async fn is_meant(action: &str, context: &RequestContext<'_>) -> Result<bool> {
    let params = &context.params;
    let names_cluster = |name: &'static str| async move {
        let Some(name) = params.text(name) else {
            return Ok(false);
        };
        let id = id_of_cluster(&cluster::id_of(context, name));
        Ok::<_, RdsError>(context.read::<Instance>(&id).await?.is_some())
    };
    let names_snapshot = |name: &'static str| async move {
        let Some(name) = params.text(name) else {
            return Ok(false);
        };
        let id = id_of_cluster(&id_of_kind(context, "cluster-snapshot:", name));
        Ok::<_, RdsError>(context.read::<Snapshot>(&id).await?.is_some())
    };
    match action {
        "CreateDBCluster" | "RestoreDBClusterFromSnapshot" => {
            let engine = params.text("Engine").and_then(ApiEngine::find);
            Ok(engine.is_some_and(ApiEngine::has_multi_az_clusters))
        }
        "RestoreDBClusterToPointInTime" => {
            let by_name = names_cluster("SourceDBClusterIdentifier").await?;
            let id = params.text("SourceDbClusterResourceId");
            let instances: Vec<StoredRecord<Instance>> = context.catalog().view().list()?;
            let is_named = |i: &StoredRecord<Instance>| {
                let resource = &i.record.resource_id;
                i.record.cluster.is_some() && id.is_some_and(|id| resource.eq_ignore_ascii_case(id))
            };
            Ok(by_name || instances.iter().any(is_named))
        }
        "CopyDBClusterSnapshot" => names_snapshot("SourceDBClusterSnapshotIdentifier").await,
        "DeleteDBClusterSnapshot"
        | "DescribeDBClusterSnapshotAttributes"
        | "ModifyDBClusterSnapshotAttribute" => names_snapshot("DBClusterSnapshotIdentifier").await,
        "DescribeDBClusters" | "DescribeDBClusterSnapshots" | "DescribeDBClusterEndpoints" => {
            Ok(false)
        }
        _ => names_cluster("DBClusterIdentifier").await,
    }
}

async fn carry_out(action: &str, context: &RequestContext<'_>) -> HandlerResult {
    let form = translated(action, &context.params);
    let inner = &RequestContext {
        params: form.root(),
        of_cluster: true,
        ..context.clone()
    };
    match action {
        "CreateDBCluster" => {
            let class = context.params.text("DBClusterInstanceClass");
            if class.is_none() {
                let missing = "DBClusterInstanceClass is required.";
                return Err(RdsError::InvalidValue(missing.to_owned()));
            }
            check_new(context).await?;
            instance::create(inner).await
        }
        "RestoreDBClusterFromSnapshot" => {
            check_new(context).await?;
            snapshot::restore(inner).await
        }
        "RestoreDBClusterToPointInTime" => {
            check_new(context).await?;
            snapshot::restore_to_point_in_time(inner).await
        }
        "ModifyDBCluster" => {
            check_storage_type(context)?;
            if let Some(new_id) = context.params.text("NewDBClusterIdentifier") {
                check_free(context, &new_id.to_ascii_lowercase()).await?;
            }
            instance::modify(inner).await
        }
        "DeleteDBCluster" => instance::delete(inner).await,
        "RebootDBCluster" => instance::reboot(inner).await,
        "FailoverDBCluster" => fail_over(inner).await,
        "CreateDBClusterSnapshot" => snapshot::create(inner).await,
        "DeleteDBClusterSnapshot" => snapshot::delete(inner).await,
        "DescribeDBClusterSnapshotAttributes" => describe_attributes::<Snapshot>(inner).await,
        "ModifyDBClusterSnapshotAttribute" => modify_attribute::<Snapshot>(inner).await,
        "CopyDBClusterSnapshot" => refused("A snapshot of a Multi-AZ DB cluster cannot be copied."),
        "StopDBCluster" | "StartDBCluster" => Err(RdsError::InvalidClusterState(String::from(
            "A Multi-AZ DB cluster cannot be stopped or started.",
        ))),
        other => refused(format!("{other} isn't supported for Multi-AZ DB clusters.")),
    }
}

fn check_storage_type(context: &RequestContext<'_>) -> Result<()> {
    let params = &context.params;
    let kind = params.text("StorageType").map(StorageType::parse);
    if let Some(kind) = kind.transpose()?.filter(|kind| !kind.is_for_clusters()) {
        return refused(format!(
            "StorageType {} isn't supported for Multi-AZ DB clusters.",
            kind.as_str()
        ));
    }
    Ok(())
}

/// The checks of every request for a new cluster.
async fn check_new(context: &RequestContext<'_>) -> Result<()> {
    check_storage_type(context)?;
    let known = |text: &str| {
        let zone = text.parse::<ZoneName>().ok();
        let mut zones = context.region.zones.iter();
        let invalid = || RdsError::InvalidValue(format!("Invalid Availability Zone: {text}"));
        zones
            .find(|known| Some(*known) == zone.as_ref())
            .cloned()
            .ok_or_else(invalid)
    };
    zones(context, known)?;
    let name = context.params.required("DBClusterIdentifier")?;
    check_free(context, &name.to_ascii_lowercase()).await
}

/// Translates a request about a Multi-AZ DB cluster into one about an instance, adding the parameters that instance actions need.
fn translated(action: &str, params: &QueryParams<'_>) -> QueryForm {
    let mut more = Vec::new();
    if action == "CreateDBCluster" || action.starts_with("Restore") {
        more.push(("MultiAZ", "true"));
    }
    let names_storage = params.text("StorageType").or(params.text("Iops")).is_some();
    if action == "CreateDBCluster" && !names_storage {
        more.push(("StorageType", STORAGE_TYPE_DEFAULT));
    }
    let word = |name: &str| match (action, name) {
        ("RestoreDBClusterToPointInTime", "DBClusterIdentifier") => {
            Some("TargetDBInstanceIdentifier")
        }
        _ => Some(
            WORDS
                .iter()
                .find(|(of_clusters, _)| *of_clusters == name)?
                .1,
        ),
    };
    params.with_renamed(word, &more)
}

/// `FailoverDBCluster`: promotes the named reader, or else the synchronous standby.
async fn fail_over(context: &RequestContext<'_>) -> HandlerResult {
    let target = context.params.text("TargetDBInstanceIdentifier");
    let target = target.map(|name| id_of_kind(context, "db:", name));
    instance::change(context, |_, stored| {
        instance::require_available(stored)?;
        let mut record = stored.record.clone();
        let writer = record.topology.primary_zone();
        if let (Some(form), Some(target)) = (&mut record.cluster, &target) {
            let zone = form.zone_of(target).cloned();
            if zone.is_none() || zone == writer {
                return refused(format!("{target} is not a reader of this cluster."));
            }
            form.next_writer = zone;
        }
        record.order = Some(QueuedInstanceOperation::RebootWithFailover);
        record.status = InstanceStatus::Rebooting;
        Ok(record)
    })
    .await
}

/// Turns an error about an instance into the same error about a cluster.
fn as_cluster_error(error: RdsError) -> RdsError {
    use RdsError as E;
    match error {
        E::InstanceNotFound(name) => E::ClusterNotFound(name),
        E::InstanceAlreadyExists => E::ClusterAlreadyExists,
        E::InvalidInstanceState(why) => E::InvalidClusterState(reword_for_cluster(&why)),
        E::InvalidCombination(why) => E::InvalidCombination(reword_for_cluster(&why)),
        E::InvalidValue(why) => E::InvalidValue(reword_for_cluster(&why)),
        E::SnapshotNotFound(name) => E::ClusterSnapshotNotFound(name),
        E::SnapshotAlreadyExists(name) => E::ClusterSnapshotAlreadyExists(name),
        E::InvalidSnapshotState(why) => E::InvalidClusterSnapshotState(reword_for_cluster(&why)),
        E::ParameterGroupNotFound(name) => E::ClusterParameterGroupNotFound(name),
        other => other,
    }
}
