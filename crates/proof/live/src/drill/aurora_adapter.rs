//! Adapts an Aurora cluster to the Multi-AZ drill: the writer acts as the primary, and a reader in another zone as the standby.

use anyhow::Context;

use quorate_base::{NodeId, UnixMillis};
use quorate_drills::{
    BoxedFuture, DrillInstance, DrillRegion, InstanceEvent, ObservedInstanceState,
};
use quorate_rds::clusters::model::{Cluster, ClusterMember};

use super::running_region::InstanceDrillRegion;

const MEMBERS: u32 = 2;

/// A running region, in which a drill creates an Aurora cluster.
pub struct AuroraDrillRegion(pub InstanceDrillRegion);

impl AuroraDrillRegion {
    async fn record(&self, id: &str) -> anyhow::Result<Cluster> {
        let stored = self.0.catalog().read::<Cluster>(id).await?;
        Ok(stored.with_context(|| format!("{id} is gone"))?.record)
    }
}

impl DrillRegion for AuroraDrillRegion {
    fn instance(&self) -> BoxedFuture<'_, anyhow::Result<DrillInstance>> {
        Box::pin(async {
            let id = self.0.id();
            self.0.create_cluster(id, MEMBERS).await?;
            Ok(DrillInstance {
                id: id.to_owned(),
                engine: self.0.engine,
                target: self.0.target(self.record(id).await?.endpoints.writer),
            })
        })
    }

    fn state<'a>(&'a self, id: &'a str) -> BoxedFuture<'a, anyhow::Result<ObservedInstanceState>> {
        Box::pin(async move {
            let cluster = self.record(id).await?;
            let zone = |member: &ClusterMember| member.node.as_ref().map(NodeId::zone);
            let reader = cluster.readers().next().map(|(_, member)| member);
            Ok(ObservedInstanceState {
                status: cluster.status.to_string(),
                primary_zone: cluster.writer_member().and_then(zone),
                standby_zone: reader.and_then(zone),
                in_sync: reader.is_some_and(|reader| cluster.runs(reader)),
                epoch: cluster.epoch.0,
                serving: cluster.writer_runs(),
            })
        })
    }

    fn events<'a>(
        &'a self,
        id: &'a str,
        since: UnixMillis,
    ) -> BoxedFuture<'a, anyhow::Result<Vec<InstanceEvent>>> {
        self.0.events(id, since)
    }

    fn clean_up<'a>(&'a self, id: &'a str) -> BoxedFuture<'a, anyhow::Result<()>> {
        Box::pin(async move {
            for member in self.record(id).await?.members.keys() {
                self.0.clean_up(member).await?;
            }
            let parameters = [("DBClusterIdentifier", id), ("SkipFinalSnapshot", "true")];
            self.0.api().rds("DeleteDBCluster", &parameters).await
        })
    }
}
