//! Builds the catalog record of a new cache: its ports, cache nodes, slots and endpoints.

use std::collections::BTreeMap;

use quorate_base::{Epoch, Revision, UnixMillis, ZoneName};
use quorate_control::{
    CatalogError, Endpoint, EndpointAddress, EndpointAddressTable, StoredRecord, Txn, key_of, retry,
};
use rand::RngExt;

use crate::api::engines::AvailableEngines;
use crate::api::shared_cache_logic::CacheInventory;
use crate::api::{
    ElastiCacheError, ErrorResourceKind, RequestContext, Result, parameter_group, subnet_group,
    user,
};
use crate::decide::endpoints::{ObservedMemberStates, decide_endpoints};
use crate::model::{
    Cache, CacheApiResourceKind, CacheRunIntent, CacheSettings, CacheShardLayout, CacheStatus,
    ClientAuth, MemberNumber, PendingChanges, QueuedCacheOperation, Shard, ShardMember,
    ShardNumber, SlotRange, Snapshot, SnapshotStatus, Tag,
};

const RESOURCE_ID_LETTERS: &[u8] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZ234567";
const RESOURCE_ID_LENGTH: usize = 20;
const PASSWORD_BYTES: usize = 32;

/// The plan for one shard of a new cache: its slots, and the requested zone of each node.
pub(crate) struct NewCacheShardPlan {
    pub(crate) slots: Vec<SlotRange>,
    pub(crate) zones: Vec<Option<ZoneName>>,
}

/// The validated plan of a new cache.
pub(crate) struct NewCachePlan {
    pub(crate) kind: CacheApiResourceKind,
    pub(crate) settings: CacheSettings,
    pub(crate) shards: Vec<NewCacheShardPlan>,
    pub(crate) restore_from: Option<String>,
    pub(crate) tags: Vec<Tag>,
}

/// Reserves an address with the wanted port. If that port is taken on every address, uses one from the endpoints' range.
pub(crate) fn reserve(context: &RequestContext<'_>, wanted: u16) -> Result<EndpointAddress> {
    let reserved = context.region.ports.reserve_new(wanted);
    reserved.ok_or_else(|| no_port(wanted))
}

fn no_port(wanted: u16) -> ElastiCacheError {
    ElastiCacheError::InsufficientCapacity(format!(
        "Port {wanted} is in use, and so is every port of the range for endpoints. Delete a cache or widen the range."
    ))
}

impl NewCachePlan {
    /// The main endpoint, and the reader endpoint of a cache that has one.
    fn reserve_endpoints(
        &self,
        context: &RequestContext<'_>,
    ) -> Result<(EndpointAddress, Option<EndpointAddress>)> {
        let wanted = self.settings.port_asked;
        let main = reserve(context, wanted)?;
        if !self.settings.is_serverless() {
            let has_reader =
                self.kind == CacheApiResourceKind::ReplicationGroup && !self.settings.cluster_mode;
            return Ok((
                main,
                has_reader.then(|| reserve(context, wanted)).transpose()?,
            ));
        }
        match context.region.ports.reserve(main.with_port(wanted + 1)) {
            Some(reader) if reader.host == main.host => Ok((main, Some(reader))),
            // Both endpoints must be on one host name. Port 0 requests a port from the configured range.
            _ => {
                let main = reserve(context, 0)?;
                let reader = context.region.ports.reserve(main.with_port(0));
                Ok((main, Some(reader.ok_or_else(|| no_port(wanted))?)))
            }
        }
    }

    /// Gives an opened copy the logins, security groups and encryption of its cache. A token is known only by its hash, so no
    /// request could.
    async fn inherit_protection(&mut self, context: &RequestContext<'_>) -> Result<()> {
        let source = match &self.restore_from {
            Some(name) => context.read::<Snapshot>(name).await?,
            None => None,
        };
        let Some(source) = source
            .map(|it| it.record)
            .filter(|it| it.is_of_retired_copy)
        else {
            return Ok(());
        };
        let (own, source) = (&mut self.settings, source.settings);
        if own.auth == ClientAuth::None {
            own.auth = source.auth;
        }
        if own.security_groups.is_empty() {
            own.security_groups = source.security_groups;
        }
        if !own.transit_encryption {
            (own.transit_encryption, own.allows_plain) =
                (source.transit_encryption, source.allows_plain);
        }
        own.at_rest_encryption |= source.at_rest_encryption;
        own.kms_key = own.kms_key.take().or(source.kms_key);
        Ok(())
    }

    fn cache(mut self, context: &RequestContext<'_>, hides_config: bool) -> Result<Cache> {
        context.bind_key(&mut self.settings)?;
        let now = UnixMillis::now();
        let wanted = self.settings.port_asked;
        let (endpoint, reader) = self.reserve_endpoints(context)?;
        if let Some(serverless) = &mut self.settings.serverless {
            serverless.host = context
                .region
                .endpoint_host
                .choose(endpoint, context.called);
        }
        let mut shards = BTreeMap::new();
        for (shard_number, planned) in (1..).zip(self.shards) {
            let mut shard = Shard {
                slots: planned.slots,
                primary: (self.kind != CacheApiResourceKind::Memcached).then_some(MemberNumber(1)),
                epoch: Epoch::FIRST,
                ..Shard::default()
            };
            for (number, zone) in (1..).zip(planned.zones) {
                // A standalone cache node has no endpoint of its own: it uses the cache's main endpoint.
                let at = match self.kind {
                    CacheApiResourceKind::LoneNode => endpoint,
                    _ if self.settings.is_serverless() => endpoint,
                    _ => reserve(context, wanted)?,
                };
                let member = ShardMember::requested(at, zone, now);
                shard.members.insert(MemberNumber(number), member);
                shard.last_member = number;
            }
            shards.insert(ShardNumber(shard_number), shard);
        }
        // A snapshot may have more shards than requested. The extra shards migrate their keys to the others, and are then
        // removed.
        let extra: Vec<_> = shards
            .keys()
            .skip(self.settings.shards.into())
            .copied()
            .collect();
        let removal = (!extra.is_empty()).then_some(QueuedCacheOperation::RemoveShards(extra));
        Ok(Cache {
            kind: self.kind,
            resource_id: resource_id(),
            created_at: now,
            settings: self.settings,
            pending: PendingChanges::default(),
            orders: removal.into_iter().collect(),
            desired: CacheRunIntent::Running,
            status: CacheStatus::Creating,
            status_detail: None,
            topology: CacheShardLayout { shards },
            endpoint,
            reader,
            inner_password: hex::encode(rand::rng().random::<[u8; PASSWORD_BYTES]>()),
            restore_from: self.restore_from,
            configuration_version: 1,
            parameters_applied: String::new(),
            pending_reboot: false,
            tags: self.tags,
            hides_config,
            is_key_locked: false,
        })
    }
}

