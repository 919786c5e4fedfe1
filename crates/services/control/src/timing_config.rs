//! Timing of leases and of calls to the catalog.

use std::time::Duration;

use serde::{Deserialize, Serialize};

/// The timing of nodes' leases. `docs/design/region.md` says how the defaults were chosen.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct LeaseConfig {
    /// How long a lease lasts, counted from when the node sent the renewal.
    pub lease_ms: u64,
    /// The extra time that the catalog's leader waits beyond a node's lease, to allow for clock drift.
    pub margin_ms: u64,
}

impl Default for LeaseConfig {
    fn default() -> LeaseConfig {
        LeaseConfig {
            lease_ms: 1_800,
            margin_ms: 200,
        }
    }
}

impl LeaseConfig {
    /// How long a node may act on a renewal.
    #[must_use]
    pub fn lease(&self) -> Duration {
        Duration::from_millis(self.lease_ms)
    }

    /// The time without a renewal after which the catalog's leader considers a node's lease expired.
    #[must_use]
    pub fn expiry(&self) -> Duration {
        Duration::from_millis(self.lease_ms + self.margin_ms)
    }

    /// The interval between a node's lease renewals. It is short enough that the lease survives several lost renewals.
    #[must_use]
    pub fn renew_every(&self) -> Duration {
        Duration::from_millis(self.lease_ms / 6)
    }

    /// Checks that the numbers can work.
    ///
    /// # Errors
    /// A message that names the invalid setting.
    pub fn validate(&self) -> Result<(), String> {
        if self.lease_ms < 500 {
            return Err(format!(
                "lease_ms is {}: it must be at least 500, or every short pause causes a failover",
                self.lease_ms
            ));
        }
        if self.margin_ms * 20 < self.lease_ms {
            return Err(format!(
                "margin_ms is {}: it must be at least a twentieth of lease_ms",
                self.margin_ms
            ));
        }
        Ok(())
    }
}

/// Longest wait of a catalog call for a quorum.
pub(crate) const CATALOG_TIMEOUT: Duration = Duration::from_secs(6);
/// Longest wait for one voter's answer to a catalog call.
pub(crate) const VOTER_TIMEOUT: Duration = Duration::from_millis(1_500);
/// Pause after all voters said that they do not lead.
pub(crate) const ELECTION_PAUSE: Duration = Duration::from_millis(50);
/// The long-poll timeout of a watch with no changes.
pub(crate) const WATCH_WAIT: Duration = Duration::from_secs(10);
