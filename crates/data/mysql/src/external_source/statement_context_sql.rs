//! Builds the SQL that recreates the session state of a statement in a source's binlog. Pure.
//!
//! The layouts are those of `Query_event`, `Intvar_event`, `Rand_event` and `User_var_event` in the engines' manuals. The client
//! library reads MySQL's alone, and no microseconds.

use mysql_async::binlog::events::QueryEvent;

use super::settings_tables::quoted;
use crate::admin::identifier;
use crate::flavour::Flavour;

/// A cursor over the unparsed bytes of a binlog event.
pub(crate) struct EventFieldCursor<'a>(pub(crate) &'a [u8]);

impl<'a> EventFieldCursor<'a> {
    pub(crate) fn bytes(&mut self, count: u64) -> Option<&'a [u8]> {
        self.0.split_off(..usize::try_from(count).ok()?)
    }

    /// Reads a little-endian integer of up to eight bytes.
    pub(crate) fn number(&mut self, bytes: u64) -> Option<u64> {
        Some(big_endian(self.bytes(bytes)?.iter().rev()))
    }

    /// Reads length-prefixed bytes.
    pub(super) fn counted(&mut self, count_bytes: u64) -> Option<&'a [u8]> {
        let count = self.number(count_bytes)?;
        self.bytes(count)
    }
}

fn big_endian<'a>(bytes: impl Iterator<Item = &'a u8>) -> u64 {
    bytes.fold(0, |sum, byte| sum << 8 | u64::from(*byte))
}

/// The state of the source's session that a logged statement depends on.
pub(super) struct LoggedStatementContext {
    /// The `SET` statements that recreate its variables.
    pub(super) settings: Vec<String>,
    /// Its account, if the statement refers to the current user.
    pub(super) invoker: Option<String>,
    /// With `binlog_alter_two_phase`, MariaDB also logs the start and the rollback of an ALTER. Only its commit is applied.
    pub(super) is_uncommitted: bool,
}

/// Reads a logged statement's status variables. None if the event is truncated.
pub(super) fn session(
    query: &QueryEvent<'_>,
    second: u32,
    flavour: Flavour,
) -> Option<LoggedStatementContext> {
    const START_ALTER: u64 = 2;
    const COMMIT_ALTER: u64 = 4;
    const ROLLBACK_ALTER: u64 = 8;
    // Start from these variables' defaults: the binlog omits them when they have their default values.
    let mut set = vec![String::from(
        "auto_increment_increment = 1, auto_increment_offset = 1, lc_time_names = 0",
    )];
    if flavour == Flavour::Mariadb {
        // Clear `character_set_collations`, which older sources lack, so that their new tables get the same collation as their
        // existing ones.
        set[0] += " /*M!110201 , character_set_collations = '' */";
        // The source's session had it, or the statement would have failed there.
        set[0] += ", system_versioning_alter_history = KEEP";
    }
    let mut fields = EventFieldCursor(query.status_vars_raw());
    let (mut settings, mut micros, mut invoker, mut phase) = (Vec::new(), 0, None, 0);
    while let Some(key) = fields.number(1) {
        let mut numbers = |bytes, names: &[&str]| {
            for name in names {
                set.push(format!("{name} = {}", fields.number(bytes)?));
            }
            Some(())
        };
        match key {
            0 => set.push(switches(fields.number(4)?, flavour)),
            1 => numbers(8, &["sql_mode"])?,
            3 => numbers(2, &["auto_increment_increment", "auto_increment_offset"])?,
            // The client's character set is logged as a collation, and MariaDB 11 takes only some of those for it.
            4 => {
                let (client, connection) = (fields.number(2)?, fields.number(2)?);
                settings.push(format!("SET collation_connection = {client}"));
                set.push(format!(
                    "character_set_client = @@character_set_connection, collation_connection = {connection}, collation_server = {}",
                    fields.number(2)?
                ));
            }
            5 => set.push(format!(
                "time_zone = {}",
                quoted(&String::from_utf8_lossy(fields.counted(1)?))
            )),
            7 => numbers(2, &["lc_time_names"])?,
            8 => numbers(2, &["collation_database"])?,
            11 => invoker = account(fields.counted(1)?, fields.counted(1)?),
            13 | 128 => micros = fields.number(3)?,
            16 => numbers(1, &["explicit_defaults_for_timestamp"])?,
            // Skip unneeded status variables: the catalog, an update's table map, the databases and the transaction id.
            6 => _ = fields.counted(1)?,
            9 | 17 | 129 => _ = fields.bytes(8)?,
            12 => pass_databases(&mut fields)?,
            130 => {
                phase = fields.number(1)?;
                if phase & (COMMIT_ALTER | ROLLBACK_ALTER) != 0 {
                    let _number_of_start = fields.bytes(8)?;
                }
            }
            131 => set.push(collations(&mut fields)?),
            // An unknown status variable ends the list, as it does for the servers: newer variables come last.
            _ => break,
        }
    }
    // `pseudo_thread_id` keeps the temporary tables of sessions apart. MySQL lets only administrators set it, and logs rows by
    // default.
    if flavour == Flavour::Mariadb {
        set.push(format!("pseudo_thread_id = {}", query.thread_id()));
    }
    let set = set.join(", ");
    // The servers parse `timestamp` as a float and truncate it, so append a quarter of a microsecond to preserve the last digit.
    settings.push(format!("SET {set}, timestamp = {second}.{micros:06}25"));
    Some(LoggedStatementContext {
        settings,
        invoker,
        is_uncommitted: phase & (START_ALTER | ROLLBACK_ALTER) != 0,
    })
}

