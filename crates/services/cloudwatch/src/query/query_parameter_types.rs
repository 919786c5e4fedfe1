//! Metrics and queries as requests and alarms spell them.

use quorate_wire::framework::ApiHandlerError;
use serde::{Deserialize, Serialize};

use quorate_metrics::{MetricIdentity, MetricSubject};

use crate::errors::invalid_value;

#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct Dimension {
    pub(crate) name: String,
    /// The dimension's value. Only a filter may omit it.
    pub(crate) value: Option<String>,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub(crate) struct MetricIdentityParameter {
    pub(crate) namespace: String,
    pub(crate) metric_name: String,
    pub(crate) dimensions: Vec<Dimension>,
}

#[derive(Debug, Clone, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct MetricStat {
    pub(crate) metric: MetricIdentityParameter,
    pub(crate) period: u32,
    pub(crate) stat: String,
    pub(crate) unit: Option<String>,
}

/// A `MetricDataQuery`.
#[derive(Debug, Clone, Default, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct MetricDataQuery {
    pub(crate) id: String,
    pub(crate) metric_stat: Option<MetricStat>,
    pub(crate) expression: Option<String>,
    pub(crate) label: Option<String>,
    pub(crate) return_data: Option<bool>,
    pub(crate) period: Option<u32>,
}

impl MetricIdentityParameter {
    pub(crate) fn of(metric: MetricIdentity) -> MetricIdentityParameter {
        let dimensions = metric
            .of
            .dimensions
            .into_iter()
            .map(|(name, value)| Dimension {
                name,
                value: Some(value),
            });
        MetricIdentityParameter {
            namespace: metric.of.namespace,
            metric_name: metric.name,
            dimensions: dimensions.collect(),
        }
    }

    pub(crate) fn metric(&self) -> MetricIdentity {
        let mut subject = MetricSubject::new(&self.namespace);
        for Dimension { name, value } in &self.dimensions {
            let mut value = value.clone().unwrap_or_default();
            if self.namespace == "AWS/RDS" && name.ends_with("Identifier") {
                value.make_ascii_lowercase();
            }
            subject.dimensions.insert(name.clone(), value);
        }
        subject.metric(&self.metric_name)
    }

    /// Whether a metric matches this filter. Omitted parts match everything.
    pub(crate) fn admits(&self, metric: &MetricIdentity) -> bool {
        let has = |wanted: &Dimension| {
            metric
                .of
                .dimensions
                .get(&wanted.name)
                .is_some_and(|value| wanted.value.as_ref().is_none_or(|wanted| wanted == value))
        };
        (self.namespace.is_empty() || self.namespace == metric.of.namespace)
            && (self.metric_name.is_empty() || self.metric_name == metric.name)
            && self.dimensions.iter().all(has)
    }
}

pub(crate) fn check_period(period_s: u32) -> Result<u64, ApiHandlerError> {
    if [1, 5, 10, 20, 30].contains(&period_s) || (period_s > 0 && period_s.is_multiple_of(60)) {
        return Ok(period_s.into());
    }
    Err(invalid_value(
        "The parameter Period must be a value in the set [ 1, 5, 10, 20, 30 ] or a multiple of 60."
            .into(),
    ))
}
