//! Validation of an instance's single parameter values, with AWS's error messages.

use quorate_base::ZoneName;
use quorate_rds::model::SubnetGroup;
use quorate_rds::offerings::{ApiEngine, EngineProgram};
use quorate_wire::query::QueryParams;

use crate::{RdsError, RequestContext, Result, refused};

const PORTS: std::ops::RangeInclusive<i64> = 1_150..=65_535;
const PASSWORD_CHARS: std::ops::RangeInclusive<usize> = 8..=128;
const NAME_CHARS_MAX: usize = 63;

/// Refuses a `LicenseModel` that is not the engine's.
pub(crate) fn license(params: &QueryParams<'_>, engine_version: &str) -> Result<()> {
    let license = EngineProgram::of_version(engine_version).license();
    match params.text("LicenseModel") {
        Some(requested) if requested != license => refused(format!(
            "Invalid value '{requested}' for LicenseModel. Offered here: {license}"
        )),
        _ => Ok(()),
    }
}

/// Parses the engine name of a standalone DB instance.
pub(crate) fn engine(name: &str) -> Result<ApiEngine> {
    let of_instances = |engine: &ApiEngine| !engine.is_clusters();
    ApiEngine::find(name).filter(of_instances).ok_or_else(|| {
        let offered = ApiEngine::ALL.into_iter().filter(of_instances);
        let offered: Vec<&str> = offered.map(ApiEngine::name).collect();
        RdsError::InvalidValue(format!(
            "Invalid DB engine: {name}. This installation offers: {}",
            offered.join(", ")
        ))
    })
}

/// Reads a request parameter that counts gibibytes or I/O operations.
pub(crate) fn amount(params: &QueryParams<'_>, name: &str) -> Result<Option<u32>> {
    let Some(value) = params.integer(name)? else {
        return Ok(None);
    };
    let fits = u32::try_from(value).ok().map(Some);
    fits.ok_or_else(|| RdsError::InvalidValue(format!("Invalid value {value} for {name}.")))
}

/// `Iops`; zero counts as not given, as clients send it for types that have none.
pub(crate) fn iops(params: &QueryParams<'_>) -> Result<Option<u32>> {
    Ok(amount(params, "Iops")?.filter(|iops| *iops > 0))
}

/// Reads and validates the requested port.
pub(crate) fn port(params: &QueryParams<'_>, name: &str) -> Result<Option<u16>> {
    let Some(value) = params.integer(name)? else {
        return Ok(None);
    };
    let port = u16::try_from(value).ok().filter(|_| PORTS.contains(&value));
    port.map(Some).ok_or_else(|| {
        RdsError::InvalidValue(format!(
            "Invalid endpoint port {value}, valid port range is {}-{}.",
            PORTS.start(),
            PORTS.end()
        ))
    })
}

/// Validates the master password.
pub(crate) fn password(text: &str) -> Result<()> {
    let invalid = |why: &str| {
        Err(RdsError::InvalidValue(format!(
            "The parameter MasterUserPassword is not a valid password{why}"
        )))
    };
    let count = text.chars().count();
    if count < *PASSWORD_CHARS.start() {
        return invalid(" because it is shorter than 8 characters.");
    }
    if count > *PASSWORD_CHARS.end() {
        return invalid(" because it is longer than 128 characters.");
    }
    if !text
        .chars()
        .all(|c| c.is_ascii_graphic() && !"/@\"".contains(c))
    {
        return invalid(
            ". Only printable ASCII characters besides '/', '@', '\"', ' ' may be used.",
        );
    }
    Ok(())
}

/// Validates the master user's name.
pub(crate) fn master_username(program: EngineProgram, text: &str) -> Result<()> {
    let chars_max = program.traits().user_chars_max;
    if !is_sql_name(text) || text.len() > chars_max {
        return Err(RdsError::InvalidValue(format!(
            "The parameter MasterUsername is not a valid identifier: it must be 1 to {chars_max} letters, \
             digits, or underscores, and must begin with a letter."
        )));
    }
    if program.reserves(text) {
        return Err(RdsError::InvalidValue(format!(
            "MasterUsername {text} cannot be used as it is a reserved word used by the engine"
        )));
    }
    Ok(())
}

/// Validates the name of the initial database.
pub(crate) fn db_name(program: EngineProgram, text: &str) -> Result<()> {
    if !is_sql_name(text) {
        return Err(RdsError::InvalidValue(String::from(
            "DBName must begin with a letter and contain only alphanumeric characters.",
        )));
    }
    if program.reserves(text) {
        return Err(RdsError::InvalidValue(format!(
            "DBName {text} cannot be used. It is a reserved word for this engine"
        )));
    }
    Ok(())
}

/// Validates the requested zone, which must be in the region and covered by the subnet group.
pub(crate) fn zone(
    context: &RequestContext<'_>,
    group: &SubnetGroup,
    text: &str,
) -> Result<ZoneName> {
    let zones = &context.region.zones;
    let zone = zones
        .iter()
        .find(|zone| zone.as_str() == text)
        .ok_or_else(|| {
            let names: Vec<&str> = zones.iter().map(ZoneName::as_str).collect();
            RdsError::InvalidNetworkState(format!(
                "Availability zone {text} is not in region {}: choose one of {}.",
                context.region.name,
                names.join(", ")
            ))
        })?;
    if group.subnets.iter().all(|(_, covered)| covered != zone) {
        return Err(RdsError::InvalidNetworkState(format!(
            "The DB subnet group has no subnet in availability zone {zone}."
        )));
    }
    Ok(zone.clone())
}

fn is_sql_name(text: &str) -> bool {
    text.len() <= NAME_CHARS_MAX
        && text.starts_with(|c: char| c.is_ascii_alphabetic())
        && text.chars().all(|c| c.is_ascii_alphanumeric() || c == '_')
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_that_the_engine_keeps_for_itself_are_refused() {
        let of_postgres = |name| master_username(EngineProgram::Postgres, name);
        assert!(of_postgres("postgres").is_ok());
        assert!(of_postgres("App_1").is_ok());
        for name in [
            "rdsadmin",
            "RDS_superuser",
            "pg_monitor",
            "user",
            "1a",
            "a-b",
            "",
            "é",
        ] {
            assert!(of_postgres(name).is_err(), "{name}");
        }
        assert!(db_name(EngineProgram::Postgres, "orders").is_ok());
        assert!(db_name(EngineProgram::Postgres, "template1").is_err());
        for (name, fits) in [
            ("admin", true),
            ("user", true),
            ("RDSadmin", false),
            ("sys", false),
        ] {
            assert_eq!(
                master_username(EngineProgram::Mariadb, name).is_ok(),
                fits,
                "{name}"
            );
        }
        assert!(db_name(EngineProgram::Mariadb, "mysql").is_err());
    }

    #[test]
    fn passwords_follow_rds_rules() {
        assert!(password("secret99").is_ok());
        let long = "x".repeat(129);
        for text in [
            "short",
            "with space",
            "with/slash",
            "with@at..",
            "quote\"quote",
            "pässword",
            long.as_str(),
        ] {
            assert!(password(text).is_err(), "{text}");
        }
    }
}