/// An account as SQL names it. A role of MariaDB has no host.
fn account(user: &[u8], host: &[u8]) -> Option<String> {
    let name = |bytes| identifier(&String::from_utf8_lossy(bytes));
    match (user, host) {
        ([], _) => None,
        (_, []) => Some(name(user)),
        _ => Some(format!("{}@{}", name(user), name(host))),
    }
}

fn switches(bits: u64, flavour: Flavour) -> String {
    let bit = |at: u32| bits >> at & 1;
    let of_both = format!(
        "sql_auto_is_null = {}, foreign_key_checks = {}",
        bit(14),
        1 - bit(26)
    );
    match flavour {
        Flavour::Mysql => of_both,
        Flavour::Mariadb => format!(
            "{of_both}, check_constraint_checks = {}, explicit_defaults_for_timestamp = {}, sql_if_exists = {}",
            1 - bit(15),
            bit(24),
            bit(28)
        ),
    }
}

fn pass_databases(fields: &mut EventFieldCursor<'_>) -> Option<()> {
    const TOO_MANY_TO_NAME: u64 = 254;
    for _ in 0..fields.number(1)? % TOO_MANY_TO_NAME {
        while fields.number(1)? != 0 {}
    }
    Some(())
}

/// Parses a logged `character_set_collations` (MariaDB 11.2 and later): each character set's default collation.
fn collations(fields: &mut EventFieldCursor<'_>) -> Option<String> {
    let mut ids = String::from("0");
    for _ in 0..fields.number(1)? {
        let _character_set = fields.number(2)?;
        ids += &format!(",{}", fields.number(2)?);
    }
    // The log has ids, and the variable takes only names.
    Some(format!(
        "character_set_collations = (SELECT IFNULL(GROUP_CONCAT(character_set_name, '=', full_collation_name), '') \
         FROM information_schema.collation_character_set_applicability WHERE id IN ({ids}))"
    ))
}

pub(super) fn insert_id(mut fields: EventFieldCursor<'_>) -> Option<String> {
    let name = if fields.number(1)? == 1 {
        "last_insert_id"
    } else {
        "insert_id"
    };
    Some(format!("SET {name} = {}", fields.number(8)?))
}

