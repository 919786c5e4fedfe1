//! `ModifyDBCluster`.

use std::collections::BTreeMap;

use quorate_control::{EndpointAddress, StoredRecord, Txn, retry};
use quorate_rds::clusters::model::{Cluster, ClusterMajorUpgrade, ClusterStatus};
use quorate_rds::clusters::record_changes::{self, writer_endpoint_id};
use quorate_rds::model::PasswordVerifier;
use quorate_rds::offerings::{EngineProgram, version_asked};

use crate::clusters::cluster::create::check_free;
use crate::clusters::cluster::lifecycle::require_available;
use crate::clusters::cluster::{find, major_upgrade, minor_upgrade, xml};
use crate::clusters::{parameter_group, serverless};
use crate::global::require_no_member;
use crate::instance::{RegionDatabaseRecords, iam_auth, time_windows, validation};
use crate::master_secret::ManagedPasswordChange;
use crate::request_param_tables::AURORA_CLUSTERS;
use crate::{
    HandlerResult, RdsError, RequestContext, Result, endpoint_allocation, identifier,
    stored_option_checks,
};

/// The parameters of a `ModifyDBCluster` request that can be validated without reading the cluster.
#[derive(Clone, Default)]
struct ModifyClusterRequest {
    apply_now: bool,
    password: Option<String>,
    endpoint: Option<EndpointAddress>,
    other_endpoints: BTreeMap<String, EndpointAddress>,
    new_id: Option<String>,
    parameter_group: Option<String>,
    engine_version: Option<String>,
    /// Whether the cluster's installed engine version also substitutes for the requested one, so that only the reported version
    /// changes.
    stands_in: bool,
    upgrade: Option<ClusterMajorUpgrade>,
    minor_version: Option<String>,
}

/// `ModifyDBCluster`.
pub(crate) async fn modify(context: &RequestContext<'_>) -> HandlerResult {
    let params = &context.params;
    let name = params.required("DBClusterIdentifier")?;
    let mut wanted = requested(context)?;
    if let Some(port) = validation::port(params, "Port")? {
        let StoredRecord { id, record, .. } = find(context, name).await?;
        let cluster = record;
        let present = cluster.endpoints.writer;
        let pending = cluster.pending.endpoint;
        wanted.endpoint = Some(endpoint_allocation::other_port(
            context, present, pending, port,
        )?);
        wanted.other_endpoints =
            endpoint_allocation::others_of_cluster(context, &id, &cluster, port);
    }
    let version = find(context, name).await?.record.settings.engine_version;
    iam_auth::check(context, &version).await?;
    retry(|| async {
        let stored = find(context, name).await?;
        require_available(&stored)?;
        let mut wanted = wanted.clone();
        let mut groups = Txn::new();
        let view = StoredRecord {
            record: stored.record.as_restored(),
            ..stored.clone()
        };
        if major_upgrade::is_relabelled(context, &view.record).await? {
            wanted.stands_in = true;
        } else if let Some((upgrade, held)) = major_upgrade::requested(context, &view).await? {
            // The version and parameter group change only after the major upgrade has converted the data.
            (wanted.engine_version, wanted.parameter_group) = (None, None);
            (wanted.upgrade, groups) = (Some(upgrade), held);
        } else if let Some(version) = minor_upgrade::requested(context, &view.record).await? {
            (wanted.engine_version, wanted.minor_version) = (None, Some(version));
        }
        let settings = &stored.record.settings;
        let program = EngineProgram::of_version(&settings.engine_version);
        let master = ("cluster", settings.master_username.as_str());
        let secret = settings.master_secret.as_ref();
        let master = ManagedPasswordChange::requested(context, secret, master, program).await?;
        if master.secret.is_some() {
            require_no_member(&stored.record)?;
        }
        let password = wanted.password.as_ref().map(|text| program.verifier(text));
        let verifier = password.or_else(|| master.verifier.clone());
        if verifier.is_some() && stored.record.replicates.is_some() {
            return Err(RdsError::InvalidClusterState(format!(
                "DbCluster {} is a read replica: it uses the master password of its source.",
                stored.id
            )));
        }
        let txn = master.add_to(resolve_references(context, groups, &view, &wanted).await?);
        let mut cluster = stored.record.clone();
        let settings = &mut cluster.settings;
        let pending = &mut cluster.pending;
        AURORA_CLUSTERS.modify(&context.request, settings, pending)?;
        stored_option_checks::change(context, &settings.engine, &mut settings.recorded)?;
        time_windows::change(context, settings)?;
        serverless::change(context, settings).await?;
        settings.master_secret = master.secret;
        plan(&wanted, verifier, &mut cluster);
        let txn = record_changes::change_in(txn, &stored, &cluster);
        context.commit(txn).await?;
        Ok(vec![xml::db_cluster(context, &stored.id, &cluster)])
    })
    .await
}