/// Writes a new cache with its endpoints, in one transaction.
pub(crate) async fn write_new(
    context: &RequestContext<'_>,
    id: &str,
    plan: NewCachePlan,
) -> Result<StoredRecord<Cache>> {
    write_new_with_events(context, id, plan, &[]).await
}

/// Writes a new cache and its endpoints to the catalog in one transaction, and emits an event for each message in `notices`.
pub(crate) async fn write_new_with_events(
    context: &RequestContext<'_>,
    id: &str,
    mut plan: NewCachePlan,
    notices: &[String],
) -> Result<StoredRecord<Cache>> {
    plan.inherit_protection(context).await?;
    let kind = match plan.kind {
        _ if plan.settings.is_serverless() => ErrorResourceKind::ServerlessCache,
        CacheApiResourceKind::ReplicationGroup => ErrorResourceKind::ReplicationGroup,
        CacheApiResourceKind::LoneNode | CacheApiResourceKind::Memcached => {
            ErrorResourceKind::CacheCluster
        }
    };
    require_free(context, id, kind).await?;
    if plan.settings.is_encrypted_at_rest()
        && let Some(why) = quorate_folders::refusal(context.catalog().view())?
    {
        return crate::api::error::refused(why);
    }
    let hides_config = AvailableEngines::read(context).await?.hide_config(context);
    let cache = plan.cache(context, hides_config)?;
    let address = context.region.endpoint_address;
    let endpoints = decide_endpoints(
        id,
        &cache,
        &ObservedMemberStates::new(),
        &BTreeMap::new(),
        address,
    );
    let revision: Revision = retry(|| async {
        require_free(context, id, kind).await?;
        let mut txn = hold_references(context, &cache).await?.insert(id, &cache);
        for notice in substitution_notice(&cache.settings).iter().chain(notices) {
            txn = crate::events::add_event(txn, UnixMillis::now(), id, &cache, notice);
        }
        let ports = EndpointAddressTable::read(context.catalog()).await?;
        for (endpoint_id, endpoint) in &endpoints {
            txn = txn.insert(endpoint_id, endpoint);
            // Another gateway may have claimed the address concurrently; the request is then retried.
            let claimed = ports.claim(txn, endpoint.at, endpoint_id);
            txn = claimed.ok_or_else(|| CatalogError::Conflict {
                key: key_of::<Endpoint>(endpoint_id),
            })?;
        }
        context.commit(txn).await
    })
    .await?;
    Ok(StoredRecord {
        id: id.to_owned(),
        revision,
        record: cache,
    })
}

fn substitution_notice(settings: &CacheSettings) -> Option<String> {
    let engine = settings.engine;
    let runs = &settings.engine_version;
    let reported = settings.version_asked.as_ref()?;
    (!crate::offerings::can_substitute_for(engine, runs, reported))
        .then(|| format!("{engine} {runs} runs in place of {reported}, which no host has. `quorate engine add` installs other versions."))
}

async fn require_free(
    context: &RequestContext<'_>,
    id: &str,
    kind: ErrorResourceKind,
) -> Result<()> {
    if !CacheInventory::read(context).await?.is_taken(id) {
        return Ok(());
    }
    Err(ElastiCacheError::AlreadyExists(kind, id.to_owned()))
}

/// Returns a transaction that rewrites a new cache's parameter, subnet and user groups and its source snapshot unchanged. A
/// concurrent deletion of any of them then gets a write conflict.
async fn hold_references(context: &RequestContext<'_>, cache: &Cache) -> Result<Txn> {
    let parameters = parameter_group::find(context, &cache.settings.parameter_group).await?;
    let (_, subnets) = subnet_group::find(context, &cache.settings.subnet_group).await?;
    let txn = Txn::new().hold(&parameters.stored).hold(&subnets);
    let mut txn = user::hold_groups(context, txn, &cache.settings.auth).await?;
    if let Some(name) = &cache.restore_from {
        let read = context.read::<Snapshot>(name).await?;
        let snapshot = read
            .filter(|snapshot| snapshot.record.status == SnapshotStatus::Available)
            .ok_or_else(|| ElastiCacheError::NotFound(ErrorResourceKind::Snapshot, name.clone()))?;
        context.require_key(&snapshot.record.settings)?;
        txn = txn.hold(&snapshot);
    }
    Ok(txn)
}

fn resource_id() -> String {
    let mut random = rand::rng();
    let letters = (0..RESOURCE_ID_LENGTH).map(|_| {
        char::from(RESOURCE_ID_LETTERS[random.random_range(0..RESOURCE_ID_LETTERS.len())])
    });
    format!("cache-{}", letters.collect::<String>())
}
