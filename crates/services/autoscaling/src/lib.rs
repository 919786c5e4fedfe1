//! Application Auto Scaling for tables, Aurora's readers, and caches (`docs/design/services.md`).
//!
//! Owns scalable targets with their policies, schedules and activities. Must not know other services' records: it calls their APIs.

mod api;
mod decide;
mod dimension;
mod model;

mod desired_capacity;
mod region;
mod resource_capacity;
mod scaler;
mod schedule;

pub use api::{AutoScalingService, DynamoDbWithReplicaScaling};
pub use model::scales_writes;
pub use region::AutoScalingRegionContext;
