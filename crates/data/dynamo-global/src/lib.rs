//! The replication protocol between the regions of a global table (`docs/design/global-tables.md`).
//!
//! Owns who is a member, how writes travel, when tombstones may be purged, and how two regions agree on a write in strong mode.
//! Must not know of Raft, the catalog or the network: a node and the simulator each bring those, as [`Leader`], [`Table`] and
//! [`Envoy`].

mod group;
mod leader;
mod messages;
mod order;
mod proposer;
mod receive;
mod round;
mod send;
mod slew;
mod standing;
mod strong;
mod upkeep;

pub use group::{Group, Member, MemberState, Members};
pub use leader::{Hold, Leader, ReplicationError};
pub use messages::{Ask, Reply};
pub use receive::{Table, answer, deliver};
pub use round::{Envoy, Heard, Rounds};
pub use send::{Backlog, Progress};
pub use standing::{ProgressRequest, ReplicationProgress, standing, table_standing};
pub use strong::{Written, catch_up, write};
pub use upkeep::{follow, has_work, keep};
