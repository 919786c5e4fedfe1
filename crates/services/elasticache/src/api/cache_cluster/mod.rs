//! Cache clusters: Memcached clusters, lone nodes, and members of replication groups.

mod create;
mod describe_reboot_delete;
mod modify;
mod xml;

pub(crate) use create::create;
pub(crate) use describe_reboot_delete::{delete, describe, reboot};
pub(crate) use modify::modify;
