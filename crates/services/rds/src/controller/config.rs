//! The configuration of the RDS controller.

use crate::decide::storage::StorageAutoscalingTiming;
use crate::events::RegionAccount;

/// The RDS controller's configuration.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ControllerConfig {
    /// The region and account that own the resources, for ARNs in events.
    pub owner: RegionAccount,
    /// How long a standby's zone may be unreachable before the standby is rebuilt in another zone.
    pub standby_replace_after_ms: u64,
    /// The interval between trial restores of an instance's backups; 0 disables them.
    pub backup_trial_every_ms: u64,
    /// The bytes that count as a gibibyte of `AllocatedStorage`.
    pub storage_gib_bytes: u64,
    /// The timing rules of storage autoscaling.
    pub storage_growth: StorageAutoscalingTiming,
}
