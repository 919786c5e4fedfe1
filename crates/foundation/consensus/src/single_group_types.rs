//! openraft's type configuration for a single Raft group.

use std::fmt;
use std::io::Cursor;
use std::net::SocketAddr;
use std::time::Duration;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use quorate_base::NodeId;

/// The longest delay of a dead process's last messages on a busy machine. A message that arrives within this time of its death does
/// not prove it alive.
pub const ON_ITS_WAY: Duration = Duration::from_millis(500);

/// A voter's number in Raft messages, unique to its node within the region.
pub type VoterId = u64;

/// The difference between the Raft ids of consecutive nodes in one zone. A node's id also adds the rank of its zone's letter.
const IDS_PER_ORDINAL: u64 = 100;

/// A Raft voter's node and address.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct VoterNodeAddress {
    /// The node on which this Raft voter runs.
    pub node: NodeId,
    /// Its node-to-node address.
    pub address: SocketAddr,
}

impl VoterNodeAddress {
    /// The voter's Raft id. It is the rank of the zone's letter for a zone's first node, and 100 more for each later node. Logs on
    /// disk contain it, so it never changes for a node.
    #[must_use]
    pub fn id(&self) -> VoterId {
        voter_id(&self.node)
    }
}

/// The number of a node's voter in Raft messages.
#[must_use]
pub fn voter_id(node: &NodeId) -> VoterId {
    let letter = u64::from(u32::from(node.zone().letter()) - u32::from('a') + 1);
    letter + IDS_PER_ORDINAL * (u64::from(node.number()) - 1)
}

impl Default for VoterNodeAddress {
    /// Returns a placeholder Raft voter, because openraft requires `Default`. Its address is never contacted.
    fn default() -> VoterNodeAddress {
        let node = "nowhere-0a-1".parse().expect("a node's name");
        VoterNodeAddress {
            node,
            address: SocketAddr::from(([127, 0, 0, 1], 0)),
        }
    }
}

impl fmt::Display for VoterNodeAddress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} at {}", self.node, self.address)
    }
}

openraft::declare_raft_types!(
    /// openraft's type configuration. Commands use `Bytes`, which encodes like `Vec<u8>` but decodes in one step. Decoding
    /// hundreds of entries byte by byte would exceed the leader's timeout.
    pub(crate) Types:
        D = Bytes,
        R = Vec<u8>,
        NodeId = VoterId,
        Node = VoterNodeAddress,
        Entry = openraft::Entry<Types>,
        SnapshotData = Cursor<Vec<u8>>,
);

pub(crate) type RaftLogEntry = openraft::Entry<Types>;
pub(crate) type LogId = openraft::LogId<VoterId>;
pub(crate) type Vote = openraft::Vote<VoterId>;
pub(crate) type StorageError = openraft::StorageError<VoterId>;
pub(crate) type StoredMembership = openraft::StoredMembership<VoterId, VoterNodeAddress>;
pub(crate) type SnapshotMeta = openraft::SnapshotMeta<VoterId, VoterNodeAddress>;
pub(crate) type Raft = openraft::Raft<Types>;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_node_of_a_region_has_its_own_number() {
        let id = |name: &str| {
            let address = SocketAddr::from(([127, 0, 0, 1], 0));
            let node = name.parse().unwrap();
            VoterNodeAddress { node, address }.id()
        };
        assert_eq!(id("us-east-1a-1"), 1);
        assert_eq!(id("us-east-1z-1"), 26);
        assert_eq!(id("us-east-1a-2"), 101);
        assert_eq!(id("us-east-1c-12"), 1_103);
    }
}
