//! Snapshots of DB clusters: asked for, described, copied, shared, deleted.

mod copy;
mod create;
mod delete;
mod describe;
mod lookup;
mod sharing;
mod xml;

pub(crate) use copy::copy;
pub(crate) use create::{create, intent};
pub(crate) use delete::delete;
pub(crate) use describe::{check_type, describe};
pub(crate) use lookup::{find, require_available};
pub(crate) use sharing::{
    ShareableSnapshot, describe as describe_attributes, modify as modify_attribute,
};
