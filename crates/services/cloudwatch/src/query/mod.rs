//! Queries on the history: statistics over periods, searches, and metric math.

mod expression;
mod label;
mod math;
mod plan;
mod search;
mod shapes;
mod statistic;

pub(crate) use math::TimeSeries;
pub(crate) use plan::{QueryPlan, by_period};
pub(crate) use shapes::{MetricDataQuery, MetricShape, MetricStat, check_period};
pub(crate) use statistic::Statistic;
