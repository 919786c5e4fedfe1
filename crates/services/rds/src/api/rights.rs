//! The rights that each action needs. Source: the Service Authorization Reference for RDS.

use quorate_base::Arn;
use quorate_wire::access::{Depth, Need, is_among, pass_role};
use quorate_wire::query_rules::{Mention, Rule, mentions, with_request_tags};

use crate::api::clusters::multi_az;
use crate::api::instance::Fleet;
use crate::api::{Context, Result, invalid, tags};
use crate::clusters::model::{Cluster, ClusterSettings, ClusterSnapshot};
use crate::model::{Instance, Settings, Snapshot, cluster_named, id_of_cluster};

/// Besides the kinds of ARNs: `arn` is any of them, `id` a resource id, and `role` a role that is passed.
#[rustfmt::skip]
const RULES: &[Rule] = &[
    ("CreateDBInstance CreateDBInstanceReadReplica DescribeDBInstances ModifyDBInstance RebootDBInstance", "DBInstanceIdentifier=db"),
    ("StartDBInstance StopDBInstance PromoteReadReplica DeleteDBInstance RestoreDBInstanceFromDBSnapshot", "DBInstanceIdentifier=db"),
    ("AddRoleToDBInstance RemoveRoleFromDBInstance DescribeDBLogFiles DownloadDBLogFilePortion", "DBInstanceIdentifier=db"),
    ("DescribeDBInstanceAutomatedBackups", "DBInstanceIdentifier=db"),
    ("DeleteDBInstanceAutomatedBackup", "DbiResourceId=id"),
    ("RestoreDBInstanceToPointInTime",
        "TargetDBInstanceIdentifier=db SourceDBInstanceIdentifier=db SourceDbiResourceId=id SourceDBInstanceAutomatedBackupsArn=id"),
    ("StartDBInstanceAutomatedBackupsReplication StopDBInstanceAutomatedBackupsReplication", "SourceDBInstanceArn=db"),
    ("CreateDBSnapshot DescribeDBSnapshots DeleteDBSnapshot ModifyDBSnapshot DescribeDBSnapshotAttributes ModifyDBSnapshotAttribute",
        "DBSnapshotIdentifier=snapshot"),
    ("CopyDBSnapshot", "TargetDBSnapshotIdentifier=snapshot SourceDBSnapshotIdentifier=snapshot"),
    ("CreateDBCluster DescribeDBClusters ModifyDBCluster FailoverDBCluster StopDBCluster StartDBCluster",
        "DBClusterIdentifier=cluster"),
    ("RebootDBCluster DeleteDBCluster PromoteReadReplicaDBCluster AddRoleToDBCluster RemoveRoleFromDBCluster",
        "DBClusterIdentifier=cluster"),
    ("RestoreDBClusterFromSnapshot RestoreDBClusterToPointInTime DescribeDBClusterEndpoints", "DBClusterIdentifier=cluster"),
    ("EnableHttpEndpoint DisableHttpEndpoint StartActivityStream StopActivityStream", "ResourceArn=cluster"),
    ("CreateDBClusterEndpoint ModifyDBClusterEndpoint DeleteDBClusterEndpoint", "DBClusterEndpointIdentifier=cluster-endpoint"),
    ("CreateDBClusterSnapshot DescribeDBClusterSnapshots DeleteDBClusterSnapshot", "DBClusterSnapshotIdentifier=cluster-snapshot"),
    ("DescribeDBClusterSnapshotAttributes ModifyDBClusterSnapshotAttribute", "DBClusterSnapshotIdentifier=cluster-snapshot"),
    ("CopyDBClusterSnapshot", "TargetDBClusterSnapshotIdentifier=cluster-snapshot SourceDBClusterSnapshotIdentifier=cluster-snapshot"),
    ("CreateDBSubnetGroup DescribeDBSubnetGroups ModifyDBSubnetGroup DeleteDBSubnetGroup", "DBSubnetGroupName=subgrp"),
    ("CreateDBParameterGroup DescribeDBParameterGroups DescribeDBParameters", "DBParameterGroupName=pg"),
    ("ModifyDBParameterGroup ResetDBParameterGroup DeleteDBParameterGroup", "DBParameterGroupName=pg"),
    ("CopyDBParameterGroup", "TargetDBParameterGroupIdentifier=pg SourceDBParameterGroupIdentifier=pg"),
    ("CreateDBClusterParameterGroup DescribeDBClusterParameterGroups DescribeDBClusterParameters",
        "DBClusterParameterGroupName=cluster-pg"),
    ("ModifyDBClusterParameterGroup ResetDBClusterParameterGroup DeleteDBClusterParameterGroup",
        "DBClusterParameterGroupName=cluster-pg"),
    ("CopyDBClusterParameterGroup",
        "TargetDBClusterParameterGroupIdentifier=cluster-pg SourceDBClusterParameterGroupIdentifier=cluster-pg"),
    ("CreateOptionGroup DescribeOptionGroups ModifyOptionGroup DeleteOptionGroup", "OptionGroupName=og"),
    ("CreateEventSubscription DescribeEventSubscriptions ModifyEventSubscription DeleteEventSubscription", "SubscriptionName=es"),
    ("AddSourceIdentifierToSubscription RemoveSourceIdentifierFromSubscription", "SubscriptionName=es"),
    ("AddTagsToResource RemoveTagsFromResource ListTagsForResource", "ResourceName=arn"),
    ("DescribePendingMaintenanceActions ApplyPendingMaintenanceAction", "ResourceIdentifier=arn"),
    ("DescribeEngineDefaultParameters DescribeEngineDefaultClusterParameters DescribeOptionGroupOptions DescribeCertificates", ""),
    ("DescribeDBEngineVersions DescribeOrderableDBInstanceOptions DescribeEvents DescribeEventCategories DescribeGlobalClusters", ""),
    // Further resources of the actions above.
    ("CreateDBSnapshot", "DBInstanceIdentifier=db"),
    ("CreateDBInstance CreateDBClusterSnapshot CreateDBClusterEndpoint", "DBClusterIdentifier=cluster"),
    ("CreateDBInstanceReadReplica", "SourceDBInstanceIdentifier=db SourceDBClusterIdentifier=cluster"),
    ("CreateDBCluster", "ReplicationSourceIdentifier=db"),
    ("ModifyDBInstance", "NewDBInstanceIdentifier=db"),
    ("ModifyDBCluster", "NewDBClusterIdentifier=cluster DBInstanceParameterGroupName=pg"),
    ("StopDBInstance", "DBSnapshotIdentifier=snapshot>CreateDBSnapshot"),
    ("DeleteDBInstance", "FinalDBSnapshotIdentifier=snapshot>CreateDBSnapshot"),
    ("DeleteDBCluster", "FinalDBSnapshotIdentifier=cluster-snapshot>CreateDBClusterSnapshot"),
    ("RestoreDBInstanceFromDBSnapshot", "DBSnapshotIdentifier=snapshot DBClusterSnapshotIdentifier=cluster-snapshot"),
    ("RestoreDBClusterFromSnapshot", "SnapshotIdentifier=cluster-snapshot DBClusterSnapshotIdentifier=cluster-snapshot"),
    ("RestoreDBClusterToPointInTime", "SourceDBClusterIdentifier=cluster SourceDbClusterResourceId=id"),
    ("AddRoleToDBInstance AddRoleToDBCluster", "RoleArn=role"),
    (SET_INSTANCES, "DBParameterGroupName=pg OptionGroupName=og DBSubnetGroupName=subgrp MonitoringRoleArn=role"),
    (SET_CLUSTERS, "DBClusterParameterGroupName=cluster-pg DBSubnetGroupName=subgrp MonitoringRoleArn=role"),
];

