//! CloudFormation: stacks, change sets, and the job that carries them out (`docs/design/stacks.md`).
//!
//! Must not know other services' records: it calls their APIs.

mod api;
mod definition;
mod drift;
mod dynamic_references;
mod model;
mod read_resources;
mod region_stacks;
mod run;
mod sam_translator_process;
mod stack_stop_reason;

pub use api::CloudFormationService;
pub use region_stacks::CloudFormationRegion;
