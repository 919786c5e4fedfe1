//! Validates a replication group's encryption in transit and durability settings: at creation, and in the changes that AWS allows.

use crate::api::engines::AvailableEngines;
use crate::api::{RequestContext, Result, invalid, refused};
use crate::model::{
    Cache, CacheEngine, CacheSettings, ClientAuth, Durability, QueuedCacheOperation, Shard,
    TransitEncryption,
};
use crate::offerings::version_key;

/// Reads a new replication group's encryption in transit and durability from the request into `settings`.
pub(super) async fn of_new(
    context: &RequestContext<'_>,
    settings: &mut CacheSettings,
) -> Result<()> {
    settings.set_transit(transit(context, TransitEncryption::Off)?);
    settings.durability = durability(context)?;
    if settings.allows_plain || settings.durable().is_some() {
        AvailableEngines::read(context).await?.check_fronts()?;
    }
    Ok(())
}

/// Validates the requested changes of a replication group's encryption in transit and durability, and records them as pending.
pub(super) async fn change(context: &RequestContext<'_>, cache: &mut Cache) -> Result<()> {
    let settings = &cache.settings;
    let pending = &mut cache.pending;
    let now = settings.transit();
    let requested = transit(context, pending.transit.unwrap_or(settings.transit()))?;
    pending.transit = Some(requested).filter(|requested| *requested != now);
    match (now, pending.transit) {
        (TransitEncryption::Off, Some(TransitEncryption::Required)) => {
            return refused(
                "To enable encryption in transit, set TransitEncryptionMode to preferred first, and then to required.",
            );
        }
        (TransitEncryption::Required, Some(TransitEncryption::Off)) => {
            return refused(
                "To disable encryption in transit, set TransitEncryptionMode to preferred first.",
            );
        }
        (_, Some(TransitEncryption::Off | TransitEncryption::Preferred))
            if settings.auth != ClientAuth::None =>
        {
            return refused(
                "Modification of transit encryption is not supported for access control enabled clusters.",
            );
        }
        _ => {}
    }
    if let Some(requested) = durability(context)? {
        pending.durability =
            Some(requested).filter(|requested| Some(*requested) != settings.durability);
    }
    if pending.durability.is_some_and(Durability::is_on) {
        check_durable(settings)?;
    }
    if pending.transit.is_some() || pending.durability.is_some() {
        AvailableEngines::read(context).await?.check_fronts()?;
    }
    Ok(())
}

/// Checks that a replication group meets the requirements of `Durability`: cluster mode, Multi-AZ, and a replica in each shard.
pub(super) fn check_durable(settings: &CacheSettings) -> Result<()> {
    if settings.cluster_mode && settings.multi_az && settings.replicas > 0 {
        return Ok(());
    }
    refused("Durability needs cluster mode, Multi-AZ and at least one replica in each shard.")
}

/// Refuses to reshard a replication group that has `Durability`, unless it runs Valkey 8 or later. Only those versions tell their
/// replicas that a slot is migrating. With other engines a promoted replica treats already migrated keys as missing, and clients'
/// next writes replace them.
pub(super) fn check_resharding(settings: &CacheSettings) -> Result<()> {
    let affects_replicas =
        settings.engine == CacheEngine::Valkey && version_key(&settings.engine_version) >= vec![8];
    if settings.durable().is_none() || affects_replicas {
        return Ok(());
    }
    refused(
        "A group with Durability can be resharded only on Valkey 8 or later. Change the engine, or disable Durability for that time.",
    )
}

/// A replication group's `EffectiveDurability`. It is the configured durability while every shard has an in-sync replica in another
/// zone and no reboot is queued. Otherwise it is disabled.
pub(super) fn effective(cache: &Cache) -> Durability {
    let mut shards = cache.topology.shards.values();
    let restarts = cache
        .orders
        .iter()
        .any(|order| matches!(order, QueuedCacheOperation::Reboot(..)));
    let holds = !restarts && shards.all(Shard::is_protected);
    cache
        .settings
        .durable()
        .filter(|_| holds)
        .unwrap_or(Durability::Disabled)
}

/// `TransitEncryptionEnabled` and `TransitEncryptionMode`. An omitted parameter stays as in `before`.
fn transit(context: &RequestContext<'_>, before: TransitEncryption) -> Result<TransitEncryption> {
    let enabled = context.params.boolean("TransitEncryptionEnabled")?;
    let mode = match context.params.text("TransitEncryptionMode") {
        None => None,
        Some("preferred") => Some(TransitEncryption::Preferred),
        Some("required") => Some(TransitEncryption::Required),
        Some(other) => {
            return invalid(format!(
                "Invalid value '{other}' for TransitEncryptionMode. Valid values are: preferred, required."
            ));
        }
    };
    match (enabled.unwrap_or(before != TransitEncryption::Off), mode) {
        (true, Some(mode)) => Ok(mode),
        (true, None) if before == TransitEncryption::Off => Ok(TransitEncryption::Required),
        (true, None) => Ok(before),
        // Client tools send `TransitEncryptionMode` even when encryption is off, or is being switched off.
        (false, _)
            if context.action == "ModifyReplicationGroup"
                && mode != Some(TransitEncryption::Preferred) =>
        {
            Ok(TransitEncryption::Off)
        }
        (false, Some(_)) if before == TransitEncryption::Off => {
            refused("TransitEncryptionMode requires TransitEncryptionEnabled to be true.")
        }
        (false, _) => Ok(TransitEncryption::Off),
    }
}

fn durability(context: &RequestContext<'_>) -> Result<Option<Durability>> {
    let Some(requested) = context.params.text("Durability") else {
        return Ok(None);
    };
    match Durability::ALL
        .into_iter()
        .find(|known| known.as_str() == requested)
    {
        Some(known) => Ok(Some(known)),
        None => invalid(format!(
            "Invalid value '{requested}' for Durability. Valid values are: default, async, sync, disabled."
        )),
    }
}
