//! One small resource of each service, for the drill that checks for false failovers (the calm drill).

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, bail, ensure};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::sync::Mutex;

use quorate_base::ZoneName;
use quorate_drills::{
    BoxedFuture, CallOutcome, DrillEngine, DrillHeartbeatTable, DrillInstance, DrillRegion,
    DrillTable, DrillWorkloadResource, FalseFailoverRegion,
};
use quorate_elasticache::model::Cache;
use quorate_installation::config::InstallationConfig;
use quorate_installation::control_socket_client::{ControlSocketCommand, ask_control};
use quorate_installation::layout::DataFolder;
use quorate_rds::clusters::model::Cluster;
use quorate_rds::model::{Instance, InstanceStatus};

use crate::drill::{InstanceDrillRegion, LiveTable};

/// Timeout for a request's response. It exceeds any failover.
const ANSWER_WITHIN: Duration = Duration::from_secs(15);
const SET: &[u8] = b"*3\r\n$3\r\nSET\r\n$5\r\ndrill\r\n$1\r\n1\r\n";

/// A drill's live region, with the resources that the drill created in it.
pub struct FalseFailoverDrillSetup {
    region: InstanceDrillRegion,
    layout: DataFolder,
    table: Arc<LiveTable>,
    /// The drill's DB instance. Its cluster and its cache have the same name, with `-c` and `-r` appended.
    instance: DrillInstance,
}

impl FalseFailoverDrillSetup {
    /// Creates the drill's DynamoDB table and Multi-AZ DB instance.
    pub async fn begin(
        layout: &DataFolder,
        config: &InstallationConfig,
    ) -> anyhow::Result<FalseFailoverDrillSetup> {
        let region = InstanceDrillRegion::open(layout, config, DrillEngine::Postgres)?;
        let table = Arc::new(LiveTable::open(layout)?);
        table.create().await?;
        let instance = region.instance().await?;
        Ok(FalseFailoverDrillSetup {
            region,
            layout: layout.clone(),
            table,
            instance,
        })
    }

    /// Adds a cache, and a two-member Aurora cluster if the host supports it. Waits until all resources are available.
    pub async fn make(&self) -> anyhow::Result<Vec<Arc<dyn DrillWorkloadResource>>> {
        let cluster = self.region.create_cluster(&self.cluster(), 2).await;
        let cache = self.make_cache().await?;
        let is_ready = |i: &Instance| i.status == InstanceStatus::Available && i.topology.in_sync;
        self.region.ready(&self.instance.id, is_ready).await?;
        let target = &self.instance.target;
        let mut resources: Vec<Arc<dyn DrillWorkloadResource>> = vec![
            Arc::new(DrillHeartbeatTable::prepare("instance", target.clone()).await?),
            Arc::new(PolledDynamoDbTable(self.table.clone())),
            Arc::new(PolledRedis {
                at: cache,
                kept: Mutex::default(),
            }),
        ];
        match cluster {
            Ok(()) => {
                let cluster = self.region.ready_cluster(&self.cluster()).await?;
                let target = self.region.target(cluster.endpoints.writer);
                resources.push(Arc::new(
                    DrillHeartbeatTable::prepare("cluster", target).await?,
                ));
            }
            Err(why) => tracing::warn!("the drill goes without a cluster: {why:#}"),
        }
        Ok(resources)
    }

    fn cluster(&self) -> String {
        format!("{}-c", self.instance.id)
    }

    fn cache(&self) -> String {
        format!("{}-r", self.instance.id)
    }

    async fn make_cache(&self) -> anyhow::Result<SocketAddr> {
        let id = self.cache();
        self.region
            .create_group(&id, &[("NumCacheClusters", "3")])
            .await?;
        let available =
            |cache: &Cache| cache.status == quorate_elasticache::model::CacheStatus::Available;
        let cache = self.region.ready(&id, available).await?;
        Ok(self.region.at(cache.endpoint))
    }

