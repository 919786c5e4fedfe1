//! The rules that hosts and their hardware obey, each with a switch that breaks it.

/// Switches that each break one safety assumption of the simulation, to show that the checkers notice. All are off by default.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Rules {
    /// The log's disk says that a sync is done and has kept nothing.
    pub syncs_lie: bool,
    /// A leader commits before its own sync has ended.
    pub commits_early: bool,
    /// A store says that it is flushed and has kept nothing.
    pub flushes_lie: bool,
    /// Clocks differ in rate by more than the leases allow for: a leader's lease outlasts its followers' promises not to vote.
    pub clocks_apart: bool,
    /// A replica that considers itself the leader serves reads without a lease or a quorum check.
    pub reads_without_permit: bool,
    /// A state machine occasionally skips a command.
    pub commands_left_out: bool,
}
