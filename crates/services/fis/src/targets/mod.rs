//! Resolves an FIS template's targets to resources, through the same APIs that users call.

mod apis;
mod inventory;
mod select;

pub(crate) use apis::ServiceClient;
pub(crate) use select::{reachable, resolve};
