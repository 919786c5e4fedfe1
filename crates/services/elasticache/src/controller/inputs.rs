//! A snapshot of all inputs to decisions about caches.

use std::collections::BTreeMap;
use std::sync::Arc;

use quorate_base::{NodeId, UnixMillis};
use quorate_control::{CatalogError, DecodedTableCache, Endpoint, NodeRoster, StoredRecord, View};

use crate::controller::ControllerConfig;
use crate::decide::endpoints::{ObservedMemberStates, ObservedServerState};
use crate::decide::non_sentinel_failover::ShardMemberReports;
use crate::decide::placement::PlacementCandidate;
use crate::model::{
    Cache, CacheEngine, HostEngineList, HostSentinelsReport, MemberNumber, MemberReport,
    NodeSentinelAddresses, ParameterGroup, SentinelCacheView, Shard, ShardMember, ShardNumber,
    Snapshot, WATCH_KEY,
};

/// A point-in-time copy of the catalog and of the hosts' liveness and reports, from which the cache controller plans.
pub(crate) struct ControllerInputs {
    pub(crate) now: UnixMillis,
    pub(crate) config: ControllerConfig,
    pub(crate) caches: Arc<DecodedTableCache<Cache>>,
    pub(crate) endpoints: Arc<DecodedTableCache<Endpoint>>,
    pub(crate) snapshots: Arc<DecodedTableCache<Snapshot>>,
    pub(crate) groups: Arc<DecodedTableCache<ParameterGroup>>,
    pub(crate) roster: NodeRoster,
    hosts: BTreeMap<String, HostEngineList>,
    /// The ids of the nodes that run Redis Sentinels.
    sentinels: Vec<String>,
}

impl ControllerInputs {
    pub(crate) fn poll(
        view: &View,
        roster: NodeRoster,
        config: &ControllerConfig,
    ) -> Result<ControllerInputs, CatalogError> {
        let hosts: Vec<StoredRecord<HostEngineList>> = view.list()?;

        let sentinels: Vec<StoredRecord<NodeSentinelAddresses>> = view.list()?;
        Ok(ControllerInputs {
            now: UnixMillis::now(),
            config: config.clone(),
            caches: view.table()?,
            endpoints: view.table()?,
            snapshots: view.table()?,
            groups: view.table()?,
            roster,
            hosts: hosts.into_iter().map(|h| (h.id, h.record)).collect(),
            sentinels: sentinels.into_iter().map(|s| s.id).collect(),
        })
    }

    /// A member's latest report, while its node is alive.
    pub(crate) fn report(
        &self,
        cache: &Cache,
        shard: ShardNumber,
        number: MemberNumber,
        member: &ShardMember,
    ) -> Option<MemberReport> {
        let node = member.node.as_ref()?;
        let key = MemberReport::key(&cache.resource_id, shard, number);
        let report = self.roster.report(node, &key);
        report.filter(|_| self.roster.is_alive(node))
    }

    /// The reports of a shard's members on live nodes.
    pub(crate) fn reports(&self, cache: &Cache, number: ShardNumber) -> ShardMemberReports {
        let shard = cache.topology.shards.get(&number);
        let members = shard.into_iter().flat_map(|shard| &shard.members);
        let mut reports = ShardMemberReports::new();
        let mut all_heard = true;
        for (member, record) in members {
            let is_alive = record.node.iter().any(|node| self.roster.is_alive(node));
            let is_replica = shard.is_some_and(|shard| shard.primary != Some(*member));
            match self.report(cache, number, *member, record) {
                Some(report) => drop(reports.insert(*member, report)),
                None => all_heard &= !(is_alive && is_replica),
            }
        }
        // Do not treat the primary's death as confirmed until a newly elected catalog leader has heard from every host. A replica
        // that has not reported may be the most advanced.
        for report in reports.values_mut() {
            report.primary_dead &= all_heard;
        }
        reports
    }

    /// Whether a newly elected catalog leader must hear from more hosts before it replaces a shard's primary.
    ///
    /// A host that was cut off can cause a catalog election as it returns, and be the first to report. Its stale replica then
    /// reports a healthy primary as lost. Another replica's report disproves that, or else only the primary's own.
    pub(crate) fn awaits_reports(&self, cache: &Cache, number: ShardNumber) -> bool {
        let Some(shard) = cache.topology.shards.get(&number) else {
            return false;
        };
        let is_awaited =
            |member: &ShardMember| member.node.iter().any(|node| self.roster.is_awaited(node));
        let reports = self.reports(cache, number);
        let is_confirmed = reports.values().any(|report| report.primary_dead)
            || reports
                .values()
                .filter(|report| report.primary_lost)
                .count()
                > 1;
        shard.replicas().any(|(_, replica)| is_awaited(replica))
            || (shard.primary_member().is_some_and(is_awaited) && !is_confirmed)
    }

    /// Whether any server of this Redis cluster reports hash slots that no node serves.
    pub(crate) fn has_uncovered_slots(&self, cache: &Cache) -> bool {
        let shards = cache.topology.shards.keys();
        let mut reports = shards.flat_map(|number| self.reports(cache, *number).into_values());
        reports.any(|report| report.uncovered)
    }

    /// Whether every node that has Sentinels is alive.
    pub(crate) fn all_sentinels_answer(&self) -> bool {
        let alive = self.roster.alive();
        let answers = |holder: &String| alive.iter().any(|node| node.as_str() == holder);
        self.sentinels.iter().all(answers)
    }

    /// The observed state of each of a cache's members.
    pub(crate) fn observed_states(&self, cache: &Cache) -> ObservedMemberStates {
        let mut sights = ObservedMemberStates::new();
        for (number, shard) in &cache.topology.shards {
            for (member_number, member) in &shard.members {
                let at = (*number, *member_number);
                let Some(node) = &member.node else {
                    continue;
                };
                let report = self.report(cache, at.0, at.1, member);
                let sight = match report {
                    _ if !self.roster.is_alive(node) => ObservedServerState::Away,
                    Some(report) => ObservedServerState::of(&report),
                    None => ObservedServerState::Down,
                };
                sights.insert(at, sight);
            }
        }
        sights
    }

    /// The reports on a cache from the Sentinels of live nodes.
    pub(crate) fn watched(&self, cache: &str) -> Vec<SentinelCacheView> {
        let alive = self.roster.alive().into_iter();
        alive
            .filter_map(|node| self.roster.report::<HostSentinelsReport>(&node, WATCH_KEY))
            .filter_map(|report| report.caches.get(cache).copied())
            .collect()
    }

    /// The candidate nodes for placing a member with this engine version.
    pub(crate) fn places(&self, engine: CacheEngine, version: &str) -> Vec<PlacementCandidate> {
        let shards = || {
            self.caches
                .iter()
                .flat_map(|cache| cache.record.topology.shards.values())
        };
        let nodes = self.roster.nodes();
        nodes
            .map(|(node, _)| PlacementCandidate {
                node: node.clone(),
                alive: self.roster.accepts_placement(node),
                has_engine: self.hosts.get(node.as_str()).is_some_and(|host| {
                    let mut engines = host.engines.iter();
                    engines.any(|e| e.engine == engine && e.version == version)
                }),
                members: count_on(node, shards().flat_map(|shard| shard.members.values())),
                primaries: count_on(node, shards().filter_map(Shard::primary_member)),
            })
            .collect()
    }
}

fn count_on<'a>(node: &NodeId, members: impl Iterator<Item = &'a ShardMember>) -> usize {
    members
        .filter(|member| member.node.as_ref() == Some(node))
        .count()
}
