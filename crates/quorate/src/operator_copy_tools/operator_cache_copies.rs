//! The copies of a cache.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Context, bail, ensure};

use quorate_base::{NodeId, UnixMillis};
use quorate_control::{StoredRecord, Txn};
use quorate_disposal::CopyOwner;
use quorate_elasticache::agent::{
    COPY_METHOD, MemberCopyScrubStatus, REPLICA_METHOD, RETIRED_SNAPSHOT_METHOD,
    ReplicaDataPreservationRequest, member_folder,
};
use quorate_elasticache::events::add_event;
use quorate_elasticache::model::{Cache, CacheApiResourceKind, MemberNumber, Shard, ShardNumber};
use quorate_views::status::region_status;

use super::node_client::{ANSWER_WAIT, CopyRepairRegionContext, READ_WAIT};
use super::output_rows::{CopyRow, ScrubRow, SuggestedSnapshotRestoreCall};

pub(super) struct CacheCopies {
    nodes: CopyRepairRegionContext,
    stored: StoredRecord<Cache>,
}

/// The members that were described, by their shard and number.
type CacheRepairMemberStatuses = BTreeMap<(ShardNumber, MemberNumber), MemberCopyScrubStatus>;

impl CacheCopies {
    pub(super) fn all(nodes: &CopyRepairRegionContext) -> anyhow::Result<Vec<CacheCopies>> {
        let all = nodes.catalog().view().list()?.into_iter();
        Ok(all
            .map(|stored| CacheCopies {
                nodes: nodes.clone(),
                stored,
            })
            .collect())
    }

    pub(super) fn name(&self) -> &str {
        &self.stored.id
    }

    pub(super) fn owner(&self) -> CopyOwner {
        CopyOwner::Cache(self.stored.record.resource_id.clone())
    }

    fn shards(&self) -> &BTreeMap<ShardNumber, Shard> {
        &self.stored.record.topology.shards
    }

    fn hosts(&self) -> BTreeSet<&NodeId> {
        let members = self
            .shards()
            .values()
            .flat_map(|shard| shard.members.values());
        members.filter_map(|member| member.node.as_ref()).collect()
    }

    fn members_on(&self, node: &NodeId) -> anyhow::Result<Vec<(ShardNumber, MemberNumber)>> {
        ensure!(
            self.stored.record.kind != CacheApiResourceKind::Memcached,
            "Memcached has no other copy of a node's items"
        );
        let mut members = Vec::new();
        for (number, shard) in self.shards() {
            let own = shard
                .members
                .iter()
                .filter(|(_, it)| it.node.as_ref() == Some(node));
            members.extend(own.map(|(member, _)| (*number, *member)));
        }
        ensure!(!members.is_empty(), "{} has no copy on {node}", self.name());
        Ok(members)
    }

    async fn describe(
        &self,
        node: &NodeId,
        scrubs: bool,
    ) -> anyhow::Result<Vec<MemberCopyScrubStatus>> {
        let (question, within) = (
            (&self.stored.record.resource_id, scrubs),
            if scrubs { READ_WAIT } else { ANSWER_WAIT },
        );
        self.nodes.call(node, COPY_METHOD, &question, within).await
    }

    /// The members on the nodes that answer.
    async fn describe_all(&self) -> CacheRepairMemberStatuses {
        let mut all = CacheRepairMemberStatuses::new();
        for node in self.hosts() {
            let copies = self.describe(node, false).await.into_iter().flatten();
            all.extend(copies.map(|copy| ((copy.shard, copy.member), copy)));
        }
        all
    }

