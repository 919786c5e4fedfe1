//! The resources of `quorate prove`: how each is made, which zones lead it, and how clients reach it.

use anyhow::Context;

use quorate_base::ZoneName;
use quorate_control::EndpointAddress;
use quorate_drills::{
    DrillRegion, DrillTable, IndependentWriteUnit, MemcachedLedger, PostgresLedger, ProveScenario,
    ReadConsistency, RedisLedger, ServiceGuarantees,
};
use quorate_elasticache::model::{Cache, CacheStatus};
use quorate_rds::model::{Instance, InstanceStatus};
use quorate_views::status::MemberStatusRow;

use super::scenario_region::ScenarioRegion;
use crate::drill::TableLedger;

const REPLICA: &str = "replica";
/// Members of the Aurora cluster: enough that one reader remains after a failover.
const AURORA_MEMBERS: u32 = 3;
/// Shards of the Redis cluster: with three primaries, a majority remains to elect a successor.
const SHARDS: usize = 3;

/// A test resource in the first region, shared by all scenarios of its service.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum ScenarioResourceKind {
    Table,
    Instance,
    Aurora,
    RedisGroup,
    RedisCluster,
    RedisDurable,
    Memcached,
}

impl ScenarioResourceKind {
    /// The shared resource that a scenario runs against. None for the global table, which its scenario creates.
    pub(super) fn of(row: ProveScenario) -> Option<ScenarioResourceKind> {
        Some(match row {
            ProveScenario::MultiAz
            | ProveScenario::ReadReplica
            | ProveScenario::Proxy
            | ProveScenario::BlueGreen => ScenarioResourceKind::Instance,
            ProveScenario::Aurora
            | ProveScenario::AuroraThreeCopies
            | ProveScenario::AuroraReader
            | ProveScenario::GlobalDatabase => ScenarioResourceKind::Aurora,
            ProveScenario::DynamoDbStrong | ProveScenario::DynamoDbEventual => {
                ScenarioResourceKind::Table
            }
            ProveScenario::RedisGroup | ProveScenario::RedisNoWait => {
                ScenarioResourceKind::RedisGroup
            }
            ProveScenario::RedisCluster => ScenarioResourceKind::RedisCluster,
            ProveScenario::RedisDurable => ScenarioResourceKind::RedisDurable,
            ProveScenario::Memcached => ScenarioResourceKind::Memcached,
            ProveScenario::GlobalTable => return None,
        })
    }

    /// The test resource's identifier, which is also the prefix of its members' identifiers.
    fn id(self, stage: &ScenarioRegion) -> &str {
        match self {
            ScenarioResourceKind::Table => stage.table.name(),
            ScenarioResourceKind::Instance => stage.region.id(),
            ScenarioResourceKind::Aurora => "aurora",
            ScenarioResourceKind::RedisGroup => "group",
            ScenarioResourceKind::RedisCluster => "shards",
            ScenarioResourceKind::RedisDurable => "durable",
            ScenarioResourceKind::Memcached => "memcached",
        }
    }

    /// Requests the creation of the test resource. Its engines start afterwards.
    pub(super) async fn create(self, stage: &ScenarioRegion) -> anyhow::Result<()> {
        let region = &stage.region;
        let id = self.id(stage);
        match self {
            ScenarioResourceKind::Table => stage.table.create().await,
            ScenarioResourceKind::Instance => region.instance().await.map(drop),
            ScenarioResourceKind::Aurora => region.create_cluster(id, AURORA_MEMBERS).await,
            ScenarioResourceKind::RedisGroup => {
                region.create_group(id, &[("NumCacheClusters", "3")]).await
            }
            ScenarioResourceKind::RedisCluster => {
                // With two replicas a shard has one left for `WAIT 1`, whichever zone dies.
                let shards = SHARDS.to_string();
                let shape = [("NumNodeGroups", &*shards), ("ReplicasPerNodeGroup", "2")];
                region.create_group(id, &shape).await
            }
            ScenarioResourceKind::RedisDurable => {
                let shape = [
                    ("ClusterMode", "enabled"),
                    ("NumNodeGroups", "1"),
                    ("ReplicasPerNodeGroup", "2"),
                    ("MultiAZEnabled", "true"),
                    ("Durability", "sync"),
                ];
                region.create_group(id, &shape).await
            }
            ScenarioResourceKind::Memcached => {
                let cluster = [
                    ("CacheClusterId", id),
                    ("Engine", "memcached"),
                    ("CacheNodeType", "cache.t3.micro"),
                    ("NumCacheNodes", "3"),
                    ("AZMode", "cross-az"),
                ];
                region.api().caches("CreateCacheCluster", &cluster).await
            }
        }
    }

    /// Waits until this service's test resource is available.
    pub(super) async fn available(self, stage: &ScenarioRegion) -> anyhow::Result<()> {
        match self {
            ScenarioResourceKind::Table => Ok(()),
            ScenarioResourceKind::Instance => instance(stage, self.id(stage)).await.map(drop),
            ScenarioResourceKind::Aurora => {
                stage.region.ready_cluster(self.id(stage)).await.map(drop)
            }
            ScenarioResourceKind::RedisGroup
            | ScenarioResourceKind::RedisCluster
            | ScenarioResourceKind::RedisDurable
            | ScenarioResourceKind::Memcached => self.cache(stage).await.map(drop),
        }
    }

    async fn cache(self, stage: &ScenarioRegion) -> anyhow::Result<Cache> {
        let is_ready = |cache: &Cache| cache.status == CacheStatus::Available;
        stage.region.ready(self.id(stage), is_ready).await
    }

