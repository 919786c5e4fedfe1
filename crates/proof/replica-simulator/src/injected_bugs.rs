//! Switches that inject bugs into the simulated hosts and their hardware.

/// Switches that each break one safety assumption of the simulation, to show that the checkers notice. All are off by default.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct InjectedBugs {
    /// Injected bug: the Raft log's disk reports an fsync as done, and persists nothing.
    pub syncs_lie: bool,
    /// Injected bug: a leader commits before its own fsync has finished.
    pub commits_early: bool,
    /// Injected bug: the item store reports a flush as done, and persists nothing.
    pub flushes_lie: bool,
    /// Injected bug: clocks drift more than the leases allow, so a leader's lease outlasts its followers' promises not to vote.
    pub clocks_apart: bool,
    /// Injected bug: a replica that considers itself the leader serves reads without a lease or a quorum check.
    pub reads_without_permit: bool,
    /// Injected bug: a state machine occasionally skips a command.
    pub commands_left_out: bool,
}
