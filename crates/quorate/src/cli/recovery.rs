//! The command lines of `backups` and `restore`.

use std::net::IpAddr;
use std::path::PathBuf;

use clap::Args;

use crate::cli::{DataFolderOption, RegionOutputArgs};

/// Options of `backups`.
#[derive(Debug, Args)]
pub(crate) struct BackupsArgs {
    #[command(flatten)]
    pub(crate) show: RegionOutputArgs,
    /// Read this archive, without a region: a folder, s3://BUCKET/PREFIX, or a configuration file that names it
    #[arg(long, value_name = "PLACE")]
    pub(crate) archive: Option<PathBuf>,
    /// Only this history (timeline) of the archive
    #[arg(long, value_name = "ID", requires = "archive")]
    pub(crate) history: Option<String>,
    /// That archive's archive.key, for encrypted backups [default: the data folder's]
    #[arg(long, value_name = "FILE", requires = "archive")]
    pub(crate) key: Option<PathBuf>,
    /// Read every object, and compare it with its checksum
    #[arg(long, requires = "archive")]
    pub(crate) verify: bool,
    /// Copy this backup into the running region, which can then restore it: NAME or RESOURCE/NAME
    #[arg(long, value_name = "BACKUP", requires = "archive", conflicts_with_all = ["verify", "json"])]
    pub(crate) fetch: Option<String>,
    /// Copy all objects that another archive lacks to it, to move the archive
    #[arg(long, value_name = "PLACE", requires = "archive", conflicts_with_all = ["verify", "json", "fetch", "history"])]
    pub(crate) copy_to: Option<PathBuf>,
    /// The running region's configuration file, if that names its archive
    #[arg(long, value_name = "FILE", requires = "fetch")]
    pub(crate) config: Option<PathBuf>,
}

/// Options of `restore`.
#[derive(Debug, Args)]
pub(crate) struct RestoreArgs {
    #[command(flatten)]
    pub(crate) data: DataFolderOption,
    /// Your copy of archive.key from the lost data folder
    #[arg(long, value_name = "FILE")]
    pub(crate) key: PathBuf,
    /// Configuration file (TOML), as for `up`
    #[arg(long, value_name = "FILE")]
    pub(crate) config: Option<PathBuf>,
    /// The archive's folder, if the configuration names no archive
    #[arg(long, value_name = "DIR")]
    pub(crate) archive: Option<PathBuf>,
    /// A history to restore, as `backups --archive` shows it [default: each region's last one]
    #[arg(long = "history", value_name = "ID")]
    pub(crate) histories: Vec<String>,
    /// A node on a host of its own, as in us-east-1a-1=10.0.1.1:7401 [default: all nodes on this machine]
    #[arg(long = "node", value_name = "NODE=IP:PORT")]
    pub(crate) nodes: Vec<String>,
    /// Restore onto hosts that run `quorate host`, this one first, and print a line to paste on each
    #[arg(long, value_name = "IP", num_args = 3.., conflicts_with_all = ["nodes", "archive"], requires = "config")]
    pub(crate) hosts: Vec<IpAddr>,
    /// Go on although objects are missing; the resources that need them fail
    #[arg(long)]
    pub(crate) despite_damage: bool,
}
