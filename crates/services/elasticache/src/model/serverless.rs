//! The settings that only a serverless cache has.

use serde::{Deserialize, Serialize};

/// The bytes of the `GB` in `DataStorage`.
pub const GB_BYTES: u64 = 1 << 30;

/// A serverless cache is a replication group of three members, or one Memcached node, with these settings.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ServerlessSettings {
    /// The serverless cache's limits on stored data in GB, `DataStorage`.
    pub storage_gb: ServerlessUsageLimit,
    /// The serverless cache's limits on ECPUs per second, `ECPUPerSecond`.
    pub ecpus_per_second: ServerlessUsageLimit,
    /// The host name that the API reported at creation, if it differs from the endpoint's own address.
    pub host: Option<String>,
    /// The version of a serverless cache's settings, incremented with each modification. Each cache node records the version that
    /// it has applied.
    pub generation: u64,
}

/// One of `CacheUsageLimits`, as it was asked for. As at AWS, a bound of 0 is no bound.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ServerlessUsageLimit {
    /// The usage limit's lower bound, `Minimum`.
    pub minimum: Option<u32>,
    /// The usage limit's upper bound, `Maximum`.
    pub maximum: Option<u32>,
}

impl ServerlessUsageLimit {
    /// The usage limit's upper bound; none if it is absent or zero.
    #[must_use]
    pub fn ceiling(self) -> Option<u32> {
        self.maximum.filter(|maximum| *maximum > 0)
    }
}

impl ServerlessSettings {
    /// The serverless cache's minimum `DataStorage` in bytes, which it may always use; 0 if none is set.
    #[must_use]
    pub fn storage_bytes_min(&self) -> u64 {
        u64::from(self.storage_gb.minimum.unwrap_or(0)) * GB_BYTES
    }

    /// The user's maximum storage limit in bytes, if any.
    #[must_use]
    pub fn storage_bytes_max(&self) -> Option<u64> {
        self.storage_gb.ceiling().map(|gb| u64::from(gb) * GB_BYTES)
    }
}
