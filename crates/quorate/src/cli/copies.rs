//! Options of `copies` and `scrub`.

use clap::Args;

use quorate_base::NodeId;

use super::RegionOutputArgs;

/// Options of `copies`.
#[derive(Debug, Args)]
pub(crate) struct CopyRepairArgs {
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
    /// Make a new resource from the retired copy with this number
    #[arg(long, value_name = "NUMBER", requires = "new_name", conflicts_with_all = ["rebuild", "continue_from"])]
    pub(crate) open: Option<u64>,
    /// The name of that resource, and of the snapshot that it is restored from
    #[arg(long = "as", value_name = "NAME", requires = "open")]
    pub(crate) new_name: Option<String>,
    #[command(flatten)]
    pub(crate) show: RegionOutputArgs,
}

/// Options of `scrub`.
#[derive(Debug, Args)]
pub(crate) struct ScrubArgs {
    /// A DB instance, cluster, table or cache, or `catalog`; KIND/NAME where a name is shared
    pub(crate) resource: String,
    #[command(flatten)]
    pub(crate) show: RegionOutputArgs,
}
