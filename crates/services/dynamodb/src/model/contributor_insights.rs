//! The setting of Contributor Insights, and the CloudWatch rules that follow from it.

use quorate_base::UnixMillis;
use serde::{Deserialize, Serialize};

use crate::model::{IndexNumber, KeyRole, KeySchemaEntry, TableRecord};

/// Contributor Insights of a table, or of one global index.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ContributorInsightsSetting {
    pub(crate) index: IndexNumber,
    pub(crate) only_throttled: bool,
    pub(crate) since: UnixMillis,
}

/// One of the four Contributor Insights rankings: by partition key or whole key, and by consumed capacity or throttled requests.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct ContributorRankingKind {
    /// Whether it ranks whole keys, and not partition keys.
    pub has_sort_key: bool,
    /// Whether the ranking counts throttled requests rather than consumed capacity units.
    pub is_throttled: bool,
}

/// A Contributor Insights rule: one ranking of the keys of one table or GSI.
pub struct ContributorRule {
    /// The rule's name in CloudWatch.
    pub name: String,
    /// The kind of ranking that the rule reports.
    pub ranking: ContributorRankingKind,
    pub(crate) index: IndexNumber,
}

impl ContributorInsightsSetting {
    pub(crate) fn rankings(
        &self,
        keys: &[KeySchemaEntry],
    ) -> impl Iterator<Item = ContributorRankingKind> + use<> {
        let is_sorted = keys.iter().any(|key| key.role == KeyRole::Range);
        let only_throttled = self.only_throttled;
        [false, true]
            .into_iter()
            .flat_map(|is_throttled| {
                [false, true].map(|has_sort_key| ContributorRankingKind {
                    has_sort_key,
                    is_throttled,
                })
            })
            .filter(move |it| {
                (is_sorted || !it.has_sort_key) && (it.is_throttled || !only_throttled)
            })
    }
}

impl TableRecord {
    /// The table and its global indexes: number, index name and key schema.
    pub(crate) fn key_spaces(
        &self,
    ) -> impl Iterator<Item = (IndexNumber, Option<&str>, &[KeySchemaEntry])> {
        let indexes = self
            .global_indexes
            .iter()
            .map(|it| (it.number, Some(it.name.as_str()), &it.keys[..]));
        [(IndexNumber::TABLE, None, &self.keys[..])]
            .into_iter()
            .chain(indexes)
    }

    pub(crate) fn insights_of(&self, index: IndexNumber) -> Option<&ContributorInsightsSetting> {
        self.contributor_insights
            .iter()
            .find(|it| it.index == index)
    }

    /// The Contributor Insights rules of the table with this name, and of its indexes.
    #[must_use]
    pub fn contributor_rules(&self, table: &str) -> Vec<ContributorRule> {
        let mut rules = Vec::new();
        for (index, name, keys) in self.key_spaces() {
            let Some(setting) = self.insights_of(index) else {
                continue;
            };
            let subject = name.map_or_else(|| table.to_owned(), |name| format!("{table}-{name}"));
            rules.extend(setting.rankings(keys).map(|ranking| {
                let key = if ranking.has_sort_key { "SK" } else { "PK" };
                let measure = if ranking.is_throttled { 'T' } else { 'C' };
                ContributorRule {
                    name: format!(
                        "DynamoDBContributorInsights-{key}{measure}-{subject}-{}",
                        setting.since.0
                    ),
                    ranking,
                    index,
                }
            }));
        }
        rules
    }
}
