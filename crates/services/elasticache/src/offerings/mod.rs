//! The cache offerings: node types, parameter group families, parameters and commands.
//!
//! Owns AWS's figures and the rules of parameters. Pure: agents render an engine's configuration with the same functions that the
//! API answers from.

mod acl_commands;
mod engine_config;
mod node_types;
mod parameters;
mod versions_and_families;

pub use acl_commands::{blocked_commands, is_command};
pub use engine_config::{
    ConfigDirective, effective_parameters, parameters_without_effect, serverless_parameters,
};
pub use node_types::{NodeType, find_node_type, has_data_tiering, node_types};
pub use parameters::{
    CacheParameterValueType, ParameterChangeType, ParameterDefinition, find_parameter,
    parameters_of,
};
pub use versions_and_families::{
    AWS_FAMILIES, aws_version, can_substitute_for, default_group, engine_of_family, family_of,
    family_of_any_version, reads_data_of, version_asked, version_key,
};
