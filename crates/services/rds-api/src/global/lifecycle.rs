//! `CreateGlobalCluster`, `ModifyGlobalCluster`, `DeleteGlobalCluster`, and tags.

use std::collections::BTreeMap;

use quorate_base::UnixMillis;
use quorate_control::{StoredRecord, Txn, retry};
use quorate_rds::blue_green::{BlueGreenDatabase, BlueGreenDeployment};
use quorate_rds::clusters::model::{Cluster, ClusterSettings, WriteHistoryId};
use quorate_rds::clusters::record_changes;
use quorate_rds::global::GlobalCluster;
use quorate_rds::model::{HostEngineList, Tag, resource_id};
use quorate_rds::offerings::{ApiEngine, EngineProgram, requested_major};
use quorate_wire::tags::check_tag_count;

use super::describe::{IDENTIFIER, copies, find, named, reply};
use super::members::{NO_MANAGED_PASSWORD, enroll, membership};
use crate::clusters::cluster::{self, lifecycle::require_available};
use crate::engines::AvailableEngines;
use crate::instance::validation;
use crate::{
    HandlerResult, RdsError, RequestContext, Result, cross_version_restore, endpoint_allocation,
    identifier, invalid, refused,
};

const OF_SOURCE: [&str; 3] = ["Engine", "EngineVersion", "DatabaseName"];
/// Terraform's provider upgrades each member after "doesn't support minor version upgrades", and its older versions after "only
/// supports Major Version Upgrades". It retries any other error until its timeout.
const NO_MINOR_UPGRADE: &str = "ModifyGlobalCluster doesn't support minor version upgrades: at AWS it only supports Major Version Upgrades. Call ModifyDBCluster for each member.";
const NO_MAJOR_UPGRADE: &str = "A global cluster has its primary's version. Remove the secondaries, upgrade the primary with ModifyDBCluster, and add new ones.";
const PROTECTED: &str =
    "Cannot delete protected Global Cluster, please disable deletion protection and try again.";

pub(crate) async fn create(context: &RequestContext<'_>) -> HandlerResult {
    let params = &context.params;
    let name = identifier::new_id(params, IDENTIFIER)?;
    let id = resource_id("cluster");
    let here = &context.region.name;
    cross_version_restore::require_switchovers(context).await?;
    let global = retry(|| async {
        // Global clusters' catalog records are not keyed by name. So rewrite an unrelated record, the first host's, to make
        // concurrent creations with one name conflict.
        let mut txn = Txn::new().hold(context.list::<HostEngineList>().await?.first());
        require_free(context, &name).await?;
        let source = source(context).await?;
        let settings = match &source {
            Some(it) => it.record.settings.clone(),
            None => settings(context).await?,
        };
        let mut global = GlobalCluster {
            name: name.clone(),
            engine_version: settings.reported_version().to_owned(),
            engine: settings.engine,
            database_name: settings.database_name,
            storage_encrypted: settings.storage_encrypted,
            deletion_protection: params.flag("DeletionProtection")?,
            lifecycle_support: params
                .text_or("EngineLifecycleSupport", "open-source-rds-extended-support")
                .to_owned(),
            tags: context.tags()?,
            home: here.clone(),
            history: WriteHistoryId {
                since: UnixMillis::now(),
                region: here.clone(),
            },
            term: 0,
            version: 0,
            members: BTreeMap::new(),
            transition: None,
            fork: None,
            news: None,
            is_deleted: false,
        };
        if let Some(source) = source {
            enroll(&mut global, here, &source.id);
            let primary = Cluster {
                global: Some(membership(context, &id, &global, &source.record)?),
                ..source.record.clone()
            };
            txn = endpoint_allocation::claim_of_cluster(
                context,
                record_changes::change_in(txn, &source, &primary),
                &source.id,
                &primary,
            )
            .await?;
        }
        context
            .commit(txn.insert(&id, &global))
            .await
            .map(|_| global)
    })
    .await?;
    reply(context, &id, global).await
}

async fn require_free(context: &RequestContext<'_>, name: &str) -> Result<()> {
    named(context, name).await?.map_or(Ok(()), |_| {
        Err(RdsError::GlobalClusterAlreadyExists(name.to_owned()))
    })
}

async fn source(context: &RequestContext<'_>) -> Result<Option<StoredRecord<Cluster>>> {
    let Some(name) = context.params.text("SourceDBClusterIdentifier") else {
        return Ok(None);
    };
    if let Some(parameter) = OF_SOURCE
        .iter()
        .find(|it| context.params.text(it).is_some())
    {
        return refused(format!(
            "{parameter} cannot be specified with SourceDBClusterIdentifier: the global cluster inherits it."
        ));
    }
    let stored = cluster::find(context, name).await?;
    require_available(&stored)?;
    if context.params.flag("StorageEncrypted")? && !stored.record.settings.storage_encrypted {
        return refused("StorageEncrypted cannot be specified for a source that is not encrypted.");
    }
    if stored.record.settings.master_secret.is_some() {
        return refused(NO_MANAGED_PASSWORD);
    }
    let view = context.catalog().view();
    let side = BlueGreenDatabase::Cluster(stored.clone());
    if side.is_replica()
        || side.has_other_followers(view)?
        || !view
            .lookup(side.resource_id(), |_: &BlueGreenDeployment| true)?
            .is_empty()
    {
        return Err(RdsError::InvalidClusterState(format!(
            "DbCluster {} is a replica, has replica clusters, or is in a global cluster or a blue/green deployment.",
            stored.id
        )));
    }
    Ok(Some(stored))
}

