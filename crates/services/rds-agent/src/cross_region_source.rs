//! A read replica's source in another region, shown to the agent as if its primary listened on this node.

use std::net::SocketAddr;

use quorate_base::{Epoch, RegionName};
use quorate_engines::EngineError;
use quorate_neighbours::NeighbourRegion;
use quorate_rds::cross_region::CrossRegionRelay;
use quorate_rds::model::{CrossRegionInstanceSource, SourceRegionContact};
use quorate_rds::offerings::EngineProgram;

use crate::agent_context::NodeAgentContext;
use crate::assignment::MemberAssignment;
use crate::member_state::LocalMember;
use crate::reconcile_loop::ReconcileError;

impl NodeAgentContext {
    /// The local relay address at which `replica` reaches its cross-region source's primary of this epoch. A relay to an earlier
    /// primary is replaced.
    ///
    /// # Errors
    /// If no port or no certificate is available.
    pub async fn keep_relay(
        &self,
        kept: &mut Option<CrossRegionRelay>,
        replica: &str,
        (region, epoch, program): (&RegionName, Epoch, EngineProgram),
    ) -> Result<SocketAddr, EngineError> {
        if let Some(relay) = kept
            .as_ref()
            .filter(|relay| relay.epoch == epoch && relay.region == *region)
        {
            return Ok(relay.address);
        }
        let neighbour = NeighbourRegion::new(&self.links, region);
        let opened = CrossRegionRelay::open(
            (&self.issuer, self.catalog.view()),
            self.config.engine_ip,
            neighbour,
            replica,
            (epoch, program),
        )
        .await;
        let relay = opened.map_err(EngineError::io("listen for a replica's connections"))?;
        Ok(kept.insert(relay).address)
    }
}

impl LocalMember {
    /// Adds a replica's source to the member's assignment, if the source is in another region and can be followed.
    pub(crate) async fn resolve_cross_region_source(
        &mut self,
        assignment: &mut MemberAssignment,
    ) -> Result<(), ReconcileError> {
        let host = &self.host;
        let instance = assignment.instance();
        let following = host
            .catalog
            .view()
            .read::<CrossRegionInstanceSource>(&self.resource_id)?;
        let Some(following) = following.filter(|_| instance.source.is_some()) else {
            self.relay = None;
            return Ok(());
        };
        let CrossRegionInstanceSource {
            region,
            mut source,
            contact,
            ..
        } = following.record;
        // A replica's engine needs an upstream address to start, and it must serve reads even while the source's region is
        // unreachable.
        let must_start = self.engine.is_none() && instance.topology.serving.is_some();
        if contact != SourceRegionContact::Made && !must_start {
            return Ok(());
        }
        let primary = (&region, source.topology.epoch, source.program());
        let address = host
            .keep_relay(&mut self.relay, &self.resource_id, primary)
            .await?;
        if contact != SourceRegionContact::Made {
            source.topology.become_followable(source.topology.epoch);
        }
        for member in source.topology.members.values_mut() {
            member.address = Some(address);
        }
        assignment.source = Some(source);
        Ok(())
    }
}
