//! A running region as a drill sees it.

use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use anyhow::{Context, ensure};
use rand::RngExt;
use tokio::time::Instant;

use quorate_base::{AccountId, RegionName, UnixMillis};
use quorate_control::{Catalog, EndpointAddress, Record};
use quorate_drills::{
    BoxedFuture, DatabaseTarget, DrillEngine, DrillInstance, DrillRegion, InstanceEvent,
    ObservedInstanceState,
};
use quorate_installation::aws_api_client::ApiClient;
use quorate_installation::config::InstallationConfig;
use quorate_installation::layout::DataFolder;
use quorate_installation::region_rpc_clients::GatewayInternalRpcClients;
use quorate_rds::clusters::model::{Cluster, ClusterStatus};
use quorate_rds::model::{Event, Instance, InstanceStatus};
use quorate_views::status::{RegionStatus, region_status};

const MASTER: &str = "drill";
const DATABASE: &str = "drill";
/// How long a resource may take to be available.
const READY_WITHIN: Duration = Duration::from_secs(180);
const POLL_EVERY: Duration = Duration::from_millis(250);

/// A running region, and the DB instance that a drill creates in it.
pub struct InstanceDrillRegion {
    region: GatewayInternalRpcClients,
    api: ApiClient,
    account: AccountId,
    id: String,
    pub(super) engine: DrillEngine,
    password: String,
    endpoint_address: IpAddr,
}

impl InstanceDrillRegion {
    /// Connects to the first region of the `quorate up` that runs on a data folder.
    pub fn open(
        layout: &DataFolder,
        config: &InstallationConfig,
        engine: DrillEngine,
    ) -> anyhow::Result<InstanceDrillRegion> {
        InstanceDrillRegion::named(layout, config, engine, layout.pick_region(None)?)
    }

    pub(crate) fn named(
        layout: &DataFolder,
        config: &InstallationConfig,
        engine: DrillEngine,
        name: RegionName,
    ) -> anyhow::Result<InstanceDrillRegion> {
        let api = ApiClient::of(layout, name)?;
        let region = GatewayInternalRpcClients::follow(layout, &api.region)?;
        let suffix: u32 = rand::rng().random();
        Ok(InstanceDrillRegion {
            region,
            api,
            account: config.account_id.clone(),
            id: format!("drill-{suffix:08x}"),
            engine,
            password: format!("p{:032x}", rand::rng().random::<u128>()),
            endpoint_address: config.endpoint_address,
        })
    }

    /// The region's API.
    pub fn api(&self) -> &ApiClient {
        &self.api
    }

    /// The region's catalog.
    pub fn catalog(&self) -> Catalog {
        self.region.remote.catalog()
    }

    /// The socket address at which clients reach an endpoint.
    pub fn at(&self, endpoint: EndpointAddress) -> SocketAddr {
        endpoint.on(self.endpoint_address)
    }

    /// The identifier of the drill's instance.
    pub fn id(&self) -> &str {
        &self.id
    }

    /// The ARN of a resource of RDS.
    pub(crate) fn arn(&self, kind: &str, id: &str) -> String {
        format!(
            "arn:aws:rds:{}:{}:{kind}:{id}",
            self.api.region, self.account
        )
    }

    /// The region's current status, with its tables.
    pub async fn status(&self) -> anyhow::Result<RegionStatus> {
        let region = &self.region;
        region_status(
            region.name(),
            &region.remote,
            Some(&region.partition_status_client()),
        )
        .await
    }

    /// How the master user reaches a database that the drill made.
    pub fn target(&self, endpoint: EndpointAddress) -> DatabaseTarget {
        let endpoint = self.at(endpoint);
        DatabaseTarget {
            host: endpoint.ip().to_string(),
            port: endpoint.port(),
            database: DATABASE.to_owned(),
            user: MASTER.to_owned(),
            password: self.password.clone(),
            ca_pem: self.region.identity.root_pem().to_owned(),
        }
    }

    /// Requests the creation of an Aurora cluster whose instances are called `ID-1`, `ID-2` and so on.
    pub(crate) async fn create_cluster(&self, id: &str, members: u32) -> anyhow::Result<()> {
        let database = [
            ("MasterUsername", MASTER),
            ("MasterUserPassword", &self.password),
            ("DatabaseName", DATABASE),
        ];
        self.create_cluster_with(id, members, &database).await
    }

    /// As `create_cluster`, with these settings instead of a master user and a database.
    pub(crate) async fn create_cluster_with(
        &self,
        id: &str,
        members: u32,
        settings: &[(&str, &str)],
    ) -> anyhow::Result<()> {
        let engine = match self.engine {
            DrillEngine::Postgres => "aurora-postgresql",
            DrillEngine::Mysql | DrillEngine::Mariadb => "aurora-mysql",
        };
        let cluster = [("DBClusterIdentifier", id), ("Engine", engine)];
        self.api
            .rds("CreateDBCluster", &[&cluster[..], settings].concat())
            .await?;
        for number in 1..=members {
            let name = format!("{id}-{number}");
            let member = [
                ("DBInstanceIdentifier", name.as_str()),
                ("DBInstanceClass", "db.t3.medium"),
            ];
            self.api
                .rds("CreateDBInstance", &[cluster, member].concat())
                .await?;
        }
        Ok(())
    }

