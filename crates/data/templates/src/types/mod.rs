//! The resource types that Quorate creates through public APIs.
//!
//! The `.toml` files say which calls a type takes, and have the rules of its properties. `facts.json` has AWS's side: properties,
//! attributes and request parameters.
//! A resource's properties become *settings*, which have the API's names. Each call moves the applied settings towards the wanted ones.

mod api_request_builder;
mod aws_schemas;
mod definitions;
mod deployment_steps;
mod dynamodb_tables;
mod live_settings;
mod property_mapping;
mod property_rules;
#[cfg(test)]
mod tests;
mod update_baseline;

pub use api_request_builder::{ResourceApiIdentifiers, ResourceApiRequest};
pub use aws_schemas::coerce;
pub use definitions::ResourceLifecycleDefinition;
pub use deployment_steps::ResourceApiCallStep;
pub use live_settings::{DriftCheckDescribeResponses, PropertyDrift, ResourceDriftReport};
pub use property_rules::is_secret;
pub use update_baseline::{ResourceRollbackSettings, RollbackSettingValues, applies_immediately};
