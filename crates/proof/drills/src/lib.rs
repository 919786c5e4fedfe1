//! Break a live region under load and give a verdict.
//!
//! Owns the workload, the order of a drill and its verdict. Must not know how a region is built or how a zone is
//! killed: whoever runs a drill brings a [`DrillRegion`] and a [`FaultTarget`].

mod dynamodb;
mod false_failover;
mod fault;
mod global;
mod lost_region;
mod memcached;
mod multi_az;
mod mysql;
mod postgres;
mod prove;
mod redis_ledger;
mod region;
mod scaling;
mod target;
mod verdict;
mod workload;

pub use dynamodb::{
    CallOutcome, DrillTable, DynamoDbDrill, DynamoDbVerdict, ReadConsistency, run_dynamodb,
};
pub use false_failover::{
    FalseFailoverRegion, FalseFailoverVerdict, PolledResource, PolledSqlTable, RequestOutcomes,
    run_calm,
};
pub use fault::{Fault, FaultTarget};
pub use global::{DrillGlobalTable, GlobalDrill, GlobalVerdict, run_global};
pub use lost_region::{DrillRegions, RegionLossVerdict, run_lost_region};
pub use memcached::MemcachedLedger;
pub use multi_az::{MultiAzDrill, run_multi_az};
pub use mysql::MysqlLedger;
pub use postgres::PostgresLedger;
pub use prove::{
    AllowedDataLoss, COLUMNS, FaultTrial, ProbeTarget, ProveResults, Scenario,
    ScenarioMeasurements, ScenarioReport, ScenarioVerdict, ServiceGuarantees, WriteAvailability,
};
pub use redis_ledger::RedisLedger;
pub use region::{BoxedFuture, DrillEvent, DrillInstance, DrillRegion, InstanceState};
pub use scaling::{ScalingVerdict, run_scaling};
pub use target::{DatabaseTarget, DrillEngine};
pub use verdict::{DrillVerdict, EXIT_BROKEN, EXIT_KEPT, EXIT_NOT_RUN};
pub use workload::{
    ReadSession, ReadableLedger, Workload, WorkloadConfig, WriteLedger, WriteResult, WriteSession,
};
