//! Options of `top`.

use clap::Args;

use crate::cli::RegionOutputArgs;

/// Options of `top`.
#[derive(Debug, Args)]
pub(crate) struct TopArgs {
    /// A DB instance that has Performance Insights
    pub(crate) instance: String,
    /// Average the load over so many seconds
    #[arg(long, default_value_t = 60, value_parser = clap::value_parser!(u64).range(10..=604_800))]
    pub(crate) seconds: u64,
    /// End this session, and roll its transaction back
    #[arg(long, value_name = "SESSION")]
    pub(crate) end: Option<u64>,
    #[command(flatten)]
    pub(crate) show: RegionOutputArgs,
}
