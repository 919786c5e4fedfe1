//! The parameters of cache parameter groups: their definitions, their allowed values, and which of them users may set.

mod family;
mod memcached;
mod parameter;
mod redis;
mod value;

pub use family::{find_parameter, parameters_of};
pub use parameter::{ChangeType, Parameter, ParameterKind};
