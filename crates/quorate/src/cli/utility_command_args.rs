//! The command line of `console`, `doctor`, `greet` and `wait`.

use std::net::SocketAddr;
use std::path::PathBuf;

use clap::Args;

use crate::cli::DataFolderOption;

/// Options of `console`.
#[derive(Debug, Args)]
pub(crate) struct ConsoleArgs {
    #[command(flatten)]
    pub(crate) data: DataFolderOption,
    /// Only print the link
    #[arg(long)]
    pub(crate) no_open: bool,
    /// Give the session the permissions of this user's key [default: all permissions]
    #[arg(long, value_name = "ID")]
    pub(crate) key: Option<String>,
    /// Print a link with https://
    #[arg(long)]
    pub(crate) tls: bool,
}

/// Options of `doctor`.
#[derive(Debug, Args)]
pub(crate) struct DoctorArgs {
    #[command(flatten)]
    pub(crate) data: DataFolderOption,
    /// Configuration file (TOML)
    #[arg(long, value_name = "FILE")]
    pub(crate) config: Option<PathBuf>,
    /// The address that the API is to listen on [default: 127.0.0.1:4566]
    #[arg(long, value_name = "IP:PORT")]
    pub(crate) api: Option<SocketAddr>,
    /// Print JSON
    #[arg(long)]
    pub(crate) json: bool,
}

/// Options of `greet`.
#[derive(Debug, Args)]
pub(crate) struct StartupMessageArgs {
    #[command(flatten)]
    pub(crate) data: DataFolderOption,
    /// Configuration file (TOML)
    #[arg(long, value_name = "FILE")]
    pub(crate) config: Option<PathBuf>,
    /// Wait this long for a region that is starting
    #[arg(long, value_name = "SECONDS", default_value_t = 0)]
    pub(crate) wait: u64,
}

/// Options of `wait`.
#[derive(Debug, Args)]
pub(crate) struct WaitArgs {
    #[command(flatten)]
    pub(crate) data: DataFolderOption,
    /// Wait only for the nodes of this data folder, and their copies
    #[arg(long)]
    pub(crate) own: bool,
    /// Fail after this long, and list what is missing
    #[arg(long, value_name = "SECONDS", default_value_t = 600)]
    pub(crate) timeout: u64,
}
