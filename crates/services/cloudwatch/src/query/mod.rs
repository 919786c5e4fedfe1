//! Queries on the history: statistics over periods, searches, and metric math.

mod expression;
mod label;
mod math;
mod metric_data_query;
mod plan;
mod search;
mod statistic;

pub(crate) use math::TimeSeries;
pub(crate) use metric_data_query::{
    MetricDataQuery, MetricIdentityParameter, MetricStat, check_period,
};
pub(crate) use plan::{QueryPlan, by_period};
pub(crate) use statistic::Statistic;
