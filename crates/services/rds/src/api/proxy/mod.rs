//! The actions on DB proxies. Gateways follow the records at once, so nothing is ever `creating` or `modifying`.

pub(crate) mod endpoint;
pub(crate) mod group;
pub(crate) mod proxies;
mod request;
mod store;
pub(crate) mod target;