/// The settings of a global cluster without a source.
async fn settings(context: &RequestContext<'_>) -> Result<ClusterSettings> {
    let params = &context.params;
    let Some(requested) = params.text("Engine") else {
        return invalid(
            "When creating standalone global cluster, value for engineName should be specified",
        );
    };
    let Some(engine) = ApiEngine::find(requested).filter(|it| it.is_clusters()) else {
        return invalid(format!(
            "Invalid DB engine for a global cluster: {requested}"
        ));
    };
    let engines = AvailableEngines::read(context).await?;
    let engine_version = engines.resolve(context, engine, params.text("EngineVersion"))?;
    let database = params.text("DatabaseName");
    database
        .map(|name| validation::db_name(EngineProgram::of_version(&engine_version), name))
        .transpose()?;
    Ok(ClusterSettings {
        engine: engine.name().to_owned(),
        version_asked: engines.reported_version(
            engine,
            &engine_version,
            params.text("EngineVersion"),
        ),
        engine_version,
        database_name: database.map(str::to_owned),
        storage_encrypted: params.flag("StorageEncrypted")?,
        ..ClusterSettings::default()
    })
}

pub(super) fn require_settled(global: &GlobalCluster) -> Result<()> {
    match global.status() {
        "available" => Ok(()),
        status => Err(RdsError::InvalidGlobalClusterState(format!(
            "Global cluster {} is in {status} state.",
            global.name
        ))),
    }
}

/// Changes the request's global cluster in the primary's (home) region, which owns the record.
pub(super) async fn change(
    context: &RequestContext<'_>,
    edit: impl Fn(&mut GlobalCluster) -> Result<()>,
) -> HandlerResult {
    let id = find(context).await?.id;
    let changed = copies(context)
        .change(&id, move |global| {
            require_settled(global).and_then(|()| edit(global))
        })
        .await?;
    reply(context, &id, changed).await
}

pub(crate) async fn modify(context: &RequestContext<'_>) -> HandlerResult {
    let params = &context.params;
    let present = find(context).await?.record.name;
    let name =
        identifier::other_id(params, "NewGlobalClusterIdentifier")?.filter(|name| *name != present);
    if let Some(name) = &name {
        require_free(context, name).await?;
    }
    let engines = AvailableEngines::read(context).await?;
    change(context, |global| {
        if let Some(requested) = params.text("EngineVersion")
            && requested != global.engine_version
        {
            global.engine_version = next_version(context, &engines, global, requested)?;
        }
        global.name.clone_from(name.as_ref().unwrap_or(&present));
        if let Some(protects) = params.boolean("DeletionProtection")? {
            global.deletion_protection = protects;
        }
        Ok(())
    })
    .await
}

/// The engine version that a global cluster reports after a request for the version `requested`. Only a global cluster without
/// members has a version of its own.
fn next_version(
    context: &RequestContext<'_>,
    engines: &AvailableEngines,
    global: &GlobalCluster,
    requested: &str,
) -> Result<String> {
    let Some(engine) = ApiEngine::find(&global.engine) else {
        return invalid(format!(
            "Invalid DB engine for a global cluster: {}",
            global.engine
        ));
    };
    if global.members.is_empty() {
        let resolved = engines.resolve(context, engine, Some(requested))?;
        return Ok(engines
            .reported_version(engine, &resolved, Some(requested))
            .unwrap_or(resolved));
    }
    if requested_major(engine, requested) == requested_major(engine, &global.engine_version) {
        invalid(NO_MINOR_UPGRADE)
    } else {
        refused(NO_MAJOR_UPGRADE)
    }
}

pub(crate) async fn delete(context: &RequestContext<'_>) -> HandlerResult {
    change(context, |global| {
        if global.deletion_protection {
            return refused(PROTECTED);
        }
        if !global.members.is_empty() {
            return Err(RdsError::InvalidGlobalClusterState(format!(
                "Global Cluster {} is not empty",
                GlobalCluster::arn(context.account, &global.name)
            )));
        }
        global.is_deleted = true;
        global.tags.clear();
        Ok(())
    })
    .await
}

/// Applies the edit, if any, to a global cluster's tags, and returns them.
pub(crate) async fn edit_tags(
    context: &RequestContext<'_>,
    name: &str,
    edit: crate::tags::ResourceTagEditFn<'_>,
) -> Result<Vec<Tag>> {
    let stored = named(context, name)
        .await?
        .ok_or_else(|| RdsError::GlobalClusterNotFound(name.to_owned()))?;
    let Some(edit) = edit else {
        return Ok(stored.record.tags);
    };
    let changed = copies(context)
        .change(&stored.id, |global| {
            edit(&mut global.tags);
            check_tag_count(&global.tags).map_err(RdsError::from)
        })
        .await?;
    copies(context).sync_with_regions(&stored.id).await?;
    Ok(changed.tags)
}
