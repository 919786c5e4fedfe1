//! The point in time that a restore requests, and the errors if it is not restorable.

use quorate_backup::UnrestorableReason;
use quorate_base::UnixMillis;
use quorate_wire::query::QueryParams;

use crate::{RdsError, Result, invalid};

/// The point in time in the parameter `name`; none means the latest.
pub(crate) fn requested(params: &QueryParams<'_>, name: &str) -> Result<Option<UnixMillis>> {
    let latest = params.flag("UseLatestRestorableTime")?;
    match (params.text(name), latest) {
        (Some(_), true) => Err(RdsError::InvalidCombination(format!(
            "{name} cannot be specified when UseLatestRestorableTime is specified."
        ))),
        (Some(text), false) => match UnixMillis::from_iso8601(text) {
            Some(to) => Ok(Some(to)),
            None => invalid(format!(
                "Invalid value '{text}' for {name}: it must be a time in UTC, as in 2026-11-24T23:45:00Z."
            )),
        },
        (None, false) => Err(RdsError::InvalidCombination(format!(
            "Either {name} or UseLatestRestorableTime must be specified."
        ))),
        (None, true) => Ok(None),
    }
}

/// Builds the API error for a point-in-time restore that is not possible. `what` names the source, as in `DB cluster books`.
pub(crate) fn refused(what: &str, why: UnrestorableReason) -> RdsError {
    let short = what.split(' ').take(2).collect::<Vec<_>>().join(" ");
    match why {
        UnrestorableReason::Nothing => RdsError::InvalidRestore(format!(
            "{what} has no automated backup to restore from yet."
        )),
        UnrestorableReason::TooEarly(earliest) => RdsError::InvalidValue(format!(
            "The specified {short} cannot be restored to a time earlier than {earliest}."
        )),
        UnrestorableReason::TooLate(latest) => RdsError::InvalidValue(format!(
            "The specified {short} cannot be restored to a time later than {latest}."
        )),
        UnrestorableReason::Gap(before, after) => RdsError::InvalidValue(format!(
            "The specified {short} cannot be restored to a time between {before} and {after}: its log could not be \
             archived then."
        )),
    }
}
