//! The operations of Application Auto Scaling, and DynamoDB's two replica auto scaling operations, which act on the same scalable
//! targets.

mod changes;
mod describe;
mod model;
mod permissions;
mod replicas;
mod request;
mod service;

pub use replicas::WithReplicaScaling;
pub use service::AutoScalingService;
