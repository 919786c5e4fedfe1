//! Throughput limits: how many units a second a table or an index gives.
//!
//! The leader of a table's first partition keeps one bucket for each limit; gateways draw allotments from it and charge
//! what requests cost against them. So the limit is the table's, however many gateways and partitions there are.
//!
//! Owns the arithmetic and the drawing. Must not know what an operation is or what AWS calls a refusal.

mod gateway_limiter;
mod token_bucket;

pub(crate) use crate::messages::{
    CapacityGrant, ThroughputKind, ThroughputRateAndBurst, TokenBucketRequest,
};

pub use gateway_limiter::GatewayPrefetchedCapacity;
pub(crate) use gateway_limiter::ThroughputLimitKey;
pub(crate) use token_bucket::TableTokenBuckets;

/// One capacity unit, in thousandths. Fractions are needed because a read can cost half a unit.
pub(crate) const UNIT: u64 = 1_000;
