//! The guarantees that a service gives the clients of one database, shard or node during a fault.

/// The acknowledged writes that a service's guarantees allow it to lose in the injected fault.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AllowedDataLoss {
    /// No acknowledged write may be lost.
    Nothing,
    /// Writes from before the fault may be lost, since there is no replica.
    WhatItHeld,
    /// Any write may be lost: the service acknowledges before it replicates.
    Anything,
}

/// Write availability while the fault lasts. Writes always resume when it ends.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum WriteAvailabilityDuringFault {
    /// Writes are acknowledged again while the fault still lasts.
    GoOn,
    /// Writes block during the fault, because too few copies are left. Reads still succeed.
    Wait,
    /// No write availability is guaranteed while the fault lasts.
    Stop,
}

/// The durability, consistency and availability guarantees of one database, shard or node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ServiceGuarantees {
    /// The acknowledged writes that may be lost.
    pub loses: AllowedDataLoss,
    /// Whether a read finds each write that was acknowledged before it began.
    pub fresh_reads: bool,
    /// Write availability during the fault.
    pub writes: WriteAvailabilityDuringFault,
    /// Whether the service's guarantees allow a client to get an error during the fault.
    pub may_fail: bool,
}

impl ServiceGuarantees {
    /// Nothing is lost, no read is stale, and writes go on.
    pub const STRONG: ServiceGuarantees = ServiceGuarantees {
        loses: AllowedDataLoss::Nothing,
        fresh_reads: true,
        writes: WriteAvailabilityDuringFault::GoOn,
        may_fail: true,
    };
    /// Nothing is lost, no read is stale, writes go on, and no statement fails.
    pub const UNNOTICED: ServiceGuarantees = ServiceGuarantees {
        may_fail: false,
        ..ServiceGuarantees::STRONG
    };
    /// Reads may be stale, but every write arrives in the end.
    pub const EVENTUAL: ServiceGuarantees = ServiceGuarantees {
        fresh_reads: false,
        ..ServiceGuarantees::STRONG
    };
    /// The guarantees of an unreplicated cache node that the fault hits: it comes back empty.
    pub const EMPTIED: ServiceGuarantees = ServiceGuarantees {
        loses: AllowedDataLoss::WhatItHeld,
        fresh_reads: true,
        writes: WriteAvailabilityDuringFault::Stop,
        may_fail: true,
    };
}
