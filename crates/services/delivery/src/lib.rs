//! Delivery of tables' changes, events and logs to external services, and the API of Lambda event source mappings
//! (`docs/design/services.md`).
//!
//! Must not know how a table keeps its changes: it reads DynamoDB Streams.

mod api;
mod backlog;
mod batch;
mod feed;
mod filter;
mod function;
mod kinesis;
mod logs;
mod model;
mod notifications;
mod region;

pub use api::MappingService;
pub use kinesis::KinesisDestination;
pub use logs::{LogEntries, LogExport, LogJobs, LogSource, LogTarget};
pub use model::last_failure;
pub use notifications::{Message, Published, Publisher, Subscription, publish_events};
pub use region::DeliveryRegion;
