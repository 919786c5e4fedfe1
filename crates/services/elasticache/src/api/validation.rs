//! Validation of single parameter values, with AWS's error messages.

use quorate_base::{WindowValidationError, ZoneName, check_windows};
use quorate_wire::query::QueryParams;
use sha2::{Digest, Sha256};

use crate::api::{ElastiCacheError, RequestContext, Result, invalid, refused};
use crate::model::TokenHash;

const IDENTIFIER_CHARS_MAX: usize = 40;
const NAME_CHARS_MAX: usize = 255;
const SECRET_CHARS: std::ops::RangeInclusive<usize> = 16..=128;
const PORTS: std::ops::RangeInclusive<i64> = 1_024..=65_535;
pub(crate) const WINDOW_MINUTES_MIN: u64 = 60;

/// Checks the identifier of a cache and gives its lower-case form, under which it is kept.
pub(crate) fn cache_id(parameter: &str, text: &str) -> Result<String> {
    identifier(parameter, text, IDENTIFIER_CHARS_MAX)
}

/// Checks the name of a parameter group, a snapshot, a user or a user group.
pub(crate) fn name(parameter: &str, text: &str) -> Result<String> {
    identifier(parameter, text, NAME_CHARS_MAX)
}

fn identifier(parameter: &str, text: &str, chars_max: usize) -> Result<String> {
    let valid = text.starts_with(|c: char| c.is_ascii_alphabetic())
        && text.len() <= chars_max
        && text.chars().all(|c| c.is_ascii_alphanumeric() || c == '-')
        && !text.ends_with('-')
        && !text.contains("--");
    if valid {
        return Ok(text.to_ascii_lowercase());
    }
    Err(ElastiCacheError::InvalidValue(format!(
        "The parameter {parameter} is not a valid identifier. Identifiers must begin with a letter; must contain only \
         ASCII letters, digits, and hyphens; must not end with a hyphen or contain two consecutive hyphens; and are at \
         most {chars_max} characters long."
    )))
}

/// Refuses an AUTH token or a password that AWS refuses.
pub(crate) fn secret(parameter: &str, text: &str) -> Result<TokenHash> {
    let printable = |c: char| c.is_ascii_graphic() && !"/\"@".contains(c);
    if SECRET_CHARS.contains(&text.chars().count()) && text.chars().all(printable) {
        return Ok(TokenHash(hex::encode(Sha256::digest(text))));
    }
    Err(ElastiCacheError::InvalidValue(format!(
        "Invalid {parameter} provided. It must be {} to {} printable ASCII characters other than '/', '\"', '@' and space.",
        SECRET_CHARS.start(),
        SECRET_CHARS.end()
    )))
}

/// Reads an integer request parameter, and checks its bounds.
pub(crate) fn number(
    params: &QueryParams<'_>,
    name: &str,
    bounds: std::ops::RangeInclusive<i64>,
) -> Result<Option<u16>> {
    let Some(value) = params.integer(name)? else {
        return Ok(None);
    };
    let fits = u16::try_from(value)
        .ok()
        .filter(|_| bounds.contains(&value));
    fits.map(Some).ok_or_else(|| {
        ElastiCacheError::InvalidValue(format!(
            "Invalid value {value} for {name}. Must be between {} and {}.",
            bounds.start(),
            bounds.end()
        ))
    })
}

/// Reads a request parameter that must be one of these values.
pub(crate) fn word<'a>(
    params: &QueryParams<'a>,
    name: &str,
    words: &[&str],
) -> Result<Option<&'a str>> {
    match params.text(name) {
        Some(given) if !words.contains(&given) => invalid(format!(
            "Invalid value '{given}' for {name}. Valid values are: {}.",
            words.join(", ")
        )),
        given => Ok(given),
    }
}

/// Reads and validates the request parameter `Port`.
pub(crate) fn port(params: &QueryParams<'_>) -> Result<Option<u16>> {
    number(params, "Port", PORTS)
}

/// Parses a zone's name, which must be one of the region's zones.
pub(crate) fn zone(context: &RequestContext<'_>, text: &str) -> Result<ZoneName> {
    let zones = &context.region.zones;
    let found = zones.iter().find(|zone| zone.as_str() == text);
    found.cloned().ok_or_else(|| {
        let names: Vec<&str> = zones.iter().map(ZoneName::as_str).collect();
        ElastiCacheError::InvalidValue(format!(
            "{text} is not a valid availability zone. Choose one of {}.",
            names.join(", ")
        ))
    })
}

/// Validates `SnapshotWindow` and `PreferredMaintenanceWindow`, in lower case: their form, and that they do not overlap.
pub(crate) fn windows(snapshot: &str, maintenance: &str) -> Result<(String, String)> {
    let malformed = |name: &str, value: &str, form: &str| {
        ElastiCacheError::InvalidValue(format!(
            "Invalid value '{value}' for {name}: it must be {form} in UTC and at least {WINDOW_MINUTES_MIN} minutes long."
        ))
    };
    match check_windows(snapshot, maintenance, WINDOW_MINUTES_MIN) {
        Ok(windows) => Ok(windows),
        Err(WindowValidationError::Daily) => {
            Err(malformed("SnapshotWindow", snapshot, "hh24:mi-hh24:mi"))
        }
        Err(WindowValidationError::Weekly) => {
            let form = "ddd:hh24:mi-ddd:hh24:mi";
            Err(malformed("PreferredMaintenanceWindow", maintenance, form))
        }
        Err(WindowValidationError::Overlap) => {
            refused("The snapshot window and maintenance window must not overlap.")
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn identifiers_follow_the_rules() {
        assert_eq!(cache_id("P", "Orders-1").unwrap(), "orders-1");
        let long = "a".repeat(41);
        for text in ["", "1a", "-a", "a-", "a--b", "a_b", "é", long.as_str()] {
            assert!(cache_id("P", text).is_err(), "{text}");
        }
    }

    #[test]
    fn secrets_are_kept_as_digests_alone() {
        let hash = secret("AuthToken", "0123456789abcdef").unwrap();
        assert_eq!(hash.0.len(), 64);
        let long = "x".repeat(129);
        for text in [
            "short",
            "0123456789abcde/",
            "0123456789abcde@",
            "0123456789 abcdef",
            &long,
        ] {
            assert!(secret("AuthToken", text).is_err(), "{text}");
        }
    }

    #[test]
    fn windows_are_an_hour_and_apart() {
        assert!(windows("04:00-05:00", "sun:05:00-sun:06:00").is_ok());
        for (snapshot, maintenance) in [
            ("04:00-04:30", "sun:05:00-sun:06:00"),
            ("05:30-06:30", "sun:05:00-sun:06:00"),
            ("04:00-05:00", "sun:05:00"),
            ("23:30-00:30", "mon:00:10-mon:01:10"),
        ] {
            assert!(windows(snapshot, maintenance).is_err(), "{snapshot}");
        }
    }
}
