//! Delivery of tables' changes, events and logs to external services, and the API of Lambda event source mappings
//! (`docs/design/services.md`).
//!
//! Must not know how a table keeps its changes: it reads DynamoDB Streams.

mod api;
mod backlog;
mod batch_retry;
mod filter;
mod kinesis;
mod lambda;
mod log_export;
mod model;
mod notifications;
mod region;
mod stream_feed;

pub use api::EventSourceMappingService;
pub use kinesis::KinesisDestination;
pub use log_export::{
    LogEntryBatch, LogExport, LogExportDestination, LogExportScheduler, LogExportSource,
};
pub use model::last_failure;
pub use notifications::{
    EventNotificationBackend, RevisionSnsMessages, SnsMessage, TopicSubscription, publish_events,
};
pub use region::DeliveryRegionContext;
