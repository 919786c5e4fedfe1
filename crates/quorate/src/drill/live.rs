//! A running region as a drill sees it.

use std::net::{IpAddr, SocketAddr};

use anyhow::Context;
use rand::Rng;

use quorate_base::UnixMillis;
use quorate_control::{Catalog, EndpointAddress};
use quorate_drills::{
    Boxed, DatabaseTarget, DrillEngine, DrillEvent, DrillInstance, DrillRegion, InstanceState,
};
use quorate_rds::model::{Event, Instance};

use crate::client::ApiClient;
use crate::config::Config;
use crate::gateway::GatewayRegion;
use crate::layout::Layout;

const MASTER: &str = "drill";
const DATABASE: &str = "drill";

/// A region that runs on a data folder, and the instance that a drill makes in it.
pub(crate) struct LiveRegion {
    region: GatewayRegion,
    api: ApiClient,
    id: String,
    engine: DrillEngine,
    password: String,
    endpoint_address: IpAddr,
}

impl LiveRegion {
    /// Reaches the first region of a data folder.
    pub(crate) fn open(
        layout: &Layout,
        config: &Config,
        engine: DrillEngine,
    ) -> anyhow::Result<LiveRegion> {
        let name = layout.pick_region(None)?;
        let api = ApiClient::of(layout, name)?;
        let region = GatewayRegion::follow(layout, &api.region)?;
        let suffix: u32 = rand::rng().random();
        Ok(LiveRegion {
            region,
            api,
            id: format!("drill-{suffix:08x}"),
            engine,
            password: format!("p{:032x}", rand::rng().random::<u128>()),
            endpoint_address: config.endpoint_address,
        })
    }

    /// The region's API.
    pub(crate) fn api(&self) -> &ApiClient {
        &self.api
    }

    /// The region's catalog.
    pub(crate) fn catalog(&self) -> Catalog {
        self.region.remote.catalog()
    }

    /// Where clients reach an endpoint.
    pub(crate) fn at(&self, endpoint: EndpointAddress) -> SocketAddr {
        endpoint.on(self.endpoint_address)
    }

    /// The master user of what the drill makes.
    pub(crate) fn master(&self) -> [(&str, &str); 2] {
        [
            ("MasterUsername", MASTER),
            ("MasterUserPassword", &self.password),
        ]
    }

    async fn create(&self) -> anyhow::Result<DrillInstance> {
        let parameters = [
            ("DBInstanceIdentifier", self.id.as_str()),
            ("Engine", self.engine.name()),
            ("DBInstanceClass", "db.t3.micro"),
            ("AllocatedStorage", "20"),
            ("MultiAZ", "true"),
            ("MasterUsername", MASTER),
            ("MasterUserPassword", &self.password),
            ("DBName", DATABASE),
        ];
        self.api.rds("CreateDBInstance", &parameters).await?;
        let stored = self
            .region
            .remote
            .catalog()
            .read::<Instance>(&self.id)
            .await?;
        let instance = stored.context("the instance is not in the catalog")?.record;
        let endpoint = instance.endpoint.on(self.endpoint_address);
        Ok(DrillInstance {
            id: self.id.clone(),
            engine: self.engine,
            target: DatabaseTarget {
                host: endpoint.ip().to_string(),
                port: endpoint.port(),
                database: DATABASE.to_owned(),
                user: MASTER.to_owned(),
                password: self.password.clone(),
                ca_pem: self.region.identity.root_pem().to_owned(),
            },
        })
    }

    async fn look(&self, id: &str) -> anyhow::Result<InstanceState> {
        let stored = self.region.remote.catalog().read::<Instance>(id).await?;
        let instance = stored.with_context(|| format!("{id} is gone"))?.record;
        let topology = &instance.topology;
        Ok(InstanceState {
            status: instance.status.to_string(),
            primary_zone: topology.primary_zone(),
            standby_zone: topology.standby().map(|(node, _)| node.zone()),
            in_sync: topology.in_sync,
            epoch: topology.epoch.0,
            serving: topology.is_serving(),
        })
    }
}

impl DrillRegion for LiveRegion {
    fn instance(&self) -> Boxed<'_, anyhow::Result<DrillInstance>> {
        Box::pin(self.create())
    }

    fn state<'a>(&'a self, id: &'a str) -> Boxed<'a, anyhow::Result<InstanceState>> {
        Box::pin(self.look(id))
    }

    fn events<'a>(
        &'a self,
        id: &'a str,
        since: UnixMillis,
    ) -> Boxed<'a, anyhow::Result<Vec<DrillEvent>>> {
        Box::pin(async move {
            let events = self.region.remote.catalog().list::<Event>().await?;
            Ok(events
                .into_iter()
                .map(|stored| stored.record)
                .filter(|event| event.source_id == id && event.at >= since)
                .map(|event| DrillEvent {
                    at: event.at,
                    message: event.message,
                })
                .collect())
        })
    }

    fn clean_up<'a>(&'a self, id: &'a str) -> Boxed<'a, anyhow::Result<()>> {
        Box::pin(async move {
            let parameters = [("DBInstanceIdentifier", id), ("SkipFinalSnapshot", "true")];
            self.api.rds("DeleteDBInstance", &parameters).await
        })
    }
}
