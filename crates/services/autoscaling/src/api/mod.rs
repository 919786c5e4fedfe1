//! The operations of Application Auto Scaling, and DynamoDB's two for the same targets.

mod changes;
mod describe;
mod model;
mod replicas;
mod request;
mod rights;
mod service;

pub use replicas::WithReplicaScaling;
pub use service::AutoScalingService;
