//! CloudFormation's API. Handlers validate and write intent; `run` does the work.

mod change_sets;
mod describe;
mod drift;
#[allow(unreachable_pub, reason = "it is generated")]
mod model;
mod policy;
mod request_resolution;
mod resource_import;
mod service;
mod stacks;

pub use service::CloudFormationService;
