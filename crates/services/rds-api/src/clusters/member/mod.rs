//! DB instances that are members of a cluster: made, described, changed, deleted.

mod create;
mod delete;
mod lookup;
mod modify;
mod xml;

pub(crate) use create::{create, is_for_cluster};
pub(crate) use delete::delete;
pub(crate) use lookup::{is_member, not_for_members};
pub(crate) use modify::{modify, reboot};
pub(crate) use xml::{as_instance, with_membership};
