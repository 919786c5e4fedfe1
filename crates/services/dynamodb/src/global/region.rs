//! A node's access, for global table replication, to its region's tables and to the links to other regions.

use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use quorate_base::{RegionName, UnixMillis};
use quorate_control::{Catalog, Links, Stored};
use quorate_dynamo_global::{
    Ask, ProgressRequest, ReplicationError, ReplicationProgress, Reply, Table, table_standing,
};
use quorate_dynamo_store::{MemberId, PartitionId, Time};

use crate::global::messages::{ASK, Address};
use crate::messages::{Answer, Op};
use crate::model::{Global, IndexNumber, TableRecord};
use crate::routing::{Destination, PartitionCalls, TableRoute};

/// A node's dependencies for global tables.
pub struct Region {
    pub(crate) catalog: Catalog,
    pub(crate) calls: Arc<PartitionCalls>,
    pub(crate) links: Arc<Links>,
    /// Whether each item's writes in a global table get sequence numbers. That requires every node of the region to read storage
    /// format 4.
    pub(crate) numbers_writes: AtomicBool,
}

pub(super) fn no_member() -> ReplicationError {
    ReplicationError::unavailable("the table is not a replica of that global table")
}

impl Global {
    pub(super) fn address(&self, to: MemberId) -> Result<(&RegionName, Address), ReplicationError> {
        let (region, table) = self.place_of(to).ok_or_else(no_member)?;
        Ok((
            region,
            Address {
                from: self.group.own,
                to,
                table,
            },
        ))
    }
}

impl Region {
    pub(super) fn table(&self, name: &str) -> Result<RoutedTable<'_>, ReplicationError> {
        let route = self
            .calls
            .table(name)
            .map_err(ReplicationError::unavailable)?
            .ok_or_else(no_member)?;
        Ok(RoutedTable {
            calls: &self.calls,
            route,
        })
    }

    /// Sends a request to a global table's replica in another region.
    pub(crate) async fn ask(
        &self,
        name: &str,
        to: MemberId,
        ask: &Ask,
    ) -> Result<Reply, ReplicationError> {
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
        member: MemberId,
        change: impl Fn(&mut Global),
    ) -> Result<Stored<TableRecord>, ReplicationError> {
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
    pub(super) async fn standing(
        &self,
        name: &str,
        member: MemberId,
        clock: Time,
        horizon: Time,
    ) -> Result<ReplicationProgress, ReplicationError> {
        let table = self.table(name)?;
        let Stored {
            revision, record, ..
        } = &*table.route.table;
        let plan = record.global_as(member).ok_or_else(no_member)?.group.plan();
        table_standing(
            &table,
            &ProgressRequest {
                revision: revision.0,
                plan,
                clock,
                horizon,
            },
        )
        .await
    }
}

pub(super) struct RoutedTable<'a> {
    calls: &'a PartitionCalls,
    pub(super) route: Arc<TableRoute>,
}

impl RoutedTable<'_> {
    async fn call(&self, position: u64, op: Op) -> Result<Answer, ReplicationError> {
        let to = Destination::within(&self.route.table.id, &self.route.table.record, position);
        self.calls
            .repeat(&to, op)
            .await
            .map_err(|error| ReplicationError::Unknown(error.to_string()))
    }
}

impl Table for RoutedTable<'_> {
    fn partition_at(&self, position: u64) -> Option<PartitionId> {
        self.route
            .at(IndexNumber::TABLE, position)
            .map(|route| PartitionId(route.number.0))
    }

    async fn answer_at(
        &self,
        position: u64,
        from: MemberId,
        ask: Ask,
    ) -> Result<Reply, ReplicationError> {
        match self.call(position, Op::Peer(from, Box::new(ask))).await? {
            Answer::Replied(reply) => Ok(*reply),
            _ => Err(ReplicationError::unexpected()),
        }
    }

    async fn standing_at(
        &self,
        position: u64,
        word: &ProgressRequest,
    ) -> Result<(ReplicationProgress, u64), ReplicationError> {
        match self
            .call(position, Op::Standing(position, word.clone()))
            .await?
        {
            Answer::Standing(standing, last) => Ok((standing, last)),
            _ => Err(ReplicationError::unexpected()),
        }
    }
}
