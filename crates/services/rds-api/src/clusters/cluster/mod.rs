//! DB clusters: made, described, changed, deleted.

pub(crate) mod create;
mod delete;
mod describe;
pub(crate) mod lifecycle;
mod lookup;
mod major_upgrade;
mod minor_upgrade;
mod modify;
pub(crate) mod xml;

pub(crate) use create::create;
pub(crate) use delete::{delete, deleted};
pub(crate) use describe::describe;
pub(crate) use lifecycle::{failover, reboot, start, stop};
pub(crate) use lookup::{change, find, id_of};
pub(crate) use modify::modify;
