//! From a template's targets to resources, by the APIs that users call.

mod apis;
mod inventory;
mod select;

pub(crate) use apis::Apis;
pub(crate) use select::{reachable, resolve};
