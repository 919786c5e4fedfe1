//! Which rules a world plays by: the product's, or with one of them broken, to show that the checkers see it.

/// Switches of a simulation. The first three choose the scenario; each other one breaks a safety rule on purpose.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Rules {
    /// Engines are of a version whose first commits do not wait for the standby that they are started with.
    pub waits_late: bool,
    /// The database is a Multi-AZ DB cluster, with a second standby.
    pub two_standbys: bool,
    /// At the end of the run, one disk is rolled back, and one host stops receiving catalog changes.
    pub host_faults: bool,
    /// A node does not compare its disk with the catalog.
    pub trust_older_disks: bool,
    /// A node renews its lease although its catalog view is behind the revision of the previous renewal.
    pub renew_without_view: bool,
    /// A primary whose first commits skip synchronous replication starts while its standby still counts as in sync.
    pub trust_first_commits: bool,
    /// A standby is promoted whatever the catalog says of it.
    pub promote_unsynced: bool,
    /// The primary stops waiting before the catalog says that the standby is not in sync.
    pub stop_before_declaring: bool,
    /// The standby is declared in sync without first proving that every commit waits for it (the sync barrier).
    pub no_barrier: bool,
    /// Engines are not killed when their node's lease expires.
    pub no_fence: bool,
    /// A catalog write that declares the standby in sync is assumed to have failed if its outcome is unknown.
    pub forget_unknown_declaration: bool,
    /// A leader starts after reading the catalog, without a write that outdates those of its node's earlier incarnation.
    pub start_without_claim: bool,
    /// Waiting for one standby counts as waiting for the one that took its place.
    pub wait_for_any: bool,
    /// An engine's address is written when the engine starts, and never again.
    pub write_address_once: bool,
    /// A copy is removed before the one that replaces it is made.
    pub remove_before_copy: bool,
    /// A standby that was replaced removes its copy before its replacement is complete.
    pub leave_at_once: bool,
    /// A deposed leader's controller forwards its decisions to the new leader.
    pub forward_decisions: bool,
}