    fn primary_of<'a>(
        &self,
        all: &'a CacheRepairMemberStatuses,
        shard: ShardNumber,
    ) -> Option<&'a MemberCopyScrubStatus> {
        all.get(&(shard, self.shards().get(&shard)?.primary?))
            .filter(|it| it.leads)
    }

    pub(super) async fn rows(&self) -> anyhow::Result<Vec<CopyRow>> {
        let region = &self.nodes.region;
        let (status, all) = (
            region_status(region.name(), &region.remote, None).await?,
            self.describe_all().await,
        );
        let mut rows = Vec::new();
        for (key, member) in self.shards().iter().flat_map(|(number, shard)| {
            shard
                .members
                .iter()
                .map(|(it, member)| ((*number, *it), member))
        }) {
            let is_own = |it: &&quorate_views::status::MemberStatusRow| {
                it.resource == self.stored.id
                    && it.shard.is_some()
                    && it.node == member.node
                    && it.address == member.address
            };
            let (Some(node), Some(seen)) = (&member.node, status.resources.iter().find(is_own))
            else {
                continue;
            };
            let scrub = all.get(&key).and_then(|it| it.scrub.as_ref());
            let health = match (
                scrub.and_then(|it| it.damage.as_ref()),
                seen.engine.as_deref(),
            ) {
                (Some(why), _) => format!("damaged at its last scrub: {why}"),
                (_, Some("leading")) => String::from("running"),
                (_, Some("following")) if seen.in_sync => String::from("in sync"),
                (_, Some("following")) => String::from("not in sync"),
                _ => String::from("not running"),
            };
            let position = all
                .get(&key)
                .and_then(|it| it.offset)
                .map(|it| format!("offset {it}"));
            rows.push(CopyRow::live(
                node,
                format!("{} {}", seen.role, seen.id),
                position,
                scrub.map(|it| it.began_at),
                health,
            ));
        }
        Ok(rows)
    }

    /// Since when the primaries of all shards have been found intact, while they serve.
    pub(super) async fn last_intact(&self) -> Option<UnixMillis> {
        let all = self.describe_all().await;
        let intact_at = |shard: &ShardNumber| {
            let scrub = self.primary_of(&all, *shard)?.scrub.as_ref()?;
            scrub.damage.is_none().then_some(scrub.began_at)
        };
        self.shards().keys().map(intact_at).min()?
    }

    pub(super) async fn scrub(&self) -> Vec<ScrubRow> {
        let mut rows = Vec::new();
        for node in self.hosts() {
            let copies = self.describe(node, true).await;
            rows.push(ScrubRow::of(
                node,
                copies.map(|all| all.into_iter().find_map(|it| it.scrub?.damage)),
            ));
        }
        rows
    }

    /// Has the replicas on a node copied afresh.
    pub(super) async fn rebuild(&self, node: &NodeId) -> anyhow::Result<()> {
        let mut replicas = self.members_on(node)?;
        replicas.retain(|(shard, member)| self.shards()[shard].primary != Some(*member));
        ensure!(
            !replicas.is_empty(),
            "{node} has the primary, which the others are rebuilt from. Fail over first"
        );
        let (all, mut shards) = (self.describe_all().await, self.shards().clone());
        for (number, member) in replicas {
            let host = self
                .primary_of(&all, number)
                .and(self.shards()[&number].primary_member());
            let host = host
                .and_then(|it| it.node.as_ref())
                .context("the primary does not serve, so nothing was changed")?;
            let mut scrubs = self
                .describe(host, true)
                .await?
                .into_iter()
                .filter(|it| it.shard == number && it.leads);
            if let Some(why) = scrubs.find_map(|it| it.scrub?.damage) {
                bail!(
                    "the primary's files are damaged, so nothing was changed: {why}. They are written anew: try again later"
                );
            }
            shards
                .entry(number)
                .and_modify(|shard| shard.rebuild(member, UnixMillis::now()));
        }
        self.commit(
            shards,
            &format!("The replicas on {node} are rebuilt, as the operator has asked"),
        )
        .await
    }

    /// Lets the members on a node lead the shards that have no primary.
    pub(super) async fn continue_from(
        &self,
        node: &NodeId,
        accepts_loss: bool,
    ) -> anyhow::Result<Vec<String>> {
        let (mut chosen, all) = (self.members_on(node)?, self.describe_all().await);
        chosen.retain(|(shard, _)| self.primary_of(&all, *shard).is_none());
        ensure!(
            !chosen.is_empty(),
            "the primary of {} runs. Use a failover, which loses nothing",
            self.name()
        );
        let own = self.describe(node, true).await?;
        let (mut sentences, mut shards) = (Vec::new(), self.shards().clone());
        let mut successors = Vec::new();
        for (number, member) in chosen {
            let shard = shards.get_mut(&number).context("the shard is gone")?;
            for (_, other) in shard.members.iter().filter(|(it, _)| **it != member) {
                let place = other.node.as_ref().map_or("no node", NodeId::as_str);
                sentences.push(format!(
                    "The copy of shard {:04} on {place} may have more, which would be lost.",
                    number.0
                ));
            }
            if self.stored.record.settings.cluster_mode && shard.primary != Some(member) {
                // The other shards must learn of the new primary, so it takes over as in any failover.
                if self.stored.record.settings.durable().is_some() {
                    shard.in_sync.replicas = BTreeSet::from([member]);
                    shard.in_sync.version += 1;
                }
                successors.push(member_folder(
                    &self.stored.record.resource_id,
                    number,
                    member,
                ));
                continue;
            }
            shard.continue_from(member);
            let copy = own
                .iter()
                .find(|it| (it.shard, it.member) == (number, member) && it.offset.is_none());
            if let Some(why) = copy.and_then(|it| it.scrub.as_ref()?.damage.as_ref()) {
                sentences.push(format!("The copy of shard {:04} on {node} is damaged: {why}. It would be retired, and the shard would start EMPTY. `--open` may read it, or another retired copy.", number.0));
                shard.lost_at = Some(UnixMillis::now());
                for member in Vec::from_iter(shard.members.keys().copied()) {
                    shard.rebuild(member, UnixMillis::now());
                }
            }
        }
        sentences.push(String::from("A snapshot may have more: see `quorate backups`. The other copies would be retired and rebuilt."));
        if accepts_loss {
            for folder in successors {
                let has_keys: bool = self
                    .nodes
                    .call(
                        node,
                        REPLICA_METHOD,
                        &(folder, ReplicaDataPreservationRequest::Succeed),
                        ANSWER_WAIT,
                    )
                    .await?;
                ensure!(
                    has_keys,
                    "the replica on {node} has no keys: go on from the primary's node"
                );
            }
            self.commit(
                shards,
                &format!("The cache continues with its data on {node}, as the operator has asked"),
            )
            .await?;
        }
        Ok(sentences)
    }

    async fn commit(
        &self,
        shards: BTreeMap<ShardNumber, Shard>,
        message: &str,
    ) -> anyhow::Result<()> {
        let mut record = self.stored.record.clone();
        record.topology.shards = shards;
        let txn = add_event(
            Txn::new().replace(&self.stored, &record),
            UnixMillis::now(),
            self.name(),
            &record,
            message,
        );
        let committed = self.nodes.catalog().commit(txn).await;
        committed
            .map(drop)
            .context("the cache may have changed meanwhile: look again")
    }

    pub(super) async fn snapshot_retired(
        &self,
        node: &NodeId,
        at: UnixMillis,
        name: &str,
    ) -> anyhow::Result<SuggestedSnapshotRestoreCall> {
        self.nodes
            .call::<_, ()>(
                node,
                RETIRED_SNAPSHOT_METHOD,
                &(self.name(), at, name),
                READ_WAIT,
            )
            .await?;
        let settings = &self.stored.record.settings;
        let (action, parameters) = if settings.is_serverless() {
            let arn = format!(
                "arn:aws:elasticache:{}:{}:serverlesscachesnapshot:{name}",
                self.nodes.region.name(),
                self.nodes.account
            );
            let engine = settings.engine.as_str().to_owned();
            (
                "CreateServerlessCache",
                [
                    ("ServerlessCacheName", name.to_owned()),
                    ("Engine", engine),
                    ("SnapshotArnsToRestore.SnapshotArn.1", arn),
                ],
            )
        } else {
            (
                "CreateReplicationGroup",
                [
                    "ReplicationGroupId",
                    "ReplicationGroupDescription",
                    "SnapshotName",
                ]
                .map(|it| (it, name.to_owned())),
            )
        };
        Ok(SuggestedSnapshotRestoreCall {
            service: "elasticache",
            action,
            parameters: parameters.into(),
        })
    }
}
