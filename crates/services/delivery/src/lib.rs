//! Delivery of tables' changes, events and logs to external services, and the API of Lambda event source mappings
//! (`docs/design/services.md`).
//!
//! Must not know how a table keeps its changes: it reads DynamoDB Streams.

mod api;
mod batch_retry;
mod filter;
mod kinesis;
mod lambda;
mod log_export;
mod model;
mod notifications;
mod record_backlog;
mod stream_delivery_jobs;
mod stream_feed;

pub use api::EventSourceMappingService;
pub use kinesis::KinesisDestination;
pub use log_export::{
    ExportedLogReader, LogEntryBatch, LogExport, LogExportDestination, LogExportScheduler,
};
pub use model::last_failure;
pub use notifications::{
    EventSourceAndPublisher, RevisionSnsMessages, SnsEventSubscription, SnsMessage, publish_events,
};
pub use stream_delivery_jobs::DeliveryRegionContext;