pub(super) fn seeds(mut fields: EventFieldCursor<'_>) -> Option<String> {
    Some(format!(
        "SET rand_seed1 = {}, rand_seed2 = {}",
        fields.number(8)?,
        fields.number(8)?
    ))
}

/// Translates a binlog's `User_var_event` into the statements that set that user variable.
pub(super) fn variable(mut fields: EventFieldCursor<'_>) -> Option<[String; 2]> {
    let name = identifier(&String::from_utf8_lossy(fields.counted(4)?));
    let mut names = String::from("SET character_set_client = utf8mb4");
    if fields.number(1)? != 0 {
        return Some([names, format!("SET @{name} = NULL")]);
    }
    let kind = fields.number(1)?;
    let collation = fields.number(4)?;
    let mut value = EventFieldCursor(fields.counted(4)?);
    let is_unsigned = fields.number(1).is_some_and(|flags| flags & 1 != 0);
    let value = match kind {
        0 => {
            names = format!("{names}, collation_connection = {collation}");
            format!("CAST(X'{}' AS CHAR)", hex::encode(value.0))
        }
        1 => format!("{:e}", f64::from_bits(value.number(8)?)),
        2 if is_unsigned => value.number(8)?.to_string(),
        2 => value.number(8)?.cast_signed().to_string(),
        4 => decimal(value)?,
        _ => return None,
    };
    Some([names, format!("SET @{name} = {value}")])
}

/// Decodes a binary DECIMAL. Nine digits take four bytes, counted from the point outward. The first bit is the sign; a negative
/// number is inverted.
fn decimal(mut fields: EventFieldCursor<'_>) -> Option<String> {
    const BYTES_OF_DIGITS: [u64; 10] = [0, 1, 1, 2, 2, 3, 3, 4, 4, 4];
    let &[all, scale] = fields.bytes(2)? else {
        return None;
    };
    let whole = usize::from(all.checked_sub(scale)?);
    let scale = usize::from(scale);
    let (sign, mask) = if fields.0.first()? & 0x80 == 0 {
        ("-", 0xff)
    } else {
        ("", 0)
    };
    let mut plain: Vec<u8> = fields.0.iter().map(|byte| byte ^ mask).collect();
    plain[0] ^= 0x80;
    let groups = [
        vec![whole % 9],
        vec![9; whole / 9 + scale / 9],
        vec![scale % 9],
    ]
    .concat();
    let mut plain = EventFieldCursor(&plain);
    let mut digits = String::new();
    for width in groups.into_iter().filter(|width| *width > 0) {
        digits += &format!(
            "{:0width$}",
            big_endian(plain.bytes(BYTES_OF_DIGITS[width])?.iter())
        );
    }
    let (whole, fraction) = digits.split_at_checked(whole)?;
    Some(format!("{sign}0{whole}.{fraction}"))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn a_decimal_keeps_its_digits_and_its_sign() {
        assert_eq!(
            decimal(EventFieldCursor(&[4, 2, 0x80 | 12, 5])).unwrap(),
            "012.05"
        );
        assert_eq!(
            decimal(EventFieldCursor(&[4, 2, !(0x80 | 12), !5])).unwrap(),
            "-012.05"
        );
        assert_eq!(
            decimal(EventFieldCursor(&[10, 0, 0x81, 0, 0, 0, 7])).unwrap(),
            "01000000007."
        );
        assert_eq!(decimal(EventFieldCursor(&[10, 0, 0x81])), None);
    }

    proptest! {
        #[test]
        fn rubbish_gives_one_statement_or_none(bytes in prop::collection::vec(prop_oneof![0..18_u8, any::<u8>()], 0..60)) {
            let query = QueryEvent::new(&bytes[..], &b""[..]);
            let made = [session(&query, 1, Flavour::Mariadb).map(|it| it.settings.concat()), decimal(EventFieldCursor(&bytes))];
            prop_assert!(made.iter().flatten().all(|sql| !sql.contains(';')));
        }
    }
}
