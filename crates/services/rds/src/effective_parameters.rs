//! The settings that an instance's engine runs with, computed from its class and parameter group.

use std::collections::BTreeMap;

use crate::model::ParameterGroup;
use crate::offerings::{
    ACCEPTED_PASSWORDS, EngineParameterTreatment, EngineProgram, FORCE_SSL, FormulaError,
    InstanceClass, LOGICAL_REPLICATION, ParameterDefault, RESTRICTED_PASSWORDS, evaluate,
    find_class, find_default, lends_admin_privileges, parameter_defaults, rule_of,
};

/// The beginning of the names of parameters that RDS has and PostgreSQL does not.
const RDS_PREFIX: &str = "rds.";

/// Why a DB instance's effective engine settings cannot be computed from its class and parameter group.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum EffectiveParametersError {
    /// The DB instance class is not one that Quorate offers.
    #[error("the instance class `{0}` is not known")]
    UnknownClass(String),
    /// A formula in the parameter group cannot be evaluated.
    #[error("the parameter `{name}` has no value: {why}")]
    Formula {
        /// The name of the parameter whose formula cannot be evaluated.
        name: String,
        /// Why the parameter's formula cannot be evaluated.
        why: FormulaError,
    },
}

/// The settings to give to the engine: RDS's defaults, overridden by the parameter group, with formulas evaluated in each
/// parameter's own unit. Parameters that Quorate manages are omitted. So is `rds.*`, except [`LOGICAL_REPLICATION`],
/// [`ACCEPTED_PASSWORDS`] and [`RESTRICTED_PASSWORDS`].
///
/// # Errors
/// `UnknownClass`, or `Formula` for the first parameter without a value.
pub fn effective_parameters(
    engine_version: &str,
    class: &str,
    group: Option<&ParameterGroup>,
) -> Result<BTreeMap<String, String>, EffectiveParametersError> {
    let class = find_class(class)
        .ok_or_else(|| EffectiveParametersError::UnknownClass(class.to_owned()))?;
    effective_for(engine_version, &class, group)
}

/// The effective settings for a class that need not be among the offerings.
pub(crate) fn effective_for(
    engine_version: &str,
    class: &InstanceClass,
    group: Option<&ParameterGroup>,
) -> Result<BTreeMap<String, String>, EffectiveParametersError> {
    let defaults = parameter_defaults(engine_version).map(|d| (d.name, d.value));
    let set = group
        .into_iter()
        .flat_map(|group| &group.settings)
        .filter_map(|(name, setting)| Some((name.as_str(), setting.effective()?)));
    let program = EngineProgram::of_version(engine_version);
    let mut effective = BTreeMap::new();
    for (name, value) in defaults.chain(set) {
        let is_foreign = name.starts_with(RDS_PREFIX)
            && ![
                LOGICAL_REPLICATION,
                ACCEPTED_PASSWORDS,
                RESTRICTED_PASSWORDS,
            ]
            .contains(&name);
        let is_passed = matches!(
            rule_of(program, name),
            None | Some(
                EngineParameterTreatment::Open
                    | EngineParameterTreatment::Words(..)
                    | EngineParameterTreatment::Also(_)
            )
        );
        if is_foreign || !is_passed || lends_admin_privileges(name, value) {
            continue;
        }
        let value = evaluate(value, class).map_err(|why| EffectiveParametersError::Formula {
            name: name.to_owned(),
            why,
        })?;
        effective.insert(name.to_owned(), value);
    }
    Ok(effective)
}

/// Whether the group, or the version's default, refuses connections without TLS.
#[must_use]
pub fn force_ssl(engine_version: &str, group: Option<&ParameterGroup>) -> bool {
    force_ssl_over(find_default(engine_version, FORCE_SSL), group)
}

/// Whether the group, or else this default, refuses connections without TLS.
pub(crate) fn force_ssl_over(
    default: Option<ParameterDefault>,
    group: Option<&ParameterGroup>,
) -> bool {
    let set = group
        .and_then(|group| group.settings.get(FORCE_SSL))
        .map(|setting| setting.value.as_str());
    let value = set.or(default.map(|d| d.value));
    value.is_some_and(|value| {
        ["1", "on", "true"]
            .iter()
            .any(|on| on.eq_ignore_ascii_case(value))
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::{ApplyMethod, ParameterSetting};

    fn group(settings: &[(&str, &str)]) -> ParameterGroup {
        let setting = |value: &str| ParameterSetting {
            ignored: None,
            value: value.to_owned(),
            apply_method: ApplyMethod::PendingReboot,
        };
        ParameterGroup {
            family: "postgres15".into(),
            description: "d".into(),
            settings: settings
                .iter()
                .map(|(name, value)| ((*name).to_owned(), setting(value)))
                .collect(),
            tags: Vec::new(),
        }
    }

    #[test]
    fn a_group_wins_over_the_defaults() {
        let group = group(&[
            ("work_mem", "{DBInstanceClassMemory/1048576}"),
            ("max_connections", "50"),
            ("rds.force_ssl", "0"),
            ("rds.logical_replication", "1"),
            ("fsync", "off"),
            ("pg_partman_bgw.role", "rdsadmin"),
        ]);
        let effective = effective_parameters("15.18", "db.t3.micro", Some(&group)).unwrap();
        assert_eq!(effective["work_mem"], "1024");
        assert_eq!(effective["max_connections"], "50");
        assert_eq!(effective["shared_buffers"], "32768");
        assert!(!effective.contains_key("rds.force_ssl"));
        assert_eq!(effective["rds.logical_replication"], "1");
        assert!(!effective.contains_key("fsync"));
        assert!(!effective.contains_key("pg_partman_bgw.role"));
        assert!(!force_ssl("15.18", Some(&group)));
        assert!(force_ssl("15.18", None));
    }

    #[test]
    fn what_cannot_be_worked_out_is_named() {
        let group = group(&[("work_mem", "{Nothing}")]);
        let error = effective_parameters("15.18", "db.t3.micro", Some(&group)).unwrap_err();
        assert!(error.to_string().contains("work_mem"), "{error}");
        assert!(effective_parameters("15.18", "db.t1.huge", None).is_err());
    }
}
