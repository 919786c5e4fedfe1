//! Queries on the history: statistics over periods, searches, and metric math.

mod expression;
mod label;
mod math;
mod plan;
mod query_parameter_types;
mod search;
mod statistic;

pub(crate) use math::TimeSeries;
pub(crate) use plan::{QueryPlan, by_period};
pub(crate) use query_parameter_types::{
    MetricDataQuery, MetricIdentityParameter, MetricStat, check_period,
};
pub(crate) use statistic::Statistic;
