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
    /// Clocks differ in rate by more than the leases allow for: a lease outlasts the promises under it.
    pub clocks_apart: bool,
    /// A replica that takes itself for the leader reads without a permit.
    pub reads_without_permit: bool,
    /// A machine leaves out a command now and then.
    pub commands_left_out: bool,
}
