//! The offerings of RDS: instance classes, engine parameters' defaults and formulas, and which parameters users may set.
//!
//! Pure tables and functions over them. Must not know records, nor any I/O.

mod added_parameters;
mod audit;
mod classes;
mod defaults;
mod engine;
mod formula;
mod libraries;
mod nearest;
mod notices;
mod programs;
mod rules;
mod spec;
mod verifier;
mod versions;

pub use added_parameters::added_parameters;
pub use audit::{AUDIT_OPTION, AuditSetting, audit_settings};
pub use classes::{InstanceClass, all_classes, find_class};
pub use defaults::{ParameterDefault, find_aurora_default, find_default, parameter_defaults};
pub use engine::{
    AURORA_MYSQL, AURORA_POSTGRESQL, ApiEngine, Program, aurora_version, family_of, is_downgrade,
    is_stand_in, major_of, matches_version, program_version, version_asked, with_program_version,
};
pub use formula::{FormulaError, evaluate, is_formula};
pub use libraries::{LIBRARIES_NOT_OFFERED, PRELOAD_LIBRARIES, PreloadLibrary};
pub use nearest::{nearest, requested_major, split_family};
pub use notices::{lacks_modules, version_notice};
pub use programs::Traits;
pub use rules::postgres::{
    ACCEPTED_PASSWORDS, FORCE_SSL, LOGICAL_REPLICATION, RESTRICTED_PASSWORDS,
    lends_admin_privileges,
};
pub use rules::{Rule, is_aws_name, rule_of};
pub use spec::{ParameterContext, ParameterSpec};
pub use verifier::PasswordVerifier;
pub use versions::{
    is_major_upgrade, is_minor_upgrade, is_of_other_format, series_of, version_for, version_key,
};
