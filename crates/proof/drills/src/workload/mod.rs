//! Concurrent clients that append uniquely identified rows, and record each write's outcome.

mod client;
mod recorder;
mod run;

pub use client::{ReadSession, ReadableLedger, TestWriteStore, WriteResult, WriteSession};
pub(crate) use recorder::WriteRecorder;
pub use run::{RunningWorkload, WorkloadConfig};
