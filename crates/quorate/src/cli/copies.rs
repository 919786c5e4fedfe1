//! Options of `copies` and `scrub`.

use clap::Args;

use quorate_base::NodeId;

use super::ShowArgs;

/// Options of `copies`.
#[derive(Debug, Args)]
pub(crate) struct CopiesArgs {
    /// A DB instance, cluster, table or cache, or `catalog`; KIND/NAME where a name is shared
    pub(crate) resource: String,
    /// Replace this node's copy with a fresh one from the others; the old one is retired
    #[arg(long, value_name = "NODE")]
    pub(crate) rebuild: Option<NodeId>,
    /// Show what would be lost if this node's copy became the primary as it is
    #[arg(long, value_name = "NODE", conflicts_with = "rebuild")]
    pub(crate) continue_from: Option<NodeId>,
    /// Carry --continue-from out
    #[arg(long, requires = "continue_from")]
    pub(crate) accept_loss: bool,
    #[command(flatten)]
    pub(crate) show: ShowArgs,
}

/// Options of `scrub`.
#[derive(Debug, Args)]
pub(crate) struct ScrubArgs {
    /// A DB instance, cluster or table, or `catalog`; KIND/NAME where a name is shared
    pub(crate) resource: String,
    #[command(flatten)]
    pub(crate) show: ShowArgs,
}
