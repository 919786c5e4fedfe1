//! Validates the values of engine parameters.

use quorate_rds::model::ParameterSpec;
use quorate_rds::offerings::{
    EngineProgram, evaluate, find_class, is_formula, lends_admin_privileges,
};

use crate::parameter_group::family_specs;
use crate::{RdsError, Result, invalid};

/// The instance class with which parameter formulas are validated.
const SAMPLE_CLASS: &str = "db.t3.micro";
const VALUE_CHARS_MAX: usize = 4_096;

/// Checks a value against a parameter's type, range and words. Numbers are in the parameter's own unit, as in
/// RDS; numbers alone may be formulas.
pub(super) fn check(program: EngineProgram, spec: &ParameterSpec, value: &str) -> Result<()> {
    if lends_admin_privileges(&spec.name, value) {
        return invalid(format!(
            "Invalid parameter value: {value} for: {}: it is the administrator's account",
            spec.name
        ));
    }
    let numeric = matches!(spec.data_type.as_str(), "integer" | "real");
    let fits = if numeric && is_formula(value) {
        let class = find_class(SAMPLE_CLASS).expect("the sample class is offered");
        evaluate(value, &class).map_err(|why| RdsError::InvalidValue(why.to_string()))?;
        true
    } else {
        match spec.data_type.as_str() {
            "bool" => matches!(
                value.to_ascii_lowercase().as_str(),
                "0" | "1" | "on" | "off" | "true" | "false"
            ),
            "integer" => value.parse::<i128>().is_ok() && in_range(spec, value),
            "real" => in_range(spec, value),
            // These characters have a special meaning in MySQL's option file.
            _ if program.traits().has_option_file && value.contains(['"', '\\']) => false,
            _ => is_text(spec, value),
        }
    };
    if fits {
        return Ok(());
    }
    let allowed = family_specs::allowed_values(spec);
    invalid(format!(
        "Invalid parameter value: {value} for: {} allowed values are: {:.400}",
        spec.name.to_ascii_lowercase(),
        allowed
            .as_deref()
            .unwrap_or("text without double quotes and backslashes")
    ))
}

fn in_range(spec: &ParameterSpec, value: &str) -> bool {
    let Some(value) = value.parse::<f64>().ok().filter(|value| value.is_finite()) else {
        return false;
    };
    let Some((min, max)) = &spec.range else {
        return true;
    };
    let bound = |text: &str, open: f64| text.parse::<f64>().unwrap_or(open);
    (bound(min, f64::MIN)..=bound(max, f64::MAX)).contains(&value)
}

fn is_text(spec: &ParameterSpec, value: &str) -> bool {
    let known = |word: &str| spec.allowed.iter().any(|allowed| is_same(allowed, word));
    match spec.data_type.as_str() {
        "words" => value.is_empty() || value.split(',').all(|word| known(word.trim())),
        _ => spec.allowed.is_empty() || known(value),
    }
}

/// Whether two parameter values are equal, ignoring case and the spelling of booleans (`on`, `true`, `1`).
pub(super) fn is_same(one: &str, other: &str) -> bool {
    let plain = |value: &str| match value.to_ascii_lowercase().as_str() {
        "on" | "true" => String::from("1"),
        "off" | "false" => String::from("0"),
        other => other.to_owned(),
    };
    plain(one) == plain(other)
}

/// Checks that a value is a single line of bounded length.
pub(super) fn check_line(name: &str, value: &str) -> Result<()> {
    if value.len() <= VALUE_CHARS_MAX && !value.chars().any(char::is_control) {
        return Ok(());
    }
    invalid(format!(
        "Invalid parameter value for: {name} allowed values are: plain text on one line, of {VALUE_CHARS_MAX} characters at most"
    ))
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_rds::model::ParameterApplyTiming;

    fn spec(name: &str, data_type: &str, range: Option<(&str, &str)>) -> ParameterSpec {
        ParameterSpec {
            name: name.into(),
            context: ParameterApplyTiming::Reload,
            data_type: data_type.into(),
            range: range.map(|(min, max)| (min.into(), max.into())),
            allowed: Vec::new(),
            default: String::new(),
            description: String::new(),
        }
    }

    #[test]
    fn values_are_held_against_type_and_range() {
        let memory = spec("work_mem", "integer", Some(("64", "2147483647")));
        let cost = spec("random_page_cost", "real", Some(("0", "1.79769e+308")));
        let statement = ParameterSpec {
            allowed: vec!["ddl".into()],
            ..spec("log_statement", "enum", None)
        };
        let libraries = ParameterSpec {
            allowed: vec!["auto_explain".into(), "pg_stat_statements".into()],
            ..spec("shared_preload_libraries", "words", None)
        };
        let partitions = spec("pg_partman_bgw.role", "string", None);
        let modes = ParameterSpec {
            allowed: vec!["ANSI".into(), "TRADITIONAL".into()],
            ..spec("sql_mode", "words", None)
        };
        for (spec, value, fits) in [
            (&partitions, "app", true),
            (&partitions, "rdsadmin", false),
            (&memory, "64", true),
            (&memory, "63", false),
            (&memory, "64MB", false),
            (&memory, "{DBInstanceClassMemory/65536}", true),
            (&memory, "{Memory}", false),
            (&cost, "1.1", true),
            (&cost, "-1", false),
            (&cost, "NaN", false),
            (&statement, "ddl", true),
            (&statement, "some", false),
            (&libraries, "pg_stat_statements, auto_explain", true),
            (&libraries, "/tmp/evil.so", false),
            (&modes, "ANSI,traditional", true),
            (&modes, "ANSI'", false),
            (&spec("enable_seqscan", "bool", None), "off", true),
            (&spec("enable_seqscan", "bool", None), "maybe", false),
        ] {
            assert_eq!(
                check(EngineProgram::Postgres, spec, value).is_ok(),
                fits,
                "{} = {value}",
                spec.name
            );
        }
    }

    #[test]
    fn a_value_is_one_line() {
        assert!(check_line("search_path", "a, b").is_ok());
        assert!(check_line("search_path", "a\nb").is_err());
    }

    #[test]
    fn the_refusal_names_what_is_allowed() {
        let memory = spec("work_mem", "integer", Some(("64", "2147483647")));
        assert_eq!(
            check(EngineProgram::Postgres, &memory, "1")
                .unwrap_err()
                .to_string(),
            "Invalid parameter value: 1 for: work_mem allowed values are: 64-2147483647"
        );
    }
}
