//! The RDS API actions on DB proxies. Gateways apply a proxy's catalog record at once, so its status is never `creating` or
//! `modifying`.

pub(crate) mod endpoint;
pub(crate) mod proxies;
mod shared_parameters;
mod store;
pub(crate) mod target_database;
pub(crate) mod target_group;
