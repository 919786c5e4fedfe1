//! Metrics as a process records them (`docs/design/services.md`).
//!
//! Owns their names, their summaries, and how two copies merge. Must not know who measures, or where the history is kept.

mod metric_name;
mod period_statistics;
mod recorder;
mod series;

pub use metric_name::{MetricIdentity, MetricSubject};
pub use period_statistics::SampleSummary;
pub use recorder::MetricRecorder;
pub use series::{MetricBatch, MetricDataPoints, PeriodAndWriterKey};
