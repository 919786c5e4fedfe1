//! The command line of `engine`.

use std::path::PathBuf;

use clap::{Args, Subcommand};

use crate::cli::DataFolderOption;

/// Options of `engine`.
#[derive(Debug, Args)]
pub(crate) struct EngineArgs {
    #[command(subcommand)]
    pub(crate) command: EngineCommand,
}

/// Options that select the host's data folder and configuration.
#[derive(Debug, Args)]
pub(crate) struct HostFolderAndConfigOptions {
    #[command(flatten)]
    pub(crate) data: DataFolderOption,
    /// Configuration file (TOML)
    #[arg(long, value_name = "FILE")]
    pub(crate) config: Option<PathBuf>,
}

/// The subcommands of `quorate engine`.
#[derive(Debug, Subcommand)]
pub(crate) enum EngineCommand {
    /// List the engines that nodes on this host can run
    List {
        #[command(flatten)]
        host: HostFolderAndConfigOptions,
        /// Print JSON
        #[arg(long)]
        json: bool,
    },
    /// Add engines from a container image, or from a folder that holds a small Linux system
    Add(EngineAddArgs),
    /// Remove an engine that was added
    Remove {
        /// The engine, as `quorate engine list` shows it: postgres:17.4
        #[arg(value_name = "ENGINE:VERSION")]
        engine: EngineNameAndVersion,
        /// Do not check whether a database or a cache needs it
        #[arg(long)]
        force: bool,
        #[command(flatten)]
        host: HostFolderAndConfigOptions,
    },
}

/// Options of `engine add`.
#[derive(Debug, Args)]
#[command(group = clap::ArgGroup::new("source").required(true))]
pub(crate) struct EngineAddArgs {
    /// The image, as in postgres:17.4 or registry.example/postgres:17.4
    #[arg(value_name = "IMAGE", group = "source")]
    pub(crate) image: Option<String>,
    /// An image file in OCI archive format
    #[arg(long, value_name = "FILE", group = "source")]
    pub(crate) archive: Option<PathBuf>,
    /// A root folder, such as one made by mmdebstrap; it is used in place
    #[arg(long, value_name = "DIR", group = "source")]
    pub(crate) root: Option<PathBuf>,
    /// Registry for image names without a `/` [default: from the configuration, else docker.io/library]
    #[arg(long, value_name = "REGISTRY", requires = "image")]
    pub(crate) registry: Option<String>,
    /// User at the registry; the password comes from QUORATE_REGISTRY_PASSWORD
    #[arg(long, value_name = "NAME", requires = "image")]
    pub(crate) user: Option<String>,
    /// Add databases without first starting, copying and replicating them
    #[arg(long)]
    pub(crate) no_trial: bool,
    #[command(flatten)]
    pub(crate) host: HostFolderAndConfigOptions,
}

/// An engine and its version.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct EngineNameAndVersion {
    pub(crate) engine: String,
    pub(crate) version: String,
}

impl std::str::FromStr for EngineNameAndVersion {
    type Err = String;

    fn from_str(text: &str) -> Result<EngineNameAndVersion, String> {
        let parts = text.split_once(':');
        let (engine, version) =
            parts.ok_or("name an engine and its version, as in postgres:17.4")?;
        Ok(EngineNameAndVersion {
            engine: engine.to_owned(),
            version: version.to_owned(),
        })
    }
}
