//! Parameter groups of DB instances and of DB clusters, and what is in them.

mod described;
mod groups;
mod kind;
mod modify;
mod parameters;
mod setting;
mod spec;
mod status;
mod value;

pub(crate) use groups::{FoundGroup, copy, create, delete, describe_groups, find};
pub(crate) use kind::GroupKind;
pub(crate) use modify::{modify, reset};
pub(crate) use parameters::{describe_defaults, describe_parameters};
pub(crate) use status::{instance_status, member_status};