const RESOURCES_MAX: usize = 16;
const SET_INSTANCES: &str = "CreateDBInstance CreateDBInstanceReadReplica ModifyDBInstance RestoreDBInstanceFromDBSnapshot RestoreDBInstanceToPointInTime";
const SET_CLUSTERS: &str =
    "CreateDBCluster ModifyDBCluster RestoreDBClusterFromSnapshot RestoreDBClusterToPointInTime";

/// Multi-AZ DB clusters use the handlers of instances. Those would read these members in place of the ones that were judged.
const NOT_OF_CLUSTERS: &str = "DBInstanceIdentifier NewDBInstanceIdentifier DBInstanceClass DBParameterGroupName DBName \
    DBSnapshotIdentifier SourceDBInstanceIdentifier SourceDbiResourceId SourceDBInstanceAutomatedBackupsArn \
    SourceDBSnapshotIdentifier TargetDBSnapshotIdentifier TargetDBInstanceIdentifier SnapshotIdentifier";

pub(super) async fn needs(context: &Context<'_>, depth: Depth) -> Result<Vec<Need>> {
    let (action, params) = (context.request.action, &context.params);
    let is_own = |member| {
        matches!(
            (action, member),
            ("FailoverDBCluster", "TargetDBInstanceIdentifier")
                | ("RestoreDBClusterFromSnapshot", "SnapshotIdentifier")
        )
    };
    let mut foreign = NOT_OF_CLUSTERS
        .split_whitespace()
        .filter(|member| action.contains("Cluster") && !is_own(*member));
    if let Some(member) = foreign.find(|member| params.raw(member).is_some()) {
        return invalid(format!("{member} is not a parameter of {action}."));
    }
    let (mut needs, mut facts) = (Vec::new(), None);
    let mentioned = mentions(RULES, action, params);
    if mentioned.len() > RESOURCES_MAX {
        return invalid(format!(
            "A request names at most {RESOURCES_MAX} resources."
        ));
    }
    for mention in mentioned {
        let action = format!("rds:{}", mention.action);
        needs.push(match (mention.kind, locate(context, mention)?) {
            ("", _) => Need::new(action, "*"),
            ("role", _) => pass_role(mention.name, "rds"),
            (_, None) => Need::anywhere(action),
            (_, Some(arn)) if depth == Depth::Resources || arn.region != context.region.name => {
                Need::new(action, arn.to_string()).with_unknown_keys()
            }
            (_, Some(arn)) => {
                let (kind, id) = arn.resource.split_once(':').unwrap_or_default();
                let tags = tags::of_resource(context, kind, id).await?;
                let pairs = || tags.iter().map(|tag| (&tag.key, &tag.value));
                if facts.is_none() {
                    facts = Facts::of_resource(context, kind, id).await?;
                }
                Need::new(action, arn.to_string())
                    .resource_tags(pairs())
                    .tags(&format!("rds:{kind}-tag"), pairs())
            }
        });
    }
    if is_among(action, SET_INSTANCES) || is_among(action, SET_CLUSTERS) {
        facts = Some(Facts::asked(context, facts)?);
    }
    let endpoint_type = params
        .text("EndpointType")
        .filter(|_| action == "CreateDBClusterEndpoint")
        .map(str::to_ascii_uppercase);
    let keyed = |need: Need| {
        facts.iter().fold(
            need.key("rds:EndpointType", &endpoint_type),
            |need, facts| facts.add_to(need),
        )
    };
    Ok(with_request_tags(
        needs.into_iter().map(keyed).collect(),
        "rds",
        action,
        params,
    )?)
}

