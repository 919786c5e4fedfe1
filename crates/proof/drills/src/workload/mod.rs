//! Concurrent clients that append uniquely identified rows, and record each write's outcome.

mod client;
mod recorder;
mod run;

pub use client::{Ledger, Readable, Reader, Session, WriteEnd};
pub(crate) use recorder::Recorder;
pub use run::{Workload, WorkloadConfig};
