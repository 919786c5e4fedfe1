//! The faults that a drill injects, and the interface that injects them.

use std::fmt;

use quorate_base::ZoneName;
use serde::{Deserialize, Serialize};

use crate::region::BoxedFuture;

/// A fault to inject into the primary's zone.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum DrillFaultKind {
    /// Every process of the zone is killed at once, as by `kill -9`.
    KillZone,
    /// The node that holds the primary is killed; its engines die with it.
    KillNode,
    /// The instance's engine in the zone is killed.
    KillEngine,
    /// Every process of the zone is stopped (SIGSTOP), and goes on when the fault is healed.
    PauseZone,
    /// The node process that holds the primary is stopped (SIGSTOP). Its database engines run on until their supervisors kill them
    /// at lease expiry.
    PauseNode,
}

impl DrillFaultKind {
    /// All faults, in the order in which the command line names them.
    pub const ALL: [DrillFaultKind; 5] = [
        DrillFaultKind::KillZone,
        DrillFaultKind::KillNode,
        DrillFaultKind::KillEngine,
        DrillFaultKind::PauseZone,
        DrillFaultKind::PauseNode,
    ];

    /// The fault's name on the command line.
    #[must_use]
    pub fn as_str(self) -> &'static str {
        match self {
            DrillFaultKind::KillZone => "kill-zone",
            DrillFaultKind::KillNode => "kill-node",
            DrillFaultKind::KillEngine => "kill-engine",
            DrillFaultKind::PauseZone => "pause-zone",
            DrillFaultKind::PauseNode => "pause-node",
        }
    }
}

impl fmt::Display for DrillFaultKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

impl std::str::FromStr for DrillFaultKind {
    type Err = String;

    fn from_str(text: &str) -> Result<DrillFaultKind, String> {
        DrillFaultKind::ALL
            .into_iter()
            .find(|fault| fault.as_str() == text)
            .ok_or_else(|| {
                format!(
                    "`{text}` is not a known fault: use one of {}",
                    DrillFaultKind::ALL.map(DrillFaultKind::as_str).join(", ")
                )
            })
    }
}

/// Carries faults out in a live region.
pub trait DrillFaultInjector: Send + Sync {
    /// Injects the fault in a zone, and returns once it is in effect. `instance` selects the engine or node of the zone, if the
    /// fault hits only one.
    fn inject<'a>(
        &'a self,
        fault: DrillFaultKind,
        zone: &'a ZoneName,
        instance: &'a str,
    ) -> BoxedFuture<'a, anyhow::Result<()>>;

    /// Heals the fault: restarts killed processes, and resumes stopped ones. Not called for [`DrillFaultKind::KillEngine`], which
    /// the region heals itself.
    fn heal<'a>(
        &'a self,
        fault: DrillFaultKind,
        zone: &'a ZoneName,
        instance: &'a str,
    ) -> BoxedFuture<'a, anyhow::Result<()>>;
}