    /// Removes the drill's resources, and reports any that are missing or remain.
    pub async fn remove(&self) {
        let cluster = self.cluster();
        let cache = self.cache();
        let members = ["1", "2"].map(|member| format!("{cluster}-{member}"));
        let none_kept = ("SkipFinalSnapshot", "true");
        let api = self.region.api();
        let describe = |removed: anyhow::Result<()>| {
            if let Err(error) = removed {
                tracing::warn!("something that the drill made may be left: {error:#}");
            }
        };
        if self.has_cluster().await {
            for member in &members {
                describe(
                    api.rds("DeleteDBInstance", &[("DBInstanceIdentifier", member)])
                        .await,
                );
            }
            let cluster = [("DBClusterIdentifier", cluster.as_str()), none_kept];
            describe(api.rds("DeleteDBCluster", &cluster).await);
        }
        let cache = [("ReplicationGroupId", cache.as_str())];
        describe(api.caches("DeleteReplicationGroup", &cache).await);
        describe(self.table.remove().await);
        describe(self.region.clean_up(&self.instance.id).await);
    }

    async fn has_cluster(&self) -> bool {
        let cluster = self.region.catalog().read::<Cluster>(&self.cluster()).await;
        cluster.is_ok_and(|cluster| cluster.is_some())
    }

    async fn poll(&self) -> anyhow::Result<BTreeMap<String, String>> {
        let mut state = BTreeMap::new();
        let catalog = self.region.catalog();
        if let Some(instance) = catalog.read::<Instance>(&self.instance.id).await? {
            let topology = instance.record.topology;
            let leader = topology.primary.map(|node| node.to_string());
            let text = format!("{} at {}", leader.unwrap_or_default(), topology.epoch.0);
            state.insert(String::from("instance"), text);
        }
        if let Some(cluster) = catalog.read::<Cluster>(&self.cluster()).await? {
            let Cluster { writer, epoch, .. } = cluster.record;
            let text = format!("{} at {}", writer.unwrap_or_default(), epoch.0);
            state.insert(String::from("cluster"), text);
        }
        if let Some(cache) = catalog.read::<Cache>(&self.cache()).await? {
            for (number, shard) in cache.record.topology.shards {
                let primary = shard.primary.map_or(0, |member| member.0);
                let text = format!("member {primary} at {}", shard.epoch.0);
                state.insert(format!("cache, shard {}", number.0), text);
            }
        }
        for node in ask_control(&self.layout, &ControlSocketCommand::List).await? {
            for engine in node.engines {
                let name = engine
                    .data
                    .strip_prefix(self.layout.root())
                    .unwrap_or(&engine.data);
                state.insert(
                    format!("engine of {}", name.display()),
                    engine.pid.to_string(),
                );
            }
        }
        Ok(state)
    }
}

impl FalseFailoverRegion for FalseFailoverDrillSetup {
    fn state(&self) -> BoxedFuture<'_, anyhow::Result<BTreeMap<String, String>>> {
        Box::pin(self.poll())
    }

    fn led(&self) -> BoxedFuture<'_, anyhow::Result<(String, ZoneName)>> {
        Box::pin(async move {
            let state = self.region.state(&self.instance.id).await?;
            let zone = state.primary_zone.context("the instance has a primary")?;
            Ok((String::from("instance"), zone))
        })
    }
}

struct PolledDynamoDbTable(Arc<LiveTable>);

impl DrillWorkloadResource for PolledDynamoDbTable {
    fn name(&self) -> &str {
        "table"
    }

    fn ask(&self) -> BoxedFuture<'_, anyhow::Result<()>> {
        Box::pin(async move {
            match self.0.put(0, "drill", 1).await {
                CallOutcome::Done => Ok(()),
                other => bail!("{other:?}"),
            }
        })
    }
}

struct PolledRedis {
    at: SocketAddr,
    kept: Mutex<Option<TcpStream>>,
}

impl PolledRedis {
    async fn set(&self) -> anyhow::Result<()> {
        let mut kept = self.kept.lock().await;
        let mut stream = match kept.take() {
            Some(stream) => stream,
            None => TcpStream::connect(self.at).await?,
        };
        stream.write_all(SET).await?;
        let mut answer = [0; 5];
        stream.read_exact(&mut answer).await?;
        ensure!(
            answer == *b"+OK\r\n",
            "{}",
            String::from_utf8_lossy(&answer)
        );
        *kept = Some(stream);
        Ok(())
    }
}

impl DrillWorkloadResource for PolledRedis {
    fn name(&self) -> &str {
        "cache"
    }

    fn ask(&self) -> BoxedFuture<'_, anyhow::Result<()>> {
        Box::pin(async move { within(self.set()).await })
    }
}

async fn within(request: impl Future<Output = anyhow::Result<()>>) -> anyhow::Result<()> {
    let answered = tokio::time::timeout(ANSWER_WITHIN, request).await;
    answered.context("no answer in time")?
}
