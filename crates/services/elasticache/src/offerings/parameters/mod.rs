//! The parameters of cache parameter groups: their definitions, their allowed values, and which of them users may set.

mod definition;
mod family_lookup;
mod memcached;
mod redis;
mod value_validation;

pub use definition::{CacheParameterValueType, ParameterChangeType, ParameterDefinition};
pub use family_lookup::{find_parameter, parameters_of};
