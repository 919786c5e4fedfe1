//! The parameter `lower_case_table_names`, which must fit the data whatever a parameter group says.
//!
//! MySQL starts only with the value that its data was initialized with. MariaDB starts with either, but 1 hides each table with a
//! capital in its name.

use std::fs;
use std::io;
use std::path::Path;

use quorate_engines::EngineError;

use crate::flavour::Flavour;

/// The parameter's name.
pub const LOWER_CASE: &str = "lower_case_table_names";
/// Its default: names are stored as written.
const AS_WRITTEN: &str = "0";
const VALUES: [&str; 2] = [AS_WRITTEN, "1"];
/// The file in MySQL's data folder that records its value. A clone lacks it, until a start has failed.
const RECORD: &str = "quorate.lower-case";
const DOING: &str = "find the case of table names";

/// Records the value with which MySQL's data was initialized.
///
/// # Errors
/// [`EngineError::Io`].
pub fn record_table_case(data: &Path, value: Option<&str>) -> Result<(), EngineError> {
    fs::write(data.join(RECORD), value.unwrap_or(AS_WRITTEN))
        .map_err(EngineError::io("record the case of table names"))
}

/// The value that MySQL's data needs, if a start has failed for another one.
pub(crate) fn named_by(error: &EngineError) -> Option<&'static str> {
    let EngineError::ExitedEarly { log_tail, .. } = error else {
        return None;
    };
    let is_named = |value: &&str| log_tail.contains(&format!("and data dictionary ('{value}')"));
    VALUES.into_iter().find(is_named)
}

/// The value that the data needs. None if the `requested` one will do, or if it is not known.
pub(crate) fn needed(
    flavour: Flavour,
    data: &Path,
    requested: Option<&String>,
) -> Result<Option<&'static str>, EngineError> {
    let found = match flavour {
        Flavour::Mysql => match fs::read(data.join(RECORD)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            read => read.map(|text| VALUES.into_iter().find(|it| it.as_bytes() == text)),
        },
        Flavour::Mariadb if requested.is_none_or(|value| value == AS_WRITTEN) => Ok(None),
        Flavour::Mariadb => has_name_with_capital(data).map(|has| has.then_some(AS_WRITTEN)),
    };
    found.map_err(EngineError::io(DOING))
}

fn has_name_with_capital(data: &Path) -> io::Result<bool> {
    for database in fs::read_dir(data)? {
        let database = database?;
        if !database.file_type()?.is_dir() {
            continue;
        }
        for file in fs::read_dir(database.path())? {
            let (folder, file) = (database.file_name(), file?.file_name());
            if let Some(table) = file.to_string_lossy().strip_suffix(".frm")
                && (has_capital(table) || has_capital(&folder.to_string_lossy()))
            {
                return Ok(true);
            }
        }
    }
    Ok(false)
}

/// In a file's name, `@` and the two characters after it encode another character. Temporary tables begin with `#`.
fn has_capital(name: &str) -> bool {
    let mut parts = name.split('@').enumerate();
    !name.starts_with('#')
        && parts.any(|(at, part)| {
            let mut plain = part.bytes().skip(if at == 0 { 0 } else { 2 });
            plain.any(|byte| byte.is_ascii_uppercase())
        })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn mariadb_keeps_names_as_written_while_one_has_a_capital() {
        let data = tempfile::tempdir().unwrap();
        let shop = data.path().join("shop");
        fs::create_dir(&shop).unwrap();
        let with = |file: &str| {
            fs::write(shop.join(file), "").unwrap();
            needed(Flavour::Mariadb, data.path(), Some(&String::from("1"))).unwrap()
        };
        for harmless in ["orders.frm", "orders.MYD", "a@G0b.frm", "#sql-A.frm"] {
            assert_eq!(with(harmless), None, "{harmless}");
        }
        assert_eq!(with("my@002dOrders.frm"), Some("0"));
    }

    #[test]
    fn a_damaged_record_of_mysql_counts_as_none() {
        let data = tempfile::tempdir().unwrap();
        for (recorded, value) in [("1", Some("1")), ("\u{1}", None)] {
            record_table_case(data.path(), Some(recorded)).unwrap();
            assert_eq!(needed(Flavour::Mysql, data.path(), None).unwrap(), value);
        }
    }
}