    pub(super) async fn members(
        self,
        stage: &ScenarioRegion,
    ) -> anyhow::Result<Vec<MemberStatusRow>> {
        let mut members = stage.region.status().await?.resources;
        members.retain(|member| member.id.starts_with(self.id(stage)));
        Ok(members)
    }

    /// The zones that hold one of this resource's primaries.
    pub(super) async fn leading_zones(
        self,
        stage: &ScenarioRegion,
    ) -> anyhow::Result<Vec<ZoneName>> {
        if self == ScenarioResourceKind::Table {
            return Ok(vec![stage.table.leader_zone().await?]);
        }
        let mut members = self.members(stage).await?;
        members.retain(|member| matches!(member.role, "primary" | "writer" | "node"));
        Ok(members.into_iter().filter_map(|m| m.zone).collect())
    }
}

pub(super) async fn instance(stage: &ScenarioRegion, id: &str) -> anyhow::Result<Instance> {
    let is_ready = |instance: &Instance| instance.status == InstanceStatus::Available;
    stage.region.ready(id, is_ready).await
}

/// Gives the instance a read replica outside its primary's zone, and waits for it.
pub(super) async fn add_replica(stage: &ScenarioRegion) -> anyhow::Result<()> {
    let leading = ScenarioResourceKind::Instance.leading_zones(stage).await?;
    let nodes = stage.region.status().await?.nodes;
    let elsewhere = nodes.iter().rfind(|node| !leading.contains(&node.zone));
    let zone = elsewhere
        .context("the region has only one zone")?
        .zone
        .to_string();
    let replica = [
        ("DBInstanceIdentifier", REPLICA),
        ("SourceDBInstanceIdentifier", stage.region.id()),
        ("AvailabilityZone", &zone),
    ];
    let api = stage.region.api();
    api.rds("CreateDBInstanceReadReplica", &replica).await?;
    instance(stage, REPLICA).await.map(drop)
}

/// Lists the databases, shards or cache nodes that a scenario probes when its fault hits `zone`. Each gets an empty store for test
/// writes.
pub(super) async fn parts(
    stage: &ScenarioRegion,
    row: ProveScenario,
    zone: &ZoneName,
) -> anyhow::Result<Vec<IndependentWriteUnit>> {
    let service = ScenarioResourceKind::of(row).context("the row needs several regions")?;
    let run = rand::random::<u32>();
    let promise = row.promise();
    let region = &stage.region;
    let id = service.id(stage);
    let database = async |name, writes, reads| {
        let ledger = PostgresLedger::prepare_read(region.target(writes), region.target(reads), run);
        anyhow::Ok(vec![IndependentWriteUnit::new(
            name,
            ledger.await?,
            promise,
        )])
    };
    // A scenario that allows stale reads uses a replica or the reader endpoint, as users would.
    let is_fresh = promise.fresh_reads;
    match service {
        ScenarioResourceKind::Instance => {
            let writes = instance(stage, id).await?.endpoint;
            let reads = instance(stage, if is_fresh { id } else { REPLICA }).await?;
            database("the instance", writes, reads.endpoint).await
        }
        ScenarioResourceKind::Aurora => {
            let at = region.ready_cluster(id).await?.endpoints;
            let reads = if is_fresh { at.writer } else { at.reader };
            database("the cluster", at.writer, reads).await
        }
        ScenarioResourceKind::Table => {
            let freshness = match is_fresh {
                true => ReadConsistency::Strong,
                false => ReadConsistency::Eventual,
            };
            let ledger = TableLedger::new(&stage.table, &stage.table, freshness);
            Ok(vec![IndependentWriteUnit::new(
                "the table",
                ledger,
                promise,
            )])
        }
        ScenarioResourceKind::RedisGroup
        | ScenarioResourceKind::RedisCluster
        | ScenarioResourceKind::RedisDurable => redis_parts(stage, service, row, run).await,
        ScenarioResourceKind::Memcached => {
            let part = |node: MemberStatusRow| {
                let at = region.at(EndpointAddress {
                    host: node.endpoint_host,
                    port: node.endpoint_port,
                });
                let dies = node.zone.as_ref() == Some(zone);
                let promise = if dies {
                    ServiceGuarantees::EMPTIED
                } else {
                    promise
                };
                IndependentWriteUnit::new(&node.id, MemcachedLedger::new(at, run), promise)
            };
            Ok(service
                .members(stage)
                .await?
                .into_iter()
                .map(part)
                .collect())
        }
    }
}

async fn redis_parts(
    stage: &ScenarioRegion,
    service: ScenarioResourceKind,
    row: ProveScenario,
    run: u32,
) -> anyhow::Result<Vec<IndependentWriteUnit>> {
    let cache = service.cache(stage).await?;
    let reads = match row.promise().fresh_reads {
        true => cache.endpoint,
        false => cache.reader.context("the group has no reader endpoint")?,
    };
    let ledger = RedisLedger {
        writes: stage.region.at(cache.endpoint),
        reads: stage.region.at(reads),
        key: format!("ledger:{run}"),
        waits: matches!(row, ProveScenario::RedisGroup | ProveScenario::RedisCluster),
    };
    if service != ScenarioResourceKind::RedisCluster {
        return Ok(vec![IndependentWriteUnit::new(
            "the group",
            ledger,
            row.promise(),
        )]);
    }
    let shards = ledger.on_each_shard(SHARDS).await?.into_iter();
    let part = |(ledger, number)| {
        IndependentWriteUnit::new(&format!("shard {number}"), ledger, row.promise())
    };
    Ok(shards.zip(1..).map(part).collect())
}
