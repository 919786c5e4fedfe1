//! The fate of one parameter that a request sets: it is passed to the engine, recorded without effect, or refused.

use quorate_base::ZoneName;
use quorate_rds::model::{IgnoredParameterValue, ParameterSpec};
use quorate_rds::offerings::{EngineParameterTreatment, PRELOAD_LIBRARIES, is_aws_name, major_of};

use crate::parameter_group::family_specs::{FamilyParameterSpecs, PRELOAD_PARAMETERS};
use crate::parameter_group::value_validation;
use crate::{Result, invalid};

/// The number of replication connections that Quorate reserves for its own followers.
const REPLICATION_LINKS_MIN: u32 = 25;
/// The session variables that `init_connect` may set. Replicas' connections run `init_connect` too, and lack the privileges for
/// anything else.
const SESSION_VARIABLES: [&str; 9] = [
    "autocommit",
    "character_set_client",
    "character_set_connection",
    "character_set_results",
    "collation_connection",
    "group_concat_max_len",
    "sql_mode",
    "time_zone",
    "wait_timeout",
];

impl FamilyParameterSpecs {
    /// The specification of an engine parameter that a request may modify; none for a parameter that only AWS has.
    pub(super) fn modifiable(&self, name: &str) -> Result<Option<&ParameterSpec>> {
        let Some(spec) = self.find(name) else {
            return match self.can_ignore && is_aws_name(self.program(), name) {
                true => Ok(None),
                false => invalid(format!("Could not find parameter with name: {name}")),
            };
        };
        match self.rule(spec) {
            EngineParameterTreatment::Owned(why) => {
                invalid(format!("The parameter {name} cannot be modified: {why}."))
            }
            _ => Ok(Some(spec)),
        }
    }

    /// Checks a value, and says why it has no effect, if it has none.
    pub(super) fn validate(
        &self,
        name: &str,
        value: &str,
    ) -> Result<Option<IgnoredParameterValue>> {
        let ignored = |why: &str| {
            Some(IgnoredParameterValue {
                why: why.to_owned(),
                instead: None,
            })
        };
        let Some(spec) = self.modifiable(name)? else {
            value_validation::check_line(name, value)?;
            return Ok(ignored("the installed engine does not have it"));
        };
        let fate = match self.rule(spec) {
            EngineParameterTreatment::Pinned(pinned, _)
                if value_validation::is_same(pinned, value) =>
            {
                None
            }
            EngineParameterTreatment::Pinned(pinned, why) => {
                ignored(&format!("it stays {pinned}, because {why}"))
            }
            EngineParameterTreatment::Recorded(why) => ignored(why),
            // `{TrueIfReplica}` is AWS's default for `read_only`. It is ignored, because replicas are read-only anyway.
            _ if name == "read_only" && value == "{TrueIfReplica}" => {
                ignored("replicas are read-only without it")
            }
            // Filters are in no option file, so their patterns may have backslashes.
            _ if quorate_mysql::is_filter(name) => None,
            _ => {
                value_validation::check(self.program(), spec, value)?;
                self.ignored_part(name, value)
            }
        };
        value_validation::check_line(name, value)?;
        match fate {
            Some(IgnoredParameterValue { why, .. }) if !self.can_ignore => invalid(format!(
                "The parameter {name} would have no effect: {why}. It is accepted once all nodes of the region are upgraded."
            )),
            fate => Ok(fate),
        }
    }

    /// Describes the part of a valid value that is not passed to the engine, if any.
    fn ignored_part(&self, name: &str, value: &str) -> Option<IgnoredParameterValue> {
        let why = match name {
            _ if PRELOAD_PARAMETERS.contains(&name) => {
                return self.without_missing_libraries(value);
            }
            "max_wal_senders" | "max_replication_slots"
                if value.parse().is_ok_and(|n: u32| n < REPLICATION_LINKS_MIN) =>
            {
                format!(
                    "it is at least {REPLICATION_LINKS_MIN}, for standbys, replicas and backups"
                )
            }
            "init_connect" if !sets_only_the_session(value) => {
                format!(
                    "followers run it too, so it may only SET NAMES or {}",
                    SESSION_VARIABLES.join(", ")
                )
            }
            _ => return None,
        };
        Some(IgnoredParameterValue { why, instead: None })
    }

    /// Drops the preload libraries that hosts lack from a value, because a server would not start with them.
    fn without_missing_libraries(&self, value: &str) -> Option<IgnoredParameterValue> {
        let mut loaded = Vec::new();
        let mut reasons = Vec::new();
        for requested in value
            .split(',')
            .map(str::trim)
            .filter(|requested| !requested.is_empty())
        {
            let offered = PRELOAD_LIBRARIES
                .iter()
                .find(|library| library.name.eq_ignore_ascii_case(requested));
            match offered.map(|library| (library, self.missing_libraries.get(library.name))) {
                Some((library, None)) => loaded.push(library.name),
                Some((library, Some(zones))) => reasons.push(format!(
                    "{requested} is not installed in {} (install the package {}, restart those zones, and set the parameter again)",
                    Vec::from_iter(zones.iter().map(ZoneName::as_str)).join(", "),
                    library.package(major_of(&self.version))
                )),
                None => reasons.push(format!("{requested} is not offered")),
            }
        }
        (!reasons.is_empty()).then(|| IgnoredParameterValue {
            why: reasons.join(", and "),
            instead: Some(loaded.join(",")),
        })
    }
}

/// Whether statements do nothing but give constants to [`SESSION_VARIABLES`].
fn sets_only_the_session(statements: &str) -> bool {
    // Splitting at quotes alternates between unquoted and quoted text. Keep only the unquoted parts.
    let outside: Vec<&str> = statements.split('\'').step_by(2).collect();
    let outside = outside
        .join(" text ")
        .to_ascii_lowercase()
        .replace('=', " = ");
    let is_assignment = |part: &str| match part.split_whitespace().collect::<Vec<_>>()[..] {
        ["names", _] | ["names", _, "collate", _] => true,
        ["session", name, "=", _] | [name, "=", _] => SESSION_VARIABLES.contains(&name),
        _ => false,
    };
    let is_set = |statement: &str| {
        statement
            .strip_prefix("set ")
            .is_some_and(|rest| rest.split(',').all(is_assignment))
    };
    outside
        .chars()
        .all(|c| c.is_ascii_alphanumeric() || " _=,;".contains(c))
        && outside
            .split(';')
            .map(str::trim)
            .all(|statement| statement.is_empty() || is_set(statement))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn init_connect_may_only_set_the_session() {
        for statements in [
            "",
            "SET NAMES utf8mb4",
            "set names 'utf8' collate utf8_bin; SET SESSION time_zone='+09:00', sql_mode = 'A,B';",
        ] {
            assert!(sets_only_the_session(statements), "{statements}");
        }
        for statements in [
            "INSERT INTO audit VALUES (1)",
            "SET GLOBAL sql_mode = ''",
            "SET NAMES utf8, sql_log_bin = 0",
            "SET NAMES utf8; DROP DATABASE shop",
            "SET sql_mode = LOAD_FILE('x')",
            "SET NAMES utf8 /*! , GLOBAL read_only = 0 */",
        ] {
            assert!(!sets_only_the_session(statements), "{statements}");
        }
    }
}
