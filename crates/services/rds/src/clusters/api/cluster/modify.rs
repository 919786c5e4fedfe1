//! `ModifyDBCluster`.

use std::collections::BTreeMap;

use quorate_control::{EndpointAddress, Stored, Txn, retry};
use quorate_wire::xml::Element;

use crate::api::context::Context;
use crate::api::error::RdsError;
use crate::api::instance::{Fleet, check, tokens, window};
use crate::api::{identifier, ports, recorded};
use crate::catalogue::{Program, version_asked};
use crate::clusters::api::cluster::create::{check_free, retention_days};
use crate::clusters::api::cluster::lifecycle::require_available;
use crate::clusters::api::cluster::{find, minor_upgrade, offered, shape, upgrade};
use crate::clusters::api::parameter_group;
use crate::clusters::model::{Cluster, ClusterStatus, ClusterUpgrade};
use crate::clusters::records::{self, writer_endpoint_id};
use crate::model::PasswordVerifier;
use crate::secrets::MasterChange;

/// What a request asks that can be checked by itself.
#[derive(Clone)]
struct Asked {
    apply_now: bool,
    password: Option<String>,
    endpoint: Option<EndpointAddress>,
    other_endpoints: BTreeMap<String, EndpointAddress>,
    new_id: Option<String>,
    parameter_group: Option<String>,
    backup_retention_days: Option<u32>,
    backup_window: Option<String>,
    maintenance_window: Option<String>,
    storage_type: Option<String>,
    copy_tags_to_snapshot: Option<bool>,
    deletion_protection: Option<bool>,
    security_groups: Option<Vec<String>>,
    engine_version: Option<String>,
    iam_authentication: Option<bool>,
    upgrade: Option<ClusterUpgrade>,
    minor_version: Option<String>,
}

/// `ModifyDBCluster`.
pub(crate) async fn modify(context: &Context<'_>) -> Result<Vec<Element>, RdsError> {
    let params = &context.params;
    let name = params.required("DBClusterIdentifier")?;
    let mut asked = asked(context)?;
    if let Some(port) = check::port(params, "Port")? {
        let Stored { id, record, .. } = find(context, name).await?;
        let cluster = record;
        let (present, pending) = (cluster.endpoints.writer, cluster.pending.endpoint);
        asked.endpoint = Some(ports::other_port(context, present, pending, port)?);
        asked.other_endpoints = ports::others_of_cluster(context, &id, &cluster, port);
    }
    let version = find(context, name).await?.record.settings.engine_version;
    asked.iam_authentication = tokens::asked(context, &version).await?;
    retry(|| async {
        let stored = find(context, name).await?;
        require_available(&stored)?;
        let mut asked = asked.clone();
        let mut groups = Txn::new();
        if let Some((upgrade, held)) = upgrade::asked(context, &stored).await? {
            // Version and group wait until the data is of that version.
            (asked.engine_version, asked.parameter_group) = (None, None);
            (asked.upgrade, groups) = (Some(upgrade), held);
        } else if let Some(version) = minor_upgrade::asked(context, &stored.record).await? {
            (asked.engine_version, asked.minor_version) = (None, Some(version));
        }
        let settings = &stored.record.settings;
        let program = Program::of_version(&settings.engine_version);
        let master = ("cluster", settings.master_username.as_str());
        let secret = settings.master_secret.as_ref();
        let master = MasterChange::asked(context, secret, master, program).await?;
        let password = asked.password.as_ref().map(|text| program.verifier(text));
        let verifier = password.or_else(|| master.verifier.clone());
        if verifier.is_some() && stored.record.replicates.is_some() {
            return Err(RdsError::InvalidClusterState(format!(
                "DbCluster {} is a read replica: it uses the master password of its source.",
                stored.id
            )));
        }
        let txn = master.add_to(refer(context, groups, &stored, &asked).await?);
        let mut cluster = planned(&asked, verifier, &stored.record)?;
        let settings = &mut cluster.settings;
        settings.master_secret = master.secret;
        settings.recorded = recorded::asked(context, &settings.engine, &settings.recorded)?;
        let txn = records::change_in(txn, &stored, &cluster);
        context.catalog().commit(txn).await?;
        Ok(vec![shape::db_cluster(context, &stored.id, &cluster)])
    })
    .await
}

