//! The parameters of cache parameter groups: their definitions, their allowed values, and which of them users may set.

mod definition;
mod family;
mod memcached;
mod redis;
mod value_validation;

pub use definition::{ChangeType, ParameterDefinition, ParameterKind};
pub use family::{find_parameter, parameters_of};
