//! The simulation's switches: scenarios, and injected bugs that the checkers must find.

/// Switches of a simulation. The first three choose the scenario; each other one breaks a safety rule on purpose.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct SimulationSwitches {
    /// Scenario: the engine version's first commits after startup do not wait for the configured synchronous standby.
    pub waits_late: bool,
    /// The database is a Multi-AZ DB cluster, with a second standby.
    pub two_standbys: bool,
    /// Scenario: at the simulation's end, one disk is rolled back, one log is damaged, and one host stops receiving catalog changes.
    pub host_faults: bool,
    /// Injected bug: a node does not check with the catalog whether its disk was rolled back.
    pub trust_older_disks: bool,
    /// Injected bug: an engine starts on a log that has lost its end.
    pub trust_short_logs: bool,
    /// Injected bug: a node renews its lease although its catalog view is behind the revision of the previous renewal.
    pub renew_without_view: bool,
    /// Injected bug: a primary whose first commits skip synchronous replication starts while its standby still counts as in sync.
    pub trust_first_commits: bool,
    /// Injected bug: a standby is promoted even if the catalog does not record it as in sync.
    pub promote_unsynced: bool,
    /// Injected bug: the primary stops waiting for its standby before the catalog records that the standby is not in sync.
    pub stop_before_declaring: bool,
    /// Injected bug: the standby is declared in sync without first proving that every commit waits for it (the sync barrier).
    pub no_barrier: bool,
    /// Injected bug: engines are not killed when their node's lease expires.
    pub no_fence: bool,
    /// Injected bug: a new catalog leader does not wait for the lease that its predecessor gave itself.
    pub forget_former_leases: bool,
    /// Injected bug: a catalog write that declares the standby in sync is assumed to have failed if its outcome is unknown.
    pub forget_unknown_declaration: bool,
    /// Injected bug: a primary starts after only reading the catalog, without the write that fences its node's earlier incarnation.
    pub start_without_claim: bool,
    /// Injected bug: a primary whose commits wait for a replaced standby counts as waiting for the new one.
    pub wait_for_any: bool,
    /// Injected bug: an engine's address is written to the catalog only when the engine starts, and never again.
    pub write_address_once: bool,
    /// Injected bug: a database copy is removed before the copy that replaces it is made.
    pub remove_before_copy: bool,
    /// Injected bug: a standby that was replaced removes its data before its replacement is complete.
    pub leave_at_once: bool,
    /// Injected bug: a deposed catalog leader's controller forwards its decisions to the new leader.
    pub forward_decisions: bool,
}
