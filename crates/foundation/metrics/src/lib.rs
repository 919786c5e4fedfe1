//! Metrics as a process records them (`docs/design/services.md`).
//!
//! Owns their names, their summaries, and how two copies merge. Must not know who measures, or where the history is kept.

mod metric_name;
mod recorder;
mod series;
mod summary;

pub use metric_name::{MetricIdentity, MetricSubject};
pub use recorder::MetricRecorder;
pub use series::{DataPointKey, MetricBatch, MetricDataPoints};
pub use summary::SampleSummary;
