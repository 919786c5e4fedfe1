//! A gateway's counts for Contributor Insights, in bounded memory.

use std::cmp::Reverse;
use std::collections::HashMap;
use std::sync::Mutex;

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use quorate_control::{CatalogError, View};
use quorate_dynamo_lang::AttributeValue;

use crate::model::{ContributorRankingKind, IndexNumber, KeyRole, TableNumber, TableRecord};

/// The most keys tracked for one Contributor Insights rule. A key with more than 2 / `KEYS_MAX` of the total count is never
/// evicted.
const KEYS_MAX: usize = 512;

/// The item key that one request accesses, as Contributor Insights counts it for a table or GSI.
#[derive(Debug)]
pub(crate) struct ContributorKey {
    table: TableNumber,
    pub(crate) index: IndexNumber,
    keys: Vec<(ContributorRankingKind, Vec<String>)>,
}

impl ContributorKey {
    /// The key that a request counts for in Contributor Insights. A query has no sort key, and counts only for its partition key.
    pub(crate) fn of<'a>(
        table: &TableRecord,
        index: IndexNumber,
        value: impl Fn(&str) -> Option<&'a AttributeValue>,
    ) -> Option<ContributorKey> {
        let setting = table.insights_of(index)?;
        let (.., schema) = table.key_spaces().find(|(number, ..)| *number == index)?;
        let part =
            |role| {
                let values = schema.iter().filter(|key| key.role == role).map(|key| {
                    match value(&key.name)? {
                        AttributeValue::S(text) => Some(text.clone()),
                        AttributeValue::N(number) => Some(number.to_string()),
                        AttributeValue::B(bytes) => Some(BASE64_STANDARD.encode(bytes)),
                        _ => None,
                    }
                });
                Some(values.collect::<Option<Vec<_>>>()?.join(" | "))
            };
        let keys = setting.rankings(schema).filter_map(|ranking| {
            let roles = [KeyRole::Hash]
                .into_iter()
                .chain(ranking.has_sort_key.then_some(KeyRole::Range));
            Some((ranking, roles.map(&part).collect::<Option<_>>()?))
        });
        Some(ContributorKey {
            table: table.number,
            index,
            keys: keys.collect(),
        })
    }
}

/// The per-key counts of one Contributor Insights rule, in thousandths. It is a Misra-Gries frequent-items sketch that decrements
/// by the median.
#[derive(Debug, Default)]
pub struct ContributorKeyCounts {
    /// The total count of all keys, including evicted ones.
    pub total: u64,
    counts: HashMap<Vec<String>, HotKeyCount>,
}

#[derive(Debug, Default)]
struct HotKeyCount {
    /// The key's exact count since it last entered the frequent-items sketch.
    exact: u64,
    /// The key's count minus the Misra-Gries decrements. It decides when the key is evicted from the sketch.
    credit: u64,
}

impl ContributorKeyCounts {
    fn add(&mut self, key: Vec<String>, weight: u64) {
        self.total += weight;
        let count = self.counts.entry(key).or_default();
        count.exact += weight;
        count.credit += weight;
        if self.counts.len() > KEYS_MAX {
            let mut credits = Vec::from_iter(self.counts.values().map(|it| it.credit));
            let median = *credits.select_nth_unstable(KEYS_MAX / 2).1;
            self.counts.retain(|_, it| {
                it.credit = it.credit.saturating_sub(median);
                it.credit > 0
            });
        }
    }

    /// The keys with the highest counts, in that order.
    #[must_use]
    pub fn top(self, limit: usize) -> Vec<(Vec<String>, u64)> {
        let mut all = Vec::from_iter(
            self.counts
                .into_iter()
                .map(|(key, count)| (key, count.exact)),
        );
        all.sort_unstable_by_key(|(_, count)| Reverse(*count));
        all.truncate(limit);
        all
    }
}

/// One region's per-key counts for Contributor Insights, since they were last collected.
#[derive(Debug, Default)]
pub struct ContributorKeyTracker(
    Mutex<HashMap<(TableNumber, IndexNumber, ContributorRankingKind), ContributorKeyCounts>>,
);

impl ContributorKeyTracker {
    pub(crate) fn count(&self, by: ContributorKey, is_throttled: bool, thousandths: u64) {
        let mut rules = self.0.lock().expect("no holder panics");
        for (ranking, key) in by
            .keys
            .into_iter()
            .filter(|(ranking, _)| ranking.is_throttled == is_throttled && thousandths > 0)
        {
            rules
                .entry((by.table, by.index, ranking))
                .or_default()
                .add(key, thousandths);
        }
    }

    /// Takes and resets the per-key counts, by the names of their Contributor Insights rules.
    ///
    /// # Errors
    /// A table's record cannot be read.
    pub fn take(&self, view: &View) -> Result<Vec<(String, ContributorKeyCounts)>, CatalogError> {
        let mut rules = std::mem::take(&mut *self.0.lock().expect("no holder panics"));
        let mut named = Vec::new();
        for table in view.table::<TableRecord>()?.iter() {
            let own = table.record.contributor_rules(&table.id).into_iter();
            named.extend(own.filter_map(|rule| {
                Some((
                    rule.name,
                    rules.remove(&(table.record.number, rule.index, rule.ranking))?,
                ))
            }));
        }
        Ok(named)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_that_becomes_hot_late_is_found_among_many() {
        let mut counts = ContributorKeyCounts::default();
        for number in 0..100_000 {
            counts.add(vec![number.to_string()], if number < 400 { 20 } else { 1 });
            if number >= 50_000 && number % 50 == 0 {
                counts.add(vec!["hot".into()], 1);
            }
            assert!(counts.counts.len() <= KEYS_MAX);
        }
        let (key, count) = counts.top(1).remove(0);
        assert_eq!(key, ["hot"]);
        assert!((990..=1_000).contains(&count), "{count}");
    }
}