    /// Requests the creation of a Redis replication group with automatic failover. `shape` holds the request parameters that set
    /// its size.
    pub(crate) async fn create_group(
        &self,
        id: &str,
        shape: &[(&str, &str)],
    ) -> anyhow::Result<()> {
        let group = [
            ("ReplicationGroupId", id),
            ("ReplicationGroupDescription", "drill"),
            ("Engine", "redis"),
            ("CacheNodeType", "cache.t3.micro"),
            ("AutomaticFailoverEnabled", "true"),
        ];
        self.api
            .caches("CreateReplicationGroup", &[&group[..], shape].concat())
            .await
    }

    /// Waits until a catalog record meets the condition, and returns it.
    pub(crate) async fn ready<R: Record>(
        &self,
        id: &str,
        is_ready: impl Fn(&R) -> bool,
    ) -> anyhow::Result<R> {
        let deadline = Instant::now() + READY_WITHIN;
        loop {
            let stored = self.catalog().read::<R>(id).await?;
            if let Some(stored) = stored.filter(|stored| is_ready(&stored.record)) {
                return Ok(stored.record);
            }
            ensure!(Instant::now() < deadline, "{id} was not available in time");
            tokio::time::sleep(POLL_EVERY).await;
        }
    }

    /// The cluster, once it and all its members are available.
    pub(crate) async fn ready_cluster(&self, id: &str) -> anyhow::Result<Cluster> {
        let is_ready = |cluster: &Cluster| {
            let mut members = cluster.members.values();
            cluster.status == ClusterStatus::Available
                && members.all(|member| member.status == InstanceStatus::Available)
        };
        self.ready(id, is_ready).await
    }

    /// Requests the creation of a DB instance with these further request parameters.
    pub(crate) async fn create_instance(
        &self,
        id: &str,
        settings: &[(&str, &str)],
    ) -> anyhow::Result<()> {
        let parameters = [
            ("DBInstanceIdentifier", id),
            ("Engine", self.engine.name()),
            ("DBInstanceClass", "db.t3.micro"),
            ("AllocatedStorage", "20"),
            ("MasterUsername", MASTER),
            ("MasterUserPassword", &self.password),
            ("DBName", DATABASE),
        ];
        self.api
            .rds("CreateDBInstance", &[&parameters[..], settings].concat())
            .await
    }

    async fn create(&self) -> anyhow::Result<DrillInstance> {
        self.create_instance(&self.id, &[("MultiAZ", "true")])
            .await?;
        let stored = self
            .region
            .remote
            .catalog()
            .read::<Instance>(&self.id)
            .await?;
        let instance = stored.context("the instance is not in the catalog")?.record;
        Ok(DrillInstance {
            id: self.id.clone(),
            engine: self.engine,
            target: self.target(instance.endpoint),
        })
    }

    async fn poll(&self, id: &str) -> anyhow::Result<ObservedInstanceState> {
        let stored = self.region.remote.catalog().read::<Instance>(id).await?;
        let instance = stored.with_context(|| format!("{id} is gone"))?.record;
        let topology = &instance.topology;
        Ok(ObservedInstanceState {
            status: instance.status.to_string(),
            primary_zone: topology.primary_zone(),
            standby_zone: topology.standby().map(|(node, _)| node.zone()),
            in_sync: topology.in_sync,
            epoch: topology.epoch.0,
            serving: topology.is_serving(),
        })
    }
}

impl DrillRegion for InstanceDrillRegion {
    fn instance(&self) -> BoxedFuture<'_, anyhow::Result<DrillInstance>> {
        Box::pin(self.create())
    }

    fn state<'a>(&'a self, id: &'a str) -> BoxedFuture<'a, anyhow::Result<ObservedInstanceState>> {
        Box::pin(self.poll(id))
    }

    fn events<'a>(
        &'a self,
        id: &'a str,
        since: UnixMillis,
    ) -> BoxedFuture<'a, anyhow::Result<Vec<InstanceEvent>>> {
        Box::pin(async move {
            let events = self.region.remote.catalog().list::<Event>().await?;
            Ok(events
                .into_iter()
                .map(|stored| stored.record)
                .filter(|event| event.source_id == id && event.at >= since)
                .map(|event| InstanceEvent {
                    at: event.at,
                    message: event.message,
                })
                .collect())
        })
    }

    fn clean_up<'a>(&'a self, id: &'a str) -> BoxedFuture<'a, anyhow::Result<()>> {
        Box::pin(async move {
            let parameters = [("DBInstanceIdentifier", id), ("SkipFinalSnapshot", "true")];
            self.api.rds("DeleteDBInstance", &parameters).await
        })
    }
}
