//! RDS's API actions that create, describe, copy, share, restore and delete DB snapshots.

mod copy;
mod create;
mod delete;
mod describe;
pub(crate) mod lookup;
mod modify;
mod point_in_time;
mod restore;
mod xml;

pub(crate) use copy::copy;
pub(crate) use create::{create, intent};
pub(crate) use delete::delete;
pub(crate) use describe::describe;
pub(crate) use modify::modify;
pub(crate) use point_in_time::restore_to_point_in_time;
pub(crate) use restore::restore;
pub(crate) use xml::{snapshot_fields, source_fields};
