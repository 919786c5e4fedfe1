//! The RDS API actions on Aurora global clusters.

mod describe;
mod lifecycle;
mod members;
mod switchover;

pub(crate) use describe::describe;
pub(crate) use lifecycle::{create, delete, edit_tags, modify};
pub(crate) use members::{create_member, remove, require_no_member};
pub(crate) use switchover::switch;
