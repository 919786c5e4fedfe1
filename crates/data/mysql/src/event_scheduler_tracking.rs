//! Tracks which scheduled events the statements in a binlog enable or disable.
//!
//! A replication applier loses a scheduled event's status (see `events`), and the list of disabled events follows each change
//! with a short delay. A restore may end within that delay, and logs of earlier versions have no list. So the restore reads the
//! statements themselves.

use std::collections::BTreeMap;
use std::iter::Peekable;

use crate::binlog::BinlogStatement;
use crate::statement_tokens::StatementTokens;

/// A scheduled event's database and name, in lower case.
type ScheduledEventName = (String, String);

/// Whether each MySQL or MariaDB scheduled event is enabled, according to the last binlog statement that set its status.
#[derive(Debug, Default)]
pub(crate) struct ScheduledEventStatuses(BTreeMap<ScheduledEventName, bool>);

impl ScheduledEventStatuses {
    /// Whether the binlog last enabled or disabled this scheduled event. None if no statement set its status.
    pub(crate) fn is_enabled(&self, database: &str, name: &str) -> Option<bool> {
        self.0
            .get(&(database.to_lowercase(), name.to_lowercase()))
            .copied()
    }

    /// Records the effect of the binlog's next statement on scheduled events.
    pub(crate) fn note(&mut self, statement: &BinlogStatement<'_>) -> Option<()> {
        let mut words = StatementTokens::of(statement.text).peekable();
        let creates = words.next_if(|word| word == "create" || word == "alter")? == "create";
        // Only `OR REPLACE` and the definer can precede the keyword `EVENT`. The servers log the definer's parts in quotes.
        let is_prefix = |word: &String| {
            word.starts_with('`') || ["or", "replace", "definer", "=", "@"].contains(&&**word)
        };
        words
            .find(|word| !is_prefix(word))
            .filter(|kind| kind == "event")?;
        let may_exist = words.next_if_eq("if").is_some();
        if may_exist {
            words.nth(1);
        }
        let database = String::from_utf8_lossy(statement.database).to_lowercase();
        let mut name = read_name(&mut words, &database)?;
        let mut enabled = creates.then_some(true).or(self.0.get(&name).copied());
        while let Some(word) = words.next().filter(|word| word != "do") {
            match word.as_str() {
                "enable" | "disable" => enabled = Some(word == "enable"),
                "rename" => {
                    self.0.remove(&name);
                    words.next();
                    name = read_name(&mut words, &database)?;
                }
                _ => {}
            }
        }
        match (enabled?, may_exist) {
            // `CREATE EVENT IF NOT EXISTS` may have been a no-op, so it must not enable an event that was disabled.
            (true, true) => {}
            (enabled, _) => _ = self.0.insert(name, enabled),
        }
        Some(())
    }
}

fn read_name(
    words: &mut Peekable<StatementTokens<'_>>,
    database: &str,
) -> Option<ScheduledEventName> {
    let unquoted = |word: String| word.strip_prefix('`').map_or(word.clone(), str::to_owned);
    let first = unquoted(words.next()?);
    Some(match words.next_if_eq(".") {
        Some(_) => (first, unquoted(words.next()?)),
        None => (database.to_owned(), first),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_last_statement_about_an_event_says_whether_it_runs() {
        const CREATE: &str = "CREATE DEFINER=`app`@`%` EVENT";
        let disabled = format!("{CREATE} e ON SCHEDULE EVERY 1 DAY DISABLE DO SELECT 1");
        let enabled = format!(
            "{CREATE} `E` ON SCHEDULE EVERY 1 DAY COMMENT 'disable' DO ALTER EVENT f DISABLE"
        );
        let dumped = "/*!50106 CREATE*/ /*!50117 DEFINER=`a`@`%`*/ /*!50106 EVENT `shop`.`e` ON SCHEDULE AT 1 DISABLE DO x */";
        let again = format!("{CREATE} IF NOT EXISTS e ON SCHEDULE EVERY 1 DAY DO SELECT 1");
        for (statements, runs) in [
            (&[&*disabled][..], Some(false)),
            (&[&enabled], Some(true)),
            (&[dumped], Some(false)),
            (&[&disabled, "ALTER EVENT e ENABLE"], Some(true)),
            (
                &[&disabled, "ALTER EVENT e COMMENT 'x'", &again],
                Some(false),
            ),
            (&["ALTER EVENT old RENAME TO shop.e DISABLE"], Some(false)),
            (&["ALTER EVENT e COMMENT 'x'"], None),
            (
                &[
                    "ALTER EVENT other.e DISABLE",
                    "ALTER TABLE event DISABLE KEYS",
                ],
                None,
            ),
        ] {
            let mut orders = ScheduledEventStatuses::default();
            for text in statements.iter().map(|text| text.as_bytes()) {
                orders.note(&BinlogStatement {
                    database: b"shop",
                    text,
                    sql_mode: None,
                });
            }
            assert_eq!(orders.is_enabled("shop", "e"), runs, "{statements:?}");
        }
    }
}
