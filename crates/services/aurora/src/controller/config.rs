//! The configuration of the cluster controller.

/// A protection group's size in the Aurora papers.
const GROUP_BYTES: u64 = 10 << 30;

const REPLACE_AFTER_MS: u64 = 300_000;

/// The configuration of the cluster controller.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AuroraControllerConfig {
    /// How long a node may be unresponsive before its segments and its readers are rebuilt elsewhere.
    pub replace_after_ms: u64,
    /// Whether volumes' logs are archived and automated snapshots taken.
    pub backs_up: bool,
    /// The size of a protection group in newly created volumes, in bytes.
    pub group_bytes: u64,
}

impl AuroraControllerConfig {
    /// Creates a configuration with protection groups of `group_bytes`.
    #[must_use]
    pub fn new(replace_after_ms: u64, group_bytes: u64) -> AuroraControllerConfig {
        AuroraControllerConfig {
            replace_after_ms,
            backs_up: true,
            group_bytes,
        }
    }

    /// Pages of this size in a protection group: at least one.
    pub(super) fn pages_per_group(&self, page_bytes: u32) -> u64 {
        (self.group_bytes / u64::from(page_bytes)).max(1)
    }
}

impl Default for AuroraControllerConfig {
    fn default() -> AuroraControllerConfig {
        AuroraControllerConfig::new(REPLACE_AFTER_MS, GROUP_BYTES)
    }
}
