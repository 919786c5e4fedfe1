//! The operations of Application Auto Scaling, and DynamoDB's two replica auto scaling operations, which act on the same scalable
//! targets.

mod changes;
mod describe;
mod model;
mod permissions;
mod replica_auto_scaling;
mod request_context;
mod service;

pub use replica_auto_scaling::DynamoDbWithReplicaScaling;
pub use service::AutoScalingService;
