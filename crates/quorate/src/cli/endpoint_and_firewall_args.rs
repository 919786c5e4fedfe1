//! The command line of `endpoints` and `security-group`.

use clap::{Args, Subcommand};

use quorate_base::RegionName;
use quorate_network::AddressRange;

use crate::cli::{DataFolderOption, RegionOutputArgs};

/// The subcommands of `quorate endpoints`.
#[derive(Debug, Subcommand)]
pub(crate) enum EndpointsCommand {
    /// Give existing endpoints the addresses that new ones would get. This cuts their connections
    Move(EndpointsMoveArgs),
}

/// Options of `endpoints move`.
#[derive(Debug, Args)]
pub(crate) struct EndpointsMoveArgs {
    /// Resources, as in shop or instance/shop; `api` stands for the API's address
    #[arg(value_name = "RESOURCE", required_unless_present = "all")]
    pub(crate) resources: Vec<String>,
    /// Move every endpoint that can have a better address
    #[arg(long, conflicts_with = "resources")]
    pub(crate) all: bool,
    /// Only print the new addresses
    #[arg(long)]
    pub(crate) dry_run: bool,
    #[command(flatten)]
    pub(crate) data: DataFolderOption,
    /// The region [default: the first]
    #[arg(long, value_name = "NAME")]
    pub(crate) region: Option<RegionName>,
}

/// The subcommands of `quorate security-group`.
#[derive(Debug, Subcommand)]
pub(crate) enum SecurityGroupCommand {
    /// Define a group and add sources to it. Resources that name the group then admit no others
    Allow {
        #[command(flatten)]
        group: SecurityGroupSelector,
        /// Addresses or networks, as in 10.0.1.0/24
        #[arg(value_name = "SOURCE")]
        sources: Vec<AddressRange>,
    },
    /// Remove sources from a group, and cut their connections
    Revoke {
        #[command(flatten)]
        group: SecurityGroupSelector,
        /// Addresses or networks, as they were allowed
        #[arg(value_name = "SOURCE", required = true)]
        sources: Vec<AddressRange>,
    },
    /// Make a group undefined again, so that it has no effect
    Delete(SecurityGroupSelector),
    /// List the groups with their sources and resources
    List(RegionOutputArgs),
}

/// One security group of a region.
#[derive(Debug, Args)]
pub(crate) struct SecurityGroupSelector {
    /// The group's id, as resources name it: sg-app
    #[arg(value_name = "GROUP")]
    pub(crate) id: String,
    #[command(flatten)]
    pub(crate) data: DataFolderOption,
    /// The region [default: the first]
    #[arg(long, value_name = "NAME")]
    pub(crate) region: Option<RegionName>,
}
