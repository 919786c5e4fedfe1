//! DB clusters: made, described, changed, deleted.

pub(crate) mod create;
mod delete;
mod describe;
pub(crate) mod lifecycle;
mod minor_upgrade;
mod modify;
mod read;
pub(crate) mod shape;
mod upgrade;

pub(crate) use create::create;
pub(crate) use delete::{delete, deleted};
pub(crate) use describe::describe;
pub(crate) use lifecycle::{failover, reboot, start, stop};
pub(crate) use modify::modify;
pub(crate) use read::{change, find, id_of};
