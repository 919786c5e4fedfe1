//! AWS's dimensions, and load that is filtered and grouped by them. Pure.

use std::collections::{BTreeMap, BTreeSet};

use quorate_wire::framework::ApiHandlerError;

use crate::session_counts::{LoadTimeSeries, PeriodSamples, SessionDimensions};

pub(crate) struct LoadDimension {
    pub(crate) name: &'static str,
    value: fn(&LoadTimeSeries, &SessionDimensions) -> String,
}

const fn dimension(
    name: &'static str,
    value: fn(&LoadTimeSeries, &SessionDimensions) -> String,
) -> LoadDimension {
    LoadDimension { name, value }
}

fn statement_id(_: &LoadTimeSeries, key: &SessionDimensions) -> String {
    format!("{:016X}", key.statement)
}

fn statement(load: &LoadTimeSeries, key: &SessionDimensions) -> String {
    load.texts[&key.statement].clone()
}

fn wait_type(_: &LoadTimeSeries, key: &SessionDimensions) -> String {
    key.wait.split(':').next().unwrap_or_default().to_owned()
}

pub(crate) static DIMENSIONS: [LoadDimension; 18] = [
    dimension("db.name", |_, key| key.database.clone()),
    dimension("db.application.name", |_, key| key.application.clone()),
    dimension("db.host.id", |_, key| key.host.clone()),
    dimension("db.host.name", |_, key| key.host.clone()),
    dimension("db.session_type.name", |_, key| key.session_type.clone()),
    dimension("db.sql.db_id", statement_id),
    dimension("db.sql.id", statement_id),
    dimension("db.sql.statement", statement),
    dimension("db.sql.tokenized_id", statement_id),
    dimension("db.sql_tokenized.db_id", statement_id),
    dimension("db.sql_tokenized.id", statement_id),
    dimension("db.sql_tokenized.statement", statement),
    dimension("db.user.id", |_, key| key.user.clone()),
    dimension("db.user.name", |_, key| key.user.clone()),
    dimension("db.wait_event.name", |_, key| key.wait.clone()),
    dimension("db.wait_event.type", wait_type),
    dimension("db.wait_event_type.name", wait_type),
    dimension("db.wait_state.name", wait_type),
];

impl LoadDimension {
    pub(crate) fn find(name: &str) -> Result<&'static LoadDimension, ApiHandlerError> {
        DIMENSIONS.iter().find(|it| it.name == name).ok_or_else(|| {
            ApiHandlerError::Invalid(format!(
                "The dimension {name:.100} is not offered: see ListAvailableResourceDimensions."
            ))
        })
    }

    pub(crate) fn group(&self) -> &'static str {
        self.name
            .rsplit_once('.')
            .map_or(self.name, |(group, _)| group)
    }

    pub(crate) fn is_statement(&self) -> bool {
        self.name.ends_with(".statement")
    }
}

/// A group of session dimension combinations (keys) that agree on some dimensions.
#[derive(Default)]
pub(crate) struct GroupedDimensionKeys {
    pub(crate) values: BTreeMap<&'static str, String>,
    pub(crate) keys: BTreeSet<u64>,
}

impl GroupedDimensionKeys {
    /// The session dimension combinations (keys) that match a filter.
    pub(crate) fn filtered(
        load: &LoadTimeSeries,
        filter: &[(&LoadDimension, String)],
    ) -> GroupedDimensionKeys {
        let passes = |key| {
            filter
                .iter()
                .all(|(dimension, wanted)| (dimension.value)(load, key) == *wanted)
        };
        GroupedDimensionKeys {
            keys: load
                .keys
                .iter()
                .filter(|(_, key)| passes(key))
                .map(|(id, _)| *id)
                .collect(),
            ..GroupedDimensionKeys::default()
        }
    }

    /// Splits this group by the dimensions `by`, and returns the subgroups with the most load, highest first.
    pub(crate) fn top(
        &self,
        load: &LoadTimeSeries,
        by: &[&'static LoadDimension],
        limit: usize,
    ) -> Vec<GroupedDimensionKeys> {
        let mut totals = BTreeMap::<u64, u64>::new();
        for (id, count) in load
            .slots
            .values()
            .flat_map(|slot| &slot.counts)
            .filter(|(id, _)| self.keys.contains(id))
        {
            *totals.entry(*id).or_default() += count;
        }
        let mut parts = BTreeMap::<BTreeMap<_, _>, BTreeSet<u64>>::new();
        for id in totals.keys() {
            parts
                .entry(
                    by.iter()
                        .map(|it| (it.name, (it.value)(load, &load.keys[id])))
                        .collect(),
                )
                .or_default()
                .insert(*id);
        }
        let mut parts = Vec::from_iter(
            parts
                .into_iter()
                .map(|(values, keys)| GroupedDimensionKeys { values, keys }),
        );
        parts.sort_by_cached_key(|part| {
            std::cmp::Reverse(part.keys.iter().map(|id| totals[id]).sum::<u64>())
        });
        parts.truncate(limit);
        parts
    }

    pub(crate) fn within(&self, other: &GroupedDimensionKeys) -> GroupedDimensionKeys {
        GroupedDimensionKeys {
            keys: &self.keys & &other.keys,
            ..GroupedDimensionKeys::default()
        }
    }

    pub(crate) fn sum(&self, slot: &PeriodSamples) -> f64 {
        slot.counts
            .iter()
            .filter(|(id, _)| self.keys.contains(id))
            .map(|(_, count)| count)
            .sum::<u64>() as f64
    }

    /// Average active sessions, over the seconds that have a sample.
    pub(crate) fn average(&self, load: &LoadTimeSeries) -> f64 {
        load.slots.values().map(|slot| self.sum(slot)).sum::<f64>() / load.samples().max(1) as f64
    }
}
