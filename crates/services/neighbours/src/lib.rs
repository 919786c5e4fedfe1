//! Records, objects and connections over the links between regions (`docs/design/rds-across-regions.md`).
//!
//! Carries records, objects and connections as RPCs, so that a broken or slow link affects them all. Must not know what they
//! mean.

mod neighbour;
mod objects;
mod shares;
mod tunnel;

pub use neighbour::{Neighbour, NeighbourError, offer};
pub use objects::offer_objects;
pub use shares::Shares;
pub use tunnel::offer_tunnels;
