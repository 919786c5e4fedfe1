//! RDS's own condition keys.

use quorate_rds::clusters::model::{ClusterMember, ClusterSettings};
use quorate_rds::model::InstanceSettings;
use quorate_wire::call_permissions::{RequiredPermission, condition_keys};
use quorate_wire::model::OperationEnum;

use crate::model::{Op, member as m};
use crate::{RequestContext, Result};

/// The condition keys of an instance or cluster, as it is or as the request would have it.
#[derive(Default)]
pub(super) struct RdsConditionKeys {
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

impl RdsConditionKeys {
    pub(super) fn of_instance(it: &InstanceSettings) -> RdsConditionKeys {
        RdsConditionKeys {
            engine: Some(it.engine.clone()),
            name: it.db_name.clone(),
            is_encrypted: it.storage_encrypted,
            class: Some(it.class.clone()),
            size_gib: Some(it.allocated_storage_gib.into()),
            iops: it.iops.map(i64::from),
            is_multi_az: it.multi_az,
            is_public: it.publicly_accessible,
            manages_password: None,
        }
    }

    pub(super) fn of_cluster(it: &ClusterSettings) -> RdsConditionKeys {
        RdsConditionKeys {
            engine: Some(it.engine.clone()),
            name: it.database_name.clone(),
            is_encrypted: it.storage_encrypted,
            ..RdsConditionKeys::default()
        }
    }

    pub(super) fn of_member(cluster: &ClusterSettings, member: &ClusterMember) -> RdsConditionKeys {
        RdsConditionKeys {
            class: Some(member.class.clone()),
            is_public: member.publicly_accessible,
            ..RdsConditionKeys::of_cluster(cluster)
        }
    }

    /// The IAM condition keys of the instance or cluster that the request asks for. The engine, database name and encryption come
    /// from `known`, the existing resource or its source, if there is one.
    pub(super) fn requested(
        context: &RequestContext<'_>,
        known: Option<RdsConditionKeys>,
    ) -> Result<RdsConditionKeys> {
        let action = context.request.action;
        let params = &context.params;
        let text = |member| params.text(member).map(str::to_owned);
        let (name, class) = if action.contains("Cluster") {
            (m::DatabaseName, m::DBClusterInstanceClass)
        } else {
            (m::DBName, m::DBInstanceClass)
        };
        let base = known.unwrap_or(RdsConditionKeys {
            engine: params.text(m::Engine).map(str::to_ascii_lowercase),
            name: text(name),
            is_encrypted: params.flag(m::StorageEncrypted)?,
            ..RdsConditionKeys::default()
        });
        Ok(RdsConditionKeys {
            class: text(class).or(base.class),
            size_gib: params.integer(m::AllocatedStorage)?.or(base.size_gib),
            iops: params.integer(m::Iops)?.or(base.iops),
            is_multi_az: params
                .boolean(m::MultiAZ)?
                .unwrap_or(base.is_multi_az && action.starts_with("Modify")),
            is_public: params
                .boolean(m::PubliclyAccessible)?
                .unwrap_or(base.is_public),
            manages_password: params
                .boolean(m::ManageMasterUserPassword)?
                .or(params.text(m::MasterUserPassword).map(|_| false)),
            ..base
        })
    }

    /// The same, with the class that a request names, if it names one.
    pub(super) fn with_class(self, class: Option<&str>) -> RdsConditionKeys {
        RdsConditionKeys {
            class: class.map(str::to_owned).or(self.class),
            ..self
        }
    }

    pub(super) fn add_to(&self, need: RequiredPermission) -> RequiredPermission {
        need.key(condition_keys::rds::DatabaseEngine, &self.engine)
            .key(condition_keys::rds::DatabaseName, &self.name)
            .key(condition_keys::rds::StorageEncrypted, [self.is_encrypted])
            .key(condition_keys::rds::DatabaseClass, &self.class)
            .key(condition_keys::rds::StorageSize, self.size_gib)
            .key(condition_keys::rds::Piops, [self.iops.unwrap_or(0)])
            .key(condition_keys::rds::MultiAz, [self.is_multi_az])
            .key(condition_keys::rds::PubliclyAccessible, [self.is_public])
            .key(
                condition_keys::rds::ManageMasterUserPassword,
                self.manages_password,
            )
            .key(condition_keys::rds::Vpc, [true])
    }
}

/// Adds the condition keys that describe only the request, with their parameters' defaults.
pub(super) fn with_request_keys(
    need: RequiredPermission,
    action: Op,
    context: &RequestContext<'_>,
) -> Result<RequiredPermission> {
    let params = &context.params;
    let endpoint_type = params
        .text(m::EndpointType)
        .filter(|_| action == Op::CreateDBClusterEndpoint)
        .map(str::to_ascii_uppercase);
    let has_backups = action.signature().has(m::BackupTarget) || action == Op::CreateDBSnapshot;
    let backup_target = has_backups.then(|| params.text_or(m::BackupTarget, "region"));
    let switch = |member, default| -> Result<Option<bool>> {
        Ok(match action.signature().has(member) {
            true => Some(params.boolean(member)?.unwrap_or(default)),
            false => None,
        })
    };
    Ok(need
        .key(condition_keys::rds::EndpointType, endpoint_type)
        .key(condition_keys::rds::BackupTarget, backup_target)
        .key(
            condition_keys::rds::CopyOptionGroup,
            switch(m::CopyOptionGroup, false)?,
        )
        .key(
            condition_keys::rds::VpcNetworkingEnabled,
            switch(m::EnableVPCNetworking, true)?,
        ))
}
