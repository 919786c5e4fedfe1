//! Options of `connect`.

use std::ffi::OsString;

use clap::Args;

use quorate_base::RegionName;

use super::DataFolderOption;

/// Options of `connect`.
#[derive(Debug, Args)]
pub(crate) struct ConnectArgs {
    /// The name of a DB instance, a DB cluster or a cache; if two share it, db:NAME, cluster:NAME or cache:NAME
    pub(crate) id: String,
    /// Use the reader endpoint
    #[arg(long)]
    pub(crate) reader: bool,
    /// The resource's region [default: the first]
    #[arg(long, value_name = "NAME")]
    pub(crate) region: Option<RegionName>,
    #[command(flatten)]
    pub(crate) data: DataFolderOption,
    /// Further arguments of the client
    #[arg(last = true)]
    pub(crate) arguments: Vec<OsString>,
}
