//! Resolves an FIS template's targets to resources, through the same APIs that users call.

mod api_client;
mod inventory;
mod select;

pub(crate) use api_client::ExperimentApiClient;
pub(crate) use select::{reachable, resolve};
