//! Resolves an FIS template's targets to resources, through the same APIs that users call.

mod api_client;
mod inventory;
mod resolve;

pub(crate) use api_client::ExperimentApiClient;
pub(crate) use resolve::{reachable, resolve};
