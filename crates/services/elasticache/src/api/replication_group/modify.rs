//! `ModifyReplicationGroup`.

use quorate_control::{StoredRecord, Txn, retry};

use crate::api::engines::AvailableEngines;
use crate::api::replication_group::create::check_failover;
use crate::api::replication_group::{auth, describe_failover_delete, tls_and_durability, xml};
use crate::api::shared_cache_logic::{CacheInventory, change_settings, change_waiting, finish};
use crate::api::{Reply, RequestContext, Result, invalid, refused, user};
use crate::model::{Cache, QueuedCacheOperation};

/// `ModifyReplicationGroup`.
pub(crate) async fn modify(context: &RequestContext<'_>) -> Reply {
    let params = &context.params;
    let name = params.required("ReplicationGroupId")?;
    retry(|| async {
        let caches = CacheInventory::read(context).await?;
        let stored = caches.group(name)?;
        if !stored.record.is_stuck() {
            describe_failover_delete::require_available(stored)?;
        }
        let mut cache = stored.record.clone();
        refuse_fixed(context, &cache)?;
        change_settings(context, &mut cache)?;
        auth::change(context, &mut cache.settings).await?;
        change_failover(context, &mut cache).await?;
        tls_and_durability::change(context, &mut cache).await?;
        make_primary(context, &caches, stored, &mut cache)?;
        let group = change_waiting(context, &mut cache).await?;
        finish(context, &mut cache)?;
        let txn = user::hold_groups(context, Txn::new().hold(&group), &cache.settings.auth).await?;
        describe_failover_delete::write(context, txn, stored, cache).await
    })
    .await
}

/// Refuses changes to settings that are fixed at creation.
fn refuse_fixed(context: &RequestContext<'_>, cache: &Cache) -> Result<()> {
    let params = &context.params;
    if !params.admits("ClusterMode", xml::enabled(cache.settings.cluster_mode)) {
        return refused("ClusterMode cannot be changed here: create another group.");
    }
    Ok(())
}

async fn change_failover(context: &RequestContext<'_>, cache: &mut Cache) -> Result<()> {
    let params = &context.params;
    let requested = params.boolean("AutomaticFailoverEnabled")?;
    let multi_az = params.boolean("MultiAZEnabled")?;
    if requested.is_none() && multi_az.is_none() {
        return Ok(());
    }
    let mut wanted = cache.settings.clone();
    wanted.automatic_failover = requested
        .or(cache.pending.automatic_failover)
        .unwrap_or(wanted.automatic_failover);
    wanted.multi_az = multi_az.unwrap_or(wanted.multi_az);
    if wanted.cluster_mode && !wanted.automatic_failover {
        return refused("Automatic failover cannot be disabled with cluster mode.");
    }
    check_failover(&wanted)?;
    if wanted.automatic_failover && !wanted.cluster_mode {
        AvailableEngines::read(context)
            .await?
            .check_sentinels(context)?;
    }
    let now = cache.settings.automatic_failover;
    cache.pending.automatic_failover = Some(wanted.automatic_failover).filter(|w| *w != now);
    cache.settings.multi_az = wanted.multi_az;
    Ok(())
}

/// `PrimaryClusterId`: a member of the group that is to lead.
fn make_primary(
    context: &RequestContext<'_>,
    caches: &CacheInventory,
    stored: &StoredRecord<Cache>,
    cache: &mut Cache,
) -> Result<()> {
    let Some(name) = context.params.text("PrimaryClusterId") else {
        return Ok(());
    };
    let cluster = caches.cluster(name)?;
    let member = cluster.member.filter(|_| cluster.stored.id == stored.id);
    let Some((shard, member)) = member else {
        return invalid(format!(
            "Cache cluster {name} is not a member of replication group {}.",
            stored.id
        ));
    };
    let primary = cache.topology.shards.get(&shard).and_then(|s| s.primary);
    if primary != Some(member) {
        cache.order(QueuedCacheOperation::MakePrimary(shard, member));
    }
    Ok(())
}
