//! Parses and validates the metric queries and the time range of a Performance Insights request.

use std::collections::BTreeMap;

use quorate_wire::framework::{ApiHandlerError, require};
use serde::Deserialize;

use super::model::Input;
use crate::load_grouping::{DIMENSIONS, GroupedDimensionKeys, LoadDimension};
use crate::session_counts::{PeriodSamples, QueryTimeRange};

pub(super) const METRICS: [&str; 2] = ["db.load", "db.sampledload"];
/// The only counter metric. Tools divide the load by it, or draw it as the load's limit.
pub(super) const VCPUS: &str = "os.general.numVCPUs";
const PERIODS_S: [u64; 5] = [1, 60, 300, 3_600, 86_400];
/// A request without a period gets the shortest period that yields at most this many data points.
const POINTS_DEFAULT: u64 = 350;
const POINTS_MAX: u64 = 4_000;
const QUERIES_MAX: usize = 15;
const LIMIT_MAX: usize = 25;

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct DimensionGrouping {
    group: String,
    dimensions: Option<Vec<String>>,
    limit: Option<usize>,
}

impl DimensionGrouping {
    pub(super) fn dimensions(&self) -> Result<Vec<&'static LoadDimension>, ApiHandlerError> {
        let found: Vec<_> = match &self.dimensions {
            Some(names) => names
                .iter()
                .map(|name| LoadDimension::find(name))
                .collect::<Result<_, _>>()?,
            None => DIMENSIONS
                .iter()
                .filter(|it| it.group() == self.group)
                .collect(),
        };
        let is_valid = (1..=DIMENSIONS.len()).contains(&found.len())
            && found.iter().all(|it| it.group() == self.group);
        require(is_valid, || {
            format!(
                "The group {:.100} is not offered, or lacks these dimensions.",
                self.group
            )
        })?;
        Ok(found)
    }

    pub(super) fn limit(&self) -> Result<usize, ApiHandlerError> {
        Some(self.limit.unwrap_or(10))
            .filter(|limit| (1..=LIMIT_MAX).contains(limit))
            .ok_or_else(|| {
                ApiHandlerError::Invalid(format!("Limit must be from 1 to {LIMIT_MAX}."))
            })
    }
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct MetricQuery {
    pub(super) metric: String,
    pub(super) group_by: Option<DimensionGrouping>,
    filter: Option<BTreeMap<String, String>>,
}

impl MetricQuery {
    pub(super) fn filter(&self) -> Result<Vec<(&'static LoadDimension, String)>, ApiHandlerError> {
        self.filter
            .iter()
            .flatten()
            .map(|(name, value)| Ok((LoadDimension::find(name)?, value.clone())))
            .collect()
    }

    fn is_total(&self) -> bool {
        self.group_by.is_none() && self.filter.as_ref().is_none_or(BTreeMap::is_empty)
    }

    pub(super) fn is_for_vcpus(&self) -> bool {
        let statistic = self.metric.strip_prefix(VCPUS);
        self.is_total() && matches!(statistic, Some(".avg" | ".min" | ".max"))
    }

    pub(super) fn statistic(
        &self,
    ) -> Result<fn(&GroupedDimensionKeys, &PeriodSamples) -> f64, ApiHandlerError> {
        let is_total = self.is_total();
        match self
            .metric
            .rsplit_once('.')
            .filter(|(metric, _)| METRICS.contains(metric))
        {
            Some((_, "avg")) => Ok(|group, slot| group.sum(slot) / slot.samples as f64),
            Some((_, "min")) if is_total => {
                Ok(|_, slot| slot.extremes.unwrap_or_default()[0] as f64)
            }
            Some((_, "max")) if is_total => {
                Ok(|_, slot| slot.extremes.unwrap_or_default()[1] as f64)
            }
            Some((_, "sum")) => Ok(GroupedDimensionKeys::sum),
            Some((_, "sample_count")) => Ok(|_, slot| slot.samples as f64),
            _ => Err(ApiHandlerError::Invalid(format!(
                "The metric {:.100} is not offered. Use db.load with .avg, .sum or .sample_count, or without a group or filter with .min or .max. Counters other than {VCPUS} are in CloudWatch.",
                self.metric
            ))),
        }
    }
}

impl Input {
    /// The metric queries of `GetResourceMetrics`, or the single query of `DescribeDimensionKeys`.
    pub(super) fn queries(&self) -> Result<Vec<MetricQuery>, ApiHandlerError> {
        if let Some(metric) = self.metric.cloned() {
            return Ok(vec![MetricQuery {
                metric,
                group_by: Some(self.group_by.parse_required()?),
                filter: self.filter.parse()?,
            }]);
        }
        let queries: Vec<MetricQuery> = self.metric_queries.parse()?.unwrap_or_default();
        require(queries.len() <= QUERIES_MAX, || {
            format!("A request has at most {QUERIES_MAX} queries.")
        })?;
        Ok(queries)
    }

    /// The dimensions whose details a `GetDimensionKeyDetails` request asks for. The request may name them without their group's
    /// prefix.
    pub(super) fn details(&self) -> Result<Vec<&'static LoadDimension>, ApiHandlerError> {
        let Some(group) = self.group.text() else {
            return Ok(Vec::new());
        };
        let statement = LoadDimension::find(&format!("{group}.statement"))?;
        require(
            self.requested_dimensions
                .items()
                .iter()
                .all(|name| name == "statement" || name == statement.name),
            || String::from("Only statements have details."),
        )?;
        Ok(vec![statement])
    }

    /// Every dimension that the Performance Insights request returns or filters by.
    pub(super) fn dimensions(&self) -> Result<Vec<&'static LoadDimension>, ApiHandlerError> {
        let queries = self.queries()?;
        let mut all = self.details()?;
        for grouping in queries
            .iter()
            .filter_map(|it| it.group_by.as_ref())
            .chain(&self.partition_by.parse()?)
        {
            all.extend(grouping.dimensions()?);
        }
        for query in &queries {
            all.extend(query.filter()?.into_iter().map(|(dimension, _)| dimension));
        }
        Ok(all)
    }

    /// The request's time range, widened to whole periods.
    pub(super) fn span(&self) -> Result<QueryTimeRange, ApiHandlerError> {
        let start_s = *self.start_time.required()? as u64;
        let end_s = self.end_time.required()?.ceil().min(u32::MAX.into()) as u64;
        require(start_s < end_s, || {
            String::from("StartTime must be before EndTime.")
        })?;
        let fitting = PERIODS_S
            .into_iter()
            .find(|period_s| (end_s - start_s) / period_s <= POINTS_DEFAULT)
            .unwrap_or(86_400);
        let period_s = self
            .period_in_seconds
            .within(1..=86_400)?
            .unwrap_or(fitting);
        require(PERIODS_S.contains(&period_s), || {
            format!("PeriodInSeconds must be one of {PERIODS_S:?}.")
        })?;
        require((end_s - start_s) / period_s <= POINTS_MAX, || {
            format!("A request covers at most {POINTS_MAX} periods. Choose a longer period.")
        })?;
        Ok(QueryTimeRange {
            seconds: start_s - start_s % period_s..end_s.next_multiple_of(period_s),
            period_s,
        })
    }
}
