//! Tables' changes, delivered to the forwarded Lambda and Kinesis, with the API of event source mappings (`docs/design/delivery.md`).
//!
//! Must not know how a table keeps its changes: it reads DynamoDB Streams.

mod api;
mod batch;
mod feed;
mod filter;
mod function;
mod kinesis;
mod model;
mod region;

pub use api::MappingService;
pub use kinesis::KinesisDestination;
pub use model::last_failure;
pub use region::DeliveryRegion;
