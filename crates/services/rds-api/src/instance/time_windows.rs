//! Backup and maintenance windows: `04:00-04:30` and `sun:05:00-sun:05:30`, in UTC.

use quorate_base::{WindowValidationError, check_windows};
use quorate_wire::parameter_tables::ParameterBackedRecord;

use crate::{RdsError, RequestContext, Result};

const MINUTES_MIN: u64 = 30;

/// Sets the backup and maintenance windows that a request specifies. A new instance or cluster gets the default for a window that
/// the request omits.
pub(crate) fn change(
    context: &RequestContext<'_>,
    settings: &mut dyn ParameterBackedRecord,
) -> Result<()> {
    const NAMES: [&str; 2] = ["PreferredBackupWindow", "PreferredMaintenanceWindow"];
    let [had_backup, had_maintenance] = NAMES.map(|name| settings.member(name).concat());
    let (backup, maintenance) = match NAMES.map(|name| context.params.text(name)) {
        [backup, maintenance] if had_backup.is_empty() => {
            context
                .region
                .window_hour
                .windows(backup, maintenance, MINUTES_MIN)
        }
        [None, None] => return Ok(()),
        [backup, maintenance] => (
            backup.map_or(had_backup, str::to_owned),
            maintenance.map_or(had_maintenance, str::to_owned),
        ),
    };
    let (backup, maintenance) = checked(&backup, &maintenance)?;
    settings.set_member(NAMES[0], &[backup]);
    settings.set_member(NAMES[1], &[maintenance]);
    Ok(())
}

/// Validates the format and length of the backup and maintenance windows, and checks that they do not overlap. Returns them in
/// lower case.
pub(crate) fn checked(backup: &str, maintenance: &str) -> Result<(String, String)> {
    let invalid = |name: &str, value: &str, form: &str| {
        format!(
            "Invalid value '{value}' for {name}: it must be {form} in UTC and at least {MINUTES_MIN} minutes long."
        )
    };
    check_windows(backup, maintenance, MINUTES_MIN).map_err(|fault| {
        RdsError::InvalidValue(match fault {
            WindowValidationError::Daily => {
                invalid("PreferredBackupWindow", backup, "hh24:mi-hh24:mi")
            }
            WindowValidationError::Weekly => {
                let form = "ddd:hh24:mi-ddd:hh24:mi";
                invalid("PreferredMaintenanceWindow", maintenance, form)
            }
            WindowValidationError::Overlap => {
                String::from("The backup window and maintenance window must not overlap.")
            }
        })
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn windows_of_the_right_form_are_taken() {
        let (_, maintenance) = checked("23:45-00:15", "Sun:23:00-Sun:23:30").unwrap();
        assert_eq!(maintenance, "sun:23:00-sun:23:30");
    }

    #[test]
    fn each_fault_has_its_words() {
        for (backup, maintenance, word) in [
            (
                "04:00-04:20",
                "sun:05:00-sun:05:30",
                "PreferredBackupWindow",
            ),
            ("04:00-04:30", "sun:05:00", "PreferredMaintenanceWindow"),
            ("05:15-05:45", "sun:05:00-sun:05:30", "overlap"),
        ] {
            let error = checked(backup, maintenance).unwrap_err().to_string();
            assert!(error.contains(word), "{error}");
        }
    }
}
