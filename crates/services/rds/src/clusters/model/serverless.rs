//! Aurora Serverless v2: capacity, its bounds, and pauses (`docs/design/aurora-clusters.md`).

use serde::{Deserialize, Serialize};

use quorate_base::UnixMillis;

use crate::clusters::model::{Cluster, ClusterMember};
use crate::model::InstanceMemberLifecycle;
use crate::offerings::{InstanceClass, find_class};

/// The class of a member whose capacity follows its load.
pub const SERVERLESS_CLASS: &str = "db.serverless";

/// Halves of an Aurora capacity unit. Each is 1 GiB of memory and a quarter of a processor.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct CapacityInHalfAcus(pub u16);

impl CapacityInHalfAcus {
    /// The smallest serverless capacity at which an engine runs: half an Aurora capacity unit.
    pub const STEP: CapacityInHalfAcus = CapacityInHalfAcus(1);

    /// The capacity in Aurora capacity units.
    #[must_use]
    pub fn acus(self) -> f64 {
        f64::from(self.0) / 2.0
    }

    /// The number of CPUs at this serverless capacity.
    #[must_use]
    pub fn cpus(self) -> f64 {
        f64::from(self.0) / 4.0
    }

    /// The memory at this serverless capacity.
    #[must_use]
    pub fn memory_bytes(self) -> u64 {
        u64::from(self.0) << 30
    }

    /// The size of the engine's buffer cache at this serverless capacity: the same share of memory as in any class.
    #[must_use]
    pub fn cache_bytes(self) -> u64 {
        self.memory_bytes() / 4
    }

    /// The instance class `db.serverless`, with the CPUs and memory of this capacity.
    #[must_use]
    pub fn class(self) -> InstanceClass {
        InstanceClass {
            name: SERVERLESS_CLASS.to_owned(),
            vcpus: self.cpus().ceil() as u32,
            memory_bytes: self.memory_bytes(),
        }
    }
}

/// `ServerlessV2ScalingConfiguration`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct ServerlessScaling {
    /// The minimum capacity. With 0, idle members pause.
    pub min: CapacityInHalfAcus,
    /// The maximum capacity, which is at least `min`.
    pub max: CapacityInHalfAcus,
    /// `SecondsUntilAutoPause`.
    pub pause_after_s: u32,
}

impl ServerlessScaling {
    /// Whether idle members pause.
    #[must_use]
    pub fn pauses(self) -> bool {
        self.min < CapacityInHalfAcus::STEP
    }
}

/// The auto-pause state of a serverless member.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum AutoPauseState {
    /// The serverless instance is paused, or about to be, and gets no new connections. Its engine has stopped once the instance's
    /// `state` is `Stopped`.
    Paused,
    /// The serverless instance is resuming from a pause, and clients' connections wait for it.
    Resuming,
}

impl ClusterMember {
    /// Whether this serverless instance is paused or is being paused. Its engine may still run.
    #[must_use]
    pub fn is_paused(&self) -> bool {
        self.pause == Some(AutoPauseState::Paused)
    }

    /// Whether this serverless member is paused and its engine has stopped.
    #[must_use]
    pub fn sleeps(&self) -> bool {
        self.is_paused() && self.state == InstanceMemberLifecycle::Stopped
    }
}

impl Cluster {
    /// A member's capacity range, if it is serverless.
    #[must_use]
    pub fn scaling_of(&self, member: &ClusterMember) -> Option<ServerlessScaling> {
        self.settings
            .scaling
            .filter(|_| member.class == SERVERLESS_CLASS)
    }

    /// A member's class. A serverless one counts with its maximum.
    #[must_use]
    pub fn class_of(&self, member: &ClusterMember) -> Option<InstanceClass> {
        self.scaling_of(member)
            .map(|scaling| scaling.max.class())
            .or_else(|| find_class(&member.class))
    }

    /// Whether a member pauses and resumes together with the writer.
    #[must_use]
    pub fn goes_with_writer(&self, name: &str) -> bool {
        self.is_writer(name)
            || self
                .members
                .get(name)
                .is_some_and(|member| member.promotion_tier <= 1)
    }

    /// Since when the cluster's serverless writer has been paused, so that the volume does not change. None unless it is paused.
    #[must_use]
    pub fn asleep_since(&self) -> Option<UnixMillis> {
        self.writer_member()
            .filter(|writer| writer.sleeps())
            .map(|writer| writer.since)
    }
}
