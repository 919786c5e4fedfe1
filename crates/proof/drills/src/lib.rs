//! Break a live region under load and give a verdict.
//!
//! Owns the workload, the order of a drill and its verdict. Must not know how a region is built or how a zone is
//! killed: whoever runs a drill brings a [`DrillRegion`] and a [`DrillFaultInjector`].

mod auto_scaling;
mod cross_region_promotion;
mod database_target;
mod dynamodb;
mod false_failover;
mod fault;
mod global_table;
mod memcached_ledger;
mod multi_az;
mod mysql_ledger;
mod postgres_ledger;
mod prove;
mod redis_ledger;
mod region;
mod verdict;
mod workload;

pub use auto_scaling::{AutoScalingVerdict, run_scaling};
pub use cross_region_promotion::{RegionLossImpact, RegionLossTarget, run_lost_region};
pub use database_target::{DatabaseTarget, DrillEngine};
pub use dynamodb::{
    CallOutcome, DrillTable, DynamoDbDrillConfig, DynamoDbVerdict, ReadConsistency, run_dynamodb,
};
pub use false_failover::{
    DrillHeartbeatTable, DrillWorkloadResource, FalseFailoverRegion, FalseFailoverVerdict,
    RequestTally, run_calm,
};
pub use fault::{DrillFaultInjector, DrillFaultKind};
pub use global_table::{DrillGlobalTable, GlobalTableDrillConfig, GlobalTableVerdict, run_global};
pub use memcached_ledger::MemcachedLedger;
pub use multi_az::{MultiAzDrillConfig, run_multi_az};
pub use mysql_ledger::MysqlLedger;
pub use postgres_ledger::PostgresLedger;
pub use prove::{
    AllowedDataLoss, COLUMNS, IndependentWriteUnit, ProveResults, ProveScenario, RunningFaultTrial,
    ScenarioMeasurements, ScenarioReport, ScenarioVerdict, ServiceGuarantees,
    WriteAvailabilityDuringFault,
};
pub use redis_ledger::RedisLedger;
pub use region::{BoxedFuture, DrillInstance, DrillRegion, InstanceEvent, ObservedInstanceState};
pub use verdict::{EXIT_BROKEN, EXIT_KEPT, EXIT_NOT_RUN, MultiAzVerdict};
pub use workload::{
    ReadSession, ReadableLedger, RunningWorkload, TestWriteStore, WorkloadConfig, WriteResult,
    WriteSession,
};
