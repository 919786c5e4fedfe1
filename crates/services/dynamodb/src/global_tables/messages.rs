//! RPC messages between nodes of different regions. Each reply is a `Result` with a `ReplicationError`.

use serde::de::{DeserializeOwned, Error as _};
use serde::ser::Error as _;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use quorate_dynamo_global::OutboundReplicationProgress;
use quorate_dynamo_store::RegionalReplicaId;

use crate::model::{GlobalTableMembersAndSettings, TableRecord};

/// The RPC that asks another region for its facts about a table name, before a global table's replica is added or deleted there.
/// Returns [`RemoteReplicaUpdateFacts`].
pub(crate) const POLL: &str = "dynamodb.global.look";
/// The gossip RPC: takes a [`GlobalTableGossipRequest`], and returns [`GlobalTableGossipResponse`].
pub(super) const VISIT: &str = "dynamodb.global.visit";
/// The RPC to a table's replica in another region: takes an [`CrossRegionMessageHeader`] and an `Ask`, and returns a `Reply`.
pub(super) const ASK: &str = "dynamodb.global.ask";

/// The facts that `UpdateTable` needs from a region before it adds or deletes a replica there.
#[derive(Serialize, Deserialize)]
pub(crate) struct RemoteReplicaUpdateFacts {
    pub(crate) has_table: bool,
    pub(crate) is_protected: bool,
    /// The names of the regions to which the answering region has links.
    pub(crate) neighbours: Vec<String>,
}

#[derive(Serialize, Deserialize)]
pub(super) struct CrossRegionMessageHeader {
    pub(super) from: RegionalReplicaId,
    pub(super) to: RegionalReplicaId,
    /// The name of the global table's replica in the receiving region.
    pub(super) table: String,
}

/// A gossip request: the receiver's address, and the sender's table record.
pub(super) type GlobalTableGossipRequest = (
    CrossRegionMessageHeader,
    CatalogRecordRpcWrapper<TableRecord>,
);
/// The reply to a gossip request: the receiver's global table state, and its replication progress if known. None if the receiving
/// region does not have the addressed replica.
pub(super) type GlobalTableGossipResponse = Option<(
    CatalogRecordRpcWrapper<GlobalTableMembersAndSettings>,
    Option<OutboundReplicationProgress>,
)>;

/// Sends a catalog record as JSON. Records omit empty fields, which the RPC encoding does not support.
pub(super) struct CatalogRecordRpcWrapper<T>(pub(super) T);

impl<T: Serialize> Serialize for CatalogRecordRpcWrapper<T> {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        serde_json::to_string(&self.0)
            .map_err(S::Error::custom)?
            .serialize(to)
    }
}

impl<'de, T: DeserializeOwned> Deserialize<'de> for CatalogRecordRpcWrapper<T> {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        serde_json::from_str(&String::deserialize(from)?)
            .map(CatalogRecordRpcWrapper)
            .map_err(D::Error::custom)
    }
}
