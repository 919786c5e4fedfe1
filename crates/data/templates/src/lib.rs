//! CloudFormation's templates: parsing, evaluation, resource types, and the plan of a change (`docs/design/services.md`).
//!
//! Pure. Must not know HTTP, the catalog or a clock.

mod changes;
mod error;
mod evaluate;
mod functions;
mod parameters;
mod parse;
mod template;
#[cfg(test)]
mod tests;
pub mod transforms;
pub mod types;
pub mod value;

pub use changes::{Action, Change, Deployed, Replacement, changes};
pub use error::{Result, TemplateError};
pub use evaluate::{Attributes, Environment, REF};
pub use parameters::{bind_parameters, is_hidden};
pub use parse::{TEMPLATE_BYTES_MAX, parse};
pub use template::{Declared, Output, RemovalPolicy, Template};
