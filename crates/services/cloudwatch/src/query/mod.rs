//! Queries on the history: statistics over periods, searches, and metric math.

mod expression;
mod label;
mod math;
mod plan;
mod search;
mod shapes;
mod statistic;

pub(crate) use math::Line;
pub(crate) use plan::{Plan, by_period};
pub(crate) use shapes::{MetricShape, MetricStat, Query, check_period};
pub(crate) use statistic::Statistic;
