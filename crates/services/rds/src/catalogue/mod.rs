//! What RDS offers: instance classes, parameter defaults and formulas, and who owns which parameter.
//!
//! Pure tables and functions over them. Must not know records other than parameter groups, nor any I/O.

mod added_parameters;
mod audit;
mod classes;
mod defaults;
mod effective;
mod engine;
mod enum_words;
mod formula;
mod libraries;
mod mysql;
mod notices;
mod owned_parameters;
mod versions;

pub use added_parameters::added_parameters;
pub use audit::{AUDIT_OPTION, AuditSetting, audit_settings};
pub use classes::{InstanceClass, all_classes, find_class};
pub use defaults::{ParameterDefault, find_default, parameter_defaults};
pub use effective::{
    EffectiveError, FORCE_SSL, LOGICAL_REPLICATION, effective_parameters, force_ssl,
    lends_administrators_rights,
};
pub use engine::{
    AURORA_MYSQL, AURORA_POSTGRESQL, ApiEngine, Program, family_of, is_downgrade, is_stand_in,
    major_of, matches_version, program_version, version_asked, with_program_version,
};
pub use enum_words::enum_words;
pub use formula::{FormulaError, evaluate, is_formula};
pub use libraries::{PRELOAD_LIBRARIES, PreloadLibrary};
pub use mysql::mysql_parameters;
pub use notices::{lacks_modules, version_notice};
pub use owned_parameters::is_owned;
pub use versions::{
    is_major_upgrade, is_minor_upgrade, is_of_other_format, series_of, version_for, version_key,
};
