//! The operations of Application Auto Scaling, and DynamoDB's two for the same targets.

mod changes;
mod describe;
mod model;
mod permissions;
mod replicas;
mod request;
mod service;

pub use replicas::WithReplicaScaling;
pub use service::AutoScalingService;
