//! The record of a server's objects and rows that its converted copy must match (`docs/design/changes.md`).

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use crate::{EngineError, RestoreCheckChecksums, SqlServer};

/// How long rows are read. Clients wait for that, and as long again for the copy's.
const READ_MAX: Duration = Duration::from_secs(20);
const NAMED_MAX: usize = 5;

/// The objects of a server that nothing writes to, and checksums of its rows.
#[derive(Debug)]
pub struct ObjectInventory {
    /// One line for each object, such as `index shop.orders.by_day`.
    objects: BTreeSet<String>,
    passes: Vec<RestoreCheckChecksums>,
}

impl ObjectInventory {
    /// Adds checksums to a server's list of objects.
    ///
    /// # Errors
    /// If the server fails.
    pub async fn take(
        server: &dyn SqlServer,
        objects: BTreeSet<String>,
    ) -> Result<ObjectInventory, EngineError> {
        let deadline = Instant::now() + READ_MAX;
        let (mut passes, mut from) = (Vec::new(), None);
        loop {
            let sums = server.checksums(from, deadline).await?;
            from = sums.next.clone();
            passes.push(sums);
            if from.is_none() || Instant::now() >= deadline {
                return Ok(ObjectInventory { objects, passes });
            }
        }
    }

    /// The checksums, for the copy to answer.
    #[must_use]
    pub fn passes(&self) -> &[RestoreCheckChecksums] {
        &self.passes
    }

    /// Fails unless the copy has each object, and no table of it differs. A later version may have more objects.
    ///
    /// # Errors
    /// [`EngineError::Differs`].
    pub fn confirm(
        &self,
        objects: &BTreeSet<String>,
        different_tables: &BTreeSet<String>,
    ) -> Result<(), EngineError> {
        let rows = different_tables
            .iter()
            .map(|table| format!("rows of {table}"));
        let lacking: Vec<String> = rows
            .chain(self.objects.difference(objects).cloned())
            .collect();
        if lacking.is_empty() {
            return Ok(());
        }
        let mut what = lacking[..lacking.len().min(NAMED_MAX)].join(", ");
        if lacking.len() > NAMED_MAX {
            what += &format!(", and {} more", lacking.len() - NAMED_MAX);
        }
        Err(EngineError::Differs { what })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn set(lines: &[&str]) -> BTreeSet<String> {
        lines.iter().map(|line| (*line).to_owned()).collect()
    }

    #[test]
    fn a_copy_may_have_more_objects_but_neither_fewer_nor_other_rows() {
        let census = ObjectInventory {
            objects: set(&["account clerk", "table shop.a"]),
            passes: Vec::new(),
        };
        let more = set(&["account clerk", "account new", "table shop.a"]);
        census.confirm(&more, &set(&[])).unwrap();
        let error = census.confirm(&set(&["table shop.a"]), &set(&["shop.a"]));
        let expected = "the converted copy differs in: rows of shop.a, account clerk";
        assert_eq!(error.unwrap_err().to_string(), expected);
    }
}