/// The one ARN of a resource, however the request spells it. None for a resource id that no live resource has.
fn locate(
    context: &Context<'_>,
    Mention { kind, name, action }: Mention<'_>,
) -> Result<Option<Arn>> {
    let (view, id) = (context.catalog().view(), name.to_ascii_lowercase());
    let here = |resource| Arn {
        service: "rds".into(),
        region: context.region.name.clone(),
        account: context.account.clone(),
        resource,
    };
    if kind == "id" {
        let instance = view.find(|it: &Instance| it.resource_id == name)?;
        let cluster = view.find(|it: &Cluster| it.resource_id == name)?;
        let of_instance = instance.map(|it| {
            cluster_named(&it.id).map_or(format!("db:{}", it.id), |name| format!("cluster:{name}"))
        });
        return Ok(of_instance
            .or(cluster.map(|it| format!("cluster:{}", it.id)))
            .map(here));
    }
    if let Ok(arn) = id.parse::<Arn>() {
        return Ok(Some(Arn {
            region: arn.region,
            ..here(arn.resource)
        }));
    }
    // A cluster can also begin with an instance's snapshot.
    let is_of_instance = || {
        view.revision_of::<Snapshot>(&id).is_some()
            && view
                .revision_of::<ClusterSnapshot>(&id)
                .or(view.revision_of::<Snapshot>(&id_of_cluster(&id)))
                .is_none()
    };
    let kind = match kind {
        "cluster-snapshot" if action == "RestoreDBClusterFromSnapshot" && is_of_instance() => {
            "snapshot"
        }
        "arn" => "db",
        kind => kind,
    };
    Ok(Some(here(format!("{kind}:{id}"))))
}

