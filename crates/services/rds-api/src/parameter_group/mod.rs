//! Parameter groups of DB instances and of DB clusters, and what is in them.

mod apply_status;
mod describe_parameters;
mod family_specs;
mod groups;
mod kind;
mod modify;
mod parameter_discovery;
mod parameter_disposition;
mod value_validation;

pub(crate) use apply_status::{instance_status, member_status};
pub(crate) use describe_parameters::{describe_defaults, describe_parameters};
pub(crate) use groups::{ResolvedParameterGroup, copy, create, delete, describe_groups, find};
pub(crate) use kind::ParameterGroupKind;
pub(crate) use modify::{modify, reset};
