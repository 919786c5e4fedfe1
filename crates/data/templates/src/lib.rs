//! CloudFormation's templates: parsing, evaluation, resource types, and the plan of a change (`docs/design/stacks.md`).
//!
//! Pure. Must not know HTTP, the catalog or a clock.

mod change_set;
mod error;
mod evaluate;
mod intrinsic_functions;
pub mod json_values;
mod parameters;
mod parse;
mod schedule;
mod stack_policy;
mod template;
#[cfg(test)]
mod tests;
pub mod transforms;
pub mod types;

pub use change_set::{
    ChangeAction, DeployedResource, ReplacementRequirement, ResourceChange, changes,
};
pub use error::{Result, TemplateError};
pub use evaluate::{ExpressionInputs, REF, ResourceAttributeValues, SKIPPED};
pub use parameters::{bind_parameters, is_hidden};
pub use parse::{TEMPLATE_BYTES_MAX, parse};
pub use schedule::ResourceDeploymentQueue;
pub use stack_policy::{StackPolicy, StackPolicyUpdateAction};
pub use template::{DeclaredResource, RemovalPolicy, StackOutput, ValidatedTemplate};
