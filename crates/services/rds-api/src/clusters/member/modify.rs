//! `ModifyDBInstance` and `RebootDBInstance` of a member.

use quorate_control::{Txn, retry};
use quorate_rds::clusters::model::{MemberIdentifierIndex, QueuedMemberOperation};
use quorate_rds::model::{Instance, InstanceStatus};
use quorate_rds::offerings::matches_version;
use quorate_wire::query::QueryParams;

use crate::clusters::member::create::{check_like_cluster, require_running};
use crate::clusters::member::lookup::{MemberWithCluster, change, find, write};
use crate::instance::create::{hold_parameter_group, parameter_group_for};
use crate::instance::{RegionDatabaseRecords, time_windows};
use crate::request_param_tables::AURORA_INSTANCES;
use crate::{
    HandlerResult, RdsError, RequestContext, Result, identifier, refused, stored_option_checks,
};

/// Handles `ModifyDBInstance` for an instance of an Aurora cluster.
pub(crate) async fn modify(context: &RequestContext<'_>) -> HandlerResult {
    let params = &context.params;
    let new_id = identifier::other_id(params, "NewDBInstanceIdentifier")?;
    let apply_now = params.flag("ApplyImmediately")?;
    retry(|| async {
        let fleet = RegionDatabaseRecords::read(context).await?;
        let found = find(context, &fleet)?;
        let settings = &found.cluster.record.settings;
        let engine = &settings.engine;
        let version = &settings.engine_version;
        require_version(params, version)?;
        require_available(&found)?;
        check_like_cluster(params, found.cluster)?;
        let mut member = found.member.clone();
        let mut txn = Txn::new();
        if let Some(name) = params.text("DBParameterGroupName") {
            member.parameter_group = parameter_group_for(context, name, engine, version).await?;
            txn = hold_parameter_group(context, txn, &member.parameter_group).await?;
        }
        let window = params.text_or("PreferredMaintenanceWindow", &member.maintenance_window);
        (_, member.maintenance_window) = time_windows::checked(&settings.backup_window, window)?;
        let mut pending = member.pending.clone();
        AURORA_INSTANCES.modify(&context.request, &mut member, &mut pending)?;
        stored_option_checks::change(context, engine, &mut member.recorded)?;
        if new_id.is_some() {
            // Requesting the current identifier cancels a pending rename.
            pending.new_id = new_id.clone().filter(|id| id != found.id);
        }
        if let Some(id) = &pending.new_id
            && pending.new_id != member.pending.new_id
        {
            if fleet.is_taken(id) {
                return Err(RdsError::InstanceAlreadyExists);
            }
            txn = txn.require_absent::<Instance>(id);
            txn = txn.require_absent::<MemberIdentifierIndex>(id);
        }
        pending.apply_now = !pending.is_empty() && (pending.apply_now || apply_now);
        if pending.apply_now && pending.new_id.is_some() {
            member.status = InstanceStatus::Renaming;
        }
        member.pending = pending;
        write(context, &found, member, txn).await
    })
    .await
}

fn require_version(params: &QueryParams<'_>, version: &str) -> Result<()> {
    match params.text("EngineVersion") {
        Some(requested) if !matches_version(version, requested) => refused(
            "The specified DB Instance is a member of a cluster. Modify engine version for the DB Cluster using the \
             ModifyDbCluster API",
        ),
        _ => Ok(()),
    }
}

/// `RebootDBInstance` of a cluster member: its engine restarts in place.
pub(crate) async fn reboot(context: &RequestContext<'_>) -> HandlerResult {
    if context.params.flag("ForceFailover")? {
        return refused(
            "ForceFailover cannot be specified for DB instances of a DB cluster: use FailoverDBCluster.",
        );
    }
    change(context, |found, member| {
        if found.member.status != InstanceStatus::Available {
            return Err(RdsError::InvalidInstanceState(String::from(
                "Instance cannot currently reboot due to an in-progress management operation.",
            )));
        }
        require_running(found.cluster)?;
        member.order = Some(QueuedMemberOperation::Reboot);
        member.status = InstanceStatus::Rebooting;
        Ok(())
    })
    .await
}

fn require_available(found: &MemberWithCluster<'_>) -> Result<()> {
    require_running(found.cluster)?;
    if matches!(
        found.member.status,
        InstanceStatus::Available | InstanceStatus::Failed | InstanceStatus::IncompatibleParameters
    ) {
        return Ok(());
    }
    Err(RdsError::InvalidInstanceState(String::from(
        "Database instance is not in available state.",
    )))
}