fn requested(context: &RequestContext<'_>) -> Result<ModifyClusterRequest> {
    let params = &context.params;
    let password = params.text("MasterUserPassword");
    password.map(validation::password).transpose()?;
    let new_id = identifier::other_id(params, "NewDBClusterIdentifier")?;
    let text = |name: &str| params.text(name).map(str::to_owned);
    Ok(ModifyClusterRequest {
        apply_now: params.flag("ApplyImmediately")?,
        password: password.map(str::to_owned),
        new_id,
        parameter_group: text("DBClusterParameterGroupName"),
        engine_version: text("EngineVersion"),
        ..ModifyClusterRequest::default()
    })
}

/// Validates the request's references to other records, and returns the transaction conditions that keep them valid.
async fn resolve_references(
    context: &RequestContext<'_>,
    mut txn: Txn,
    stored: &StoredRecord<Cluster>,
    requested: &ModifyClusterRequest,
) -> Result<Txn> {
    let cluster = &stored.record;
    if let Some(name) = &requested.parameter_group {
        let settings = &cluster.settings;
        let engine = &settings.engine;
        let version = &settings.engine_version;
        let group = parameter_group::for_version(context, name, engine, version).await?;
        txn = txn.hold(&group.stored);
    }
    if let Some(new_id) = requested.new_id.as_ref().filter(|id| **id != stored.id) {
        if cluster.pending.new_id.as_ref() != Some(new_id) {
            check_free(context, new_id).await?;
        }
        txn = txn.require_absent::<Cluster>(new_id);
    }
    if let Some(at) = requested.endpoint {
        let own = writer_endpoint_id(&stored.id);
        let fleet = RegionDatabaseRecords::read(context).await?;
        txn = endpoint_allocation::claim_other(context, &fleet, txn, &own, at).await?;
    }
    Ok(txn)
}

/// Applies the immediate changes to the cluster's settings, and makes the rest pending.
fn plan(
    requested: &ModifyClusterRequest,
    verifier: Option<PasswordVerifier>,
    record: &mut Cluster,
) {
    let settings = &mut record.settings;
    if let Some(version) = &requested.engine_version {
        settings.version_asked = version_asked(&settings.engine_version, Some(version))
            .or_else(|| requested.stands_in.then(|| version.clone()));
    }
    if let Some(name) = &requested.parameter_group {
        settings.parameter_group = name.to_ascii_lowercase();
    }

    let pending = &mut record.pending;
    pending.apply_now |= requested.apply_now;
    if verifier.is_some() {
        // A password change never waits for the maintenance window.
        pending.master_verifier = verifier;
        record.status = ClusterStatus::ResettingMasterCredentials;
    }
    if requested.new_id.is_some() {
        pending.new_id.clone_from(&requested.new_id);
    }
    if requested.engine_version.is_some()
        || requested.upgrade.is_some()
        || requested.minor_version.is_some()
    {
        pending.upgrade.clone_from(&requested.upgrade);
        pending.minor_version.clone_from(&requested.minor_version);
    }
    let present = record.endpoints.writer;
    if let Some(at) = requested.endpoint.filter(|at| *at != present) {
        // A port change never waits for the maintenance window.
        pending.endpoint = Some(at);
        pending
            .other_endpoints
            .clone_from(&requested.other_endpoints);
        record.status = ClusterStatus::Modifying;
    }
    if pending.is_empty() {
        pending.apply_now = false;
    } else if pending.apply_now {
        record.status = if pending.new_id.is_some() {
            ClusterStatus::Renaming
        } else if pending.master_verifier.is_some() {
            ClusterStatus::ResettingMasterCredentials
        } else if pending.upgrade.is_some() || pending.minor_version.is_some() {
            ClusterStatus::Upgrading
        } else {
            ClusterStatus::Modifying
        };
    }
}