fn asked(context: &Context<'_>) -> Result<Asked, RdsError> {
    let params = &context.params;
    offered::check(context)?;
    if params.text("DBSubnetGroupName").is_some() {
        return Err(RdsError::InvalidCombination(String::from(
            "The DBSubnetGroupName of a DB cluster cannot be changed here.",
        )));
    }
    let password = params.text("MasterUserPassword");
    password.map(check::password).transpose()?;
    let new_id = params
        .text("NewDBClusterIdentifier")
        .map(|text| identifier::cluster_id("NewDBClusterIdentifier", text))
        .transpose()?;
    let text = |name: &str| params.text(name).map(str::to_owned);
    Ok(Asked {
        apply_now: params.boolean("ApplyImmediately")?.unwrap_or(false),
        password: password.map(str::to_owned),
        endpoint: None,
        other_endpoints: BTreeMap::new(),
        new_id,
        parameter_group: text("DBClusterParameterGroupName"),
        backup_retention_days: retention_days(context)?,
        backup_window: text("PreferredBackupWindow"),
        maintenance_window: text("PreferredMaintenanceWindow"),
        storage_type: text("StorageType"),
        copy_tags_to_snapshot: params.boolean("CopyTagsToSnapshot")?,
        deletion_protection: params.boolean("DeletionProtection")?,
        security_groups: check::security_groups(params)?,
        engine_version: text("EngineVersion"),
        iam_authentication: None,
        upgrade: None,
        minor_version: None,
    })
}

/// Checks what refers to other records, and gives the conditions under which that stays true.
async fn refer(
    context: &Context<'_>,
    mut txn: Txn,
    stored: &Stored<Cluster>,
    asked: &Asked,
) -> Result<Txn, RdsError> {
    let cluster = &stored.record;
    if let Some(name) = &asked.parameter_group {
        let settings = &cluster.settings;
        let (engine, version) = (&settings.engine, &settings.engine_version);
        let group = parameter_group::for_version(context, name, engine, version).await?;
        if let Some(group) = &group.stored {
            txn = txn.replace(group, &group.record);
        }
    }
    if let Some(new_id) = asked.new_id.as_ref().filter(|id| **id != stored.id) {
        if cluster.pending.new_id.as_ref() != Some(new_id) {
            check_free(context, new_id).await?;
        }
        txn = txn.require_absent::<Cluster>(new_id);
    }
    if let Some(at) = asked.endpoint {
        let own = writer_endpoint_id(&stored.id);
        let fleet = Fleet::read(context).await?;
        txn = ports::claim_other(context, &fleet, txn, &own, at).await?;
    }
    Ok(txn)
}

/// The cluster with what takes effect at once in its settings, and the rest waiting.
fn planned(
    asked: &Asked,
    verifier: Option<PasswordVerifier>,
    cluster: &Cluster,
) -> Result<Cluster, RdsError> {
    let mut record = cluster.clone();
    let settings = &mut record.settings;
    let (backup, maintenance) = window::checked(
        asked
            .backup_window
            .as_deref()
            .unwrap_or(&settings.backup_window),
        asked
            .maintenance_window
            .as_deref()
            .unwrap_or(&settings.maintenance_window),
    )?;
    settings.backup_window = backup;
    settings.maintenance_window = maintenance;
    if let Some(version) = &asked.engine_version {
        settings.version_asked = version_asked(&settings.engine_version, Some(version));
    }
    set(&mut settings.parameter_group, lower(&asked.parameter_group));
    set(
        &mut settings.backup_retention_days,
        asked.backup_retention_days,
    );
    set(&mut settings.storage_type, asked.storage_type.clone());
    set(
        &mut settings.copy_tags_to_snapshot,
        asked.copy_tags_to_snapshot,
    );
    set(&mut settings.deletion_protection, asked.deletion_protection);
    set(&mut settings.security_groups, asked.security_groups.clone());
    let pending = &mut record.pending;
    pending.apply_now |= asked.apply_now;
    if verifier.is_some() {
        pending.master_verifier = verifier;
    }
    if asked.new_id.is_some() {
        pending.new_id.clone_from(&asked.new_id);
    }
    if let Some(on) = asked.iam_authentication {
        // Asking for what is in force takes a waiting change back.
        pending.iam_authentication = Some(on).filter(|on| *on != settings.iam_authentication);
    }
    if asked.engine_version.is_some() || asked.upgrade.is_some() || asked.minor_version.is_some() {
        pending.upgrade.clone_from(&asked.upgrade);
        pending.minor_version.clone_from(&asked.minor_version);
    }
    let present = cluster.endpoints.writer;
    if let Some(at) = asked.endpoint.filter(|at| *at != present) {
        // A port never waits.
        pending.endpoint = Some(at);
        pending.other_endpoints.clone_from(&asked.other_endpoints);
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
    Ok(record)
}

fn lower(name: &Option<String>) -> Option<String> {
    name.as_ref().map(|name| name.to_ascii_lowercase())
}

fn set<T>(to: &mut T, by: Option<T>) {
    if let Some(by) = by {
        *to = by;
    }
}
