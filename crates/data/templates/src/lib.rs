//! CloudFormation's templates: parsing, evaluation, resource types, and the plan of a change (`docs/design/stacks.md`).
//!
//! Pure. Must not know HTTP, the catalog or a clock.

mod changes;
mod error;
mod evaluate;
mod functions;
mod parameters;
mod parse;
mod schedule;
mod stack_policy;
mod template;
#[cfg(test)]
mod tests;
pub mod transforms;
pub mod types;
pub mod value;

pub use changes::{Action, Change, Deployed, Replacement, changes};
pub use error::{Result, TemplateError};
pub use evaluate::{Attributes, Environment, REF, SKIPPED};
pub use parameters::{bind_parameters, is_hidden};
pub use parse::{TEMPLATE_BYTES_MAX, parse};
pub use schedule::Schedule;
pub use stack_policy::{StackPolicy, UpdateAction};
pub use template::{Declared, Output, RemovalPolicy, Template};
