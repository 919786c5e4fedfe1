//! Work that a gateway does through public APIs, ours or forwarded: a client, and the lease that picks one gateway for the work.
//!
//! Must not know any resource.

mod client;
mod leased_jobs;
mod protocol;

pub use client::{ApiError, ApiTransport, CallRouting, DelegatedIdentity, RegionApiClient};
pub use leased_jobs::{LeasedJobs, run_jobs};
pub use protocol::{LAMBDA_ROUTES, encode_segment};

pub use quorate_base::new_uuid;
