//! A node's access, for global table replication, to its region's tables and to the links to other regions.

use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use quorate_base::{RegionName, UnixMillis};
use quorate_control::{Catalog, CrossRegionCaller, StoredRecord};
use quorate_dynamo_global::{
    OutboundReplicationProgress, PartitionRouter, PeerRegionReply, ReplicationError,
    ReplicationProgressPrerequisites, ReplicationRequest, table_progress,
};
use quorate_dynamo_store::{HybridTime, PartitionId, RegionalReplicaId};

use crate::global_tables::messages::{ASK, CrossRegionMessageHeader};
use crate::messages::{PartitionResponse, PartitionRpcOperation};
use crate::model::{GlobalTableMembersAndSettings, IndexNumber, TableRecord};
use crate::routing::{PartitionClient, PartitionRequestTarget, TableRoute};

/// A node's dependencies for global tables.
pub struct GlobalTableContext {
    pub(crate) catalog: Catalog,
    pub(crate) calls: Arc<PartitionClient>,
    pub(crate) links: Arc<CrossRegionCaller>,
    /// Whether each item's writes in a global table get sequence numbers. That requires every node of the region to read storage
    /// format 4.
    pub(crate) numbers_writes: AtomicBool,
}

pub(super) fn no_member() -> ReplicationError {
    ReplicationError::unavailable("the table is not a replica of that global table")
}

impl GlobalTableMembersAndSettings {
    pub(super) fn address(
        &self,
        to: RegionalReplicaId,
    ) -> Result<(&RegionName, CrossRegionMessageHeader), ReplicationError> {
        let (region, table) = self.place_of(to).ok_or_else(no_member)?;
        Ok((
            region,
            CrossRegionMessageHeader {
                from: self.group.own,
                to,
                table,
            },
        ))
    }
}

impl GlobalTableContext {
    pub(super) fn table(&self, name: &str) -> Result<RoutedTableClient<'_>, ReplicationError> {
        let route = self
            .calls
            .table(name)
            .map_err(ReplicationError::unavailable)?
            .ok_or_else(no_member)?;
        Ok(RoutedTableClient {
            calls: &self.calls,
            route,
        })
    }

    /// Sends a request to a global table's replica in another region.
    pub(crate) async fn ask(
        &self,
        name: &str,
        to: RegionalReplicaId,
        ask: &ReplicationRequest,
    ) -> Result<PeerRegionReply, ReplicationError> {
        let route = self.table(name)?.route;
        let (region, address) = route
            .table
            .record
            .global
            .as_ref()
            .ok_or_else(no_member)?
            .address(to)?;
        self.links
            .call(region, ASK, &(address, ask))
            .await
            .map_err(|error| ReplicationError::Unknown(error.to_string()))?
    }

    /// Changes a table's global table state, if the table is still the replica with this member id. Returns its newest record.
    pub(super) async fn change(
        &self,
        name: &str,
        member: RegionalReplicaId,
        change: impl Fn(&mut GlobalTableMembersAndSettings),
    ) -> Result<StoredRecord<TableRecord>, ReplicationError> {
        let changed = self.catalog.update(name, |table: &mut TableRecord| {
            let before = table.clone();
            if table.global_as(member).is_some() {
                table.change_global(UnixMillis::now(), &change);
            }
            *table != before
        });
        changed.await.map_err(ReplicationError::unavailable)
    }

    /// The replication progress of this region's replica of a global table, under the replication configuration that this node
    /// knows.
    pub(super) async fn replication_progress(
        &self,
        name: &str,
        member: RegionalReplicaId,
        clock: HybridTime,
        horizon: HybridTime,
    ) -> Result<OutboundReplicationProgress, ReplicationError> {
        let table = self.table(name)?;
        let StoredRecord {
            revision, record, ..
        } = &*table.route.table;
        let plan = record.global_as(member).ok_or_else(no_member)?.group.plan();
        table_progress(
            &table,
            &ReplicationProgressPrerequisites {
                revision: revision.0,
                plan,
                clock,
                horizon,
            },
        )
        .await
    }
}

pub(super) struct RoutedTableClient<'a> {
    calls: &'a PartitionClient,
    pub(super) route: Arc<TableRoute>,
}

impl RoutedTableClient<'_> {
    async fn call(
        &self,
        position: u64,
        op: PartitionRpcOperation,
    ) -> Result<PartitionResponse, ReplicationError> {
        let to = PartitionRequestTarget::within(
            &self.route.table.id,
            &self.route.table.record,
            position,
        );
        self.calls
            .send_idempotent(&to, op)
            .await
            .map_err(|error| ReplicationError::Unknown(error.to_string()))
    }
}

impl PartitionRouter for RoutedTableClient<'_> {
    fn partition_at(&self, position: u64) -> Option<PartitionId> {
        self.route
            .at(IndexNumber::TABLE, position)
            .map(|route| PartitionId(route.number.0))
    }

    async fn answer_at(
        &self,
        position: u64,
        from: RegionalReplicaId,
        ask: ReplicationRequest,
    ) -> Result<PeerRegionReply, ReplicationError> {
        match self
            .call(position, PartitionRpcOperation::Peer(from, Box::new(ask)))
            .await?
        {
            PartitionResponse::Replied(reply) => Ok(*reply),
            _ => Err(ReplicationError::unexpected()),
        }
    }

    async fn standing_at(
        &self,
        position: u64,
        word: &ReplicationProgressPrerequisites,
    ) -> Result<(OutboundReplicationProgress, u64), ReplicationError> {
        match self
            .call(
                position,
                PartitionRpcOperation::Standing(position, word.clone()),
            )
            .await?
        {
            PartitionResponse::Standing(standing, last) => Ok((standing, last)),
            _ => Err(ReplicationError::unexpected()),
        }
    }
}
