//! CloudFormation: stacks, change sets, and the job that carries them out (`docs/design/stacks.md`).
//!
//! Must not know other services' records: it calls their APIs.

mod api;
mod definition;
mod drift;
mod dynamic_references;
mod error;
mod model;
mod read_resources;
mod region;
mod run;
mod sam;

pub use api::CloudFormationService;
pub use region::CloudFormationRegion;
