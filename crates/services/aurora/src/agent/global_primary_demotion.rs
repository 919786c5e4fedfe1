//! The writer of a global cluster's primary stops taking writes: for a switchover, or because another region has taken over.

use quorate_rds::clusters::model::GlobalPrimaryDemotion;
use quorate_rds_agent::ReconcileError;

use super::catalog_snapshot::MemberCatalogSnapshot;
use super::engine::{EngineRole, ServerProcessHandle};
use super::member_state::LocalMemberState;

impl LocalMemberState {
    /// Queries the other regions if this region may have missed a global cluster's failover while it was down. Returns true if it
    /// queried: the records may then have changed.
    pub(super) async fn asks_other_regions(
        &mut self,
        assignment: &MemberCatalogSnapshot,
    ) -> Result<bool, ReconcileError> {
        let cluster = assignment.cluster();
        let Some(own) = cluster
            .global
            .as_ref()
            .filter(|_| !self.knows_global_role && cluster.followed().is_none())
        else {
            return Ok(false);
        };
        self.host
            .base
            .global_copies()
            .sync_with_regions(&own.global)
            .await?;
        self.knows_global_role = true;
        Ok(true)
    }

    /// Demotes the engine if that is due, and records where its log ends. True if it did either.
    pub(super) async fn keep_demotion(
        &mut self,
        assignment: &MemberCatalogSnapshot,
        server: &ServerProcessHandle,
    ) -> Result<bool, ReconcileError> {
        if assignment.cluster().followed().is_some() && self.takes_writes() {
            let is_demoted = server.cluster.demote().await.unwrap_or_else(|error| {
                let member = assignment.name();
                tracing::warn!(%member, %error, "the writer restarts for its demotion");
                false
            });
            match self.engine.as_mut().filter(|_| is_demoted) {
                Some(engine) => {
                    engine.part = EngineRole::Replicates(None);
                    engine.is_demoted = true;
                }
                None => self.restart(assignment).await?,
            }
            return Ok(true);
        }
        if assignment.cluster().demotion() != Some(&GlobalPrimaryDemotion::Due) {
            return Ok(false);
        }
        let end = server.sql.cutover().position().await?;
        assignment
            .change(&self.host, |cluster, at| {
                let mut record = cluster.clone();
                *record.global.as_mut()?.demotion.as_mut()? =
                    GlobalPrimaryDemotion::At(end.clone());
                (cluster.epoch == at.epoch).then_some(record)
            })
            .await?;
        Ok(true)
    }
}
