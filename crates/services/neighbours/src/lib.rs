//! Carries catalog records, archive objects and TCP connections between linked regions (`docs/design/replicas.md`).
//!
//! All three travel as RPCs, so that a broken or slow link affects them all. This crate must not know what they mean.

mod neighbour;
mod objects;
mod shares;
mod tunnel;

pub use neighbour::{Neighbour, NeighbourError, offer};
pub use objects::offer_objects;
pub use shares::Shares;
pub use tunnel::offer_tunnels;