/// The condition keys of an instance or cluster, as it is or as the request would have it.
#[derive(Default)]
struct Facts {
    engine: Option<String>,
    name: Option<String>,
    is_encrypted: bool,
    class: Option<String>,
    size_gib: Option<i64>,
    iops: Option<i64>,
    is_multi_az: bool,
    is_public: bool,
    manages_password: Option<bool>,
}

impl Facts {
    async fn of_resource(context: &Context<'_>, kind: &str, id: &str) -> Result<Option<Facts>> {
        let view = context.catalog().view();
        let of_instance = |it: &Settings| Facts {
            engine: Some(it.engine.clone()),
            name: it.db_name.clone(),
            is_encrypted: it.storage_encrypted,
            class: Some(it.class.clone()),
            size_gib: Some(it.allocated_storage_gib.into()),
            iops: it.iops.map(i64::from),
            is_multi_az: it.multi_az,
            is_public: it.publicly_accessible,
            manages_password: None,
        };
        let of_cluster = |it: &ClusterSettings| Facts {
            engine: Some(it.engine.clone()),
            name: it.database_name.clone(),
            is_encrypted: it.storage_encrypted,
            ..Facts::default()
        };
        let instance = |id: &str| {
            view.read::<Instance>(id)
                .map(|found| found.map(|it| of_instance(&it.record.settings)))
        };
        let snapshot = |id: &str| {
            view.read::<Snapshot>(id)
                .map(|found| found.map(|it| of_instance(&it.record.settings)))
        };
        Ok(match kind {
            "db" => {
                let fleet = Fleet::read(context).await?;
                let member = fleet.members().find(|(_, name, _)| *name == id);
                let of_member = member.map(|(cluster, _, it)| Facts {
                    class: Some(it.class.clone()),
                    is_public: it.publicly_accessible,
                    ..of_cluster(&cluster.record.settings)
                });
                of_member.or(instance(
                    multi_az::member(&fleet, id).map_or(id, |cluster| &cluster.id),
                )?)
            }
            "cluster" => view
                .read::<Cluster>(id)?
                .map(|it| of_cluster(&it.record.settings))
                .or(instance(&id_of_cluster(id))?),
            "snapshot" => snapshot(id)?,
            "cluster-snapshot" => view
                .read::<ClusterSnapshot>(id)?
                .map(|it| of_cluster(&it.record.settings))
                .or(snapshot(&id_of_cluster(id))?),
            _ => None,
        })
    }

    /// Engine, name and encryption come from the resource or its source, where there is one.
    fn asked(context: &Context<'_>, known: Option<Facts>) -> Result<Facts> {
        let (action, params) = (context.request.action, &context.params);
        let text = |member| params.text(member).map(str::to_owned);
        let (name, class) = if action.contains("Cluster") {
            ("DatabaseName", "DBClusterInstanceClass")
        } else {
            ("DBName", "DBInstanceClass")
        };
        let base = known.unwrap_or(Facts {
            engine: params.text("Engine").map(str::to_ascii_lowercase),
            name: text(name),
            is_encrypted: params.flag("StorageEncrypted")?,
            ..Facts::default()
        });
        Ok(Facts {
            class: text(class).or(base.class),
            size_gib: params.integer("AllocatedStorage")?.or(base.size_gib),
            iops: params.integer("Iops")?.or(base.iops),
            is_multi_az: params
                .boolean("MultiAZ")?
                .unwrap_or(base.is_multi_az && action.starts_with("Modify")),
            is_public: params
                .boolean("PubliclyAccessible")?
                .unwrap_or(base.is_public),
            manages_password: params
                .boolean("ManageMasterUserPassword")?
                .or(params.text("MasterUserPassword").map(|_| false)),
            ..base
        })
    }

    fn add_to(&self, need: Need) -> Need {
        need.key("rds:DatabaseEngine", &self.engine)
            .key("rds:DatabaseName", &self.name)
            .key("rds:StorageEncrypted", [self.is_encrypted])
            .key("rds:DatabaseClass", &self.class)
            .key("rds:StorageSize", self.size_gib)
            .key("rds:Piops", [self.iops.unwrap_or(0)])
            .key("rds:MultiAz", [self.is_multi_az])
            .key("rds:PubliclyAccessible", [self.is_public])
            .key("rds:ManageMasterUserPassword", self.manages_password)
            .key("rds:Vpc", [true])
    }
}
