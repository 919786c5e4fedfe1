//! The offerings of RDS: instance classes, engine parameters' defaults and formulas, and which parameters users may set.
//!
//! Pure tables and functions over them. Must not know records, nor any I/O.

mod audit_plugin;
mod default_parameters;
mod engine;
mod engine_properties;
mod instance_classes;
mod parameter_formula;
mod parameter_rules;
mod parameter_spec;
mod password_hashes;
mod preload_libraries;
mod substitution_notices;
mod supplemental_parameter_specs;
mod version_compatibility;
mod version_substitution;

pub use audit_plugin::{AUDIT_OPTION, AuditPluginSetting, audit_settings};
pub use default_parameters::{
    ParameterDefault, find_aurora_default, find_default, parameter_defaults,
};
pub use engine::{
    AURORA_MYSQL, AURORA_POSTGRESQL, ApiEngine, EngineProgram, aurora_version, family_of,
    is_downgrade, is_stand_in, major_of, matches_version, program_version, version_asked,
    with_program_version,
};
pub use engine_properties::EngineProperties;
pub use instance_classes::{InstanceClass, all_classes, find_class};
pub use parameter_formula::{FormulaError, evaluate, is_formula};
pub use parameter_rules::postgres::{
    ACCEPTED_PASSWORDS, FORCE_SSL, LOGICAL_REPLICATION, RESTRICTED_PASSWORDS,
    lends_admin_privileges,
};
pub use parameter_rules::{EngineParameterTreatment, is_aws_name, rule_of};
pub use parameter_spec::{ParameterApplyTiming, ParameterSpec};
pub use password_hashes::PasswordVerifier;
pub use preload_libraries::{LIBRARIES_NOT_OFFERED, PRELOAD_LIBRARIES, PreloadLibrary};
pub use substitution_notices::{lacks_modules, version_notice};
pub use supplemental_parameter_specs::added_parameters;
pub use version_compatibility::{
    is_major_upgrade, is_minor_upgrade, is_of_other_format, series_of, version_for, version_key,
};
pub use version_substitution::{nearest, requested_major, split_family};
