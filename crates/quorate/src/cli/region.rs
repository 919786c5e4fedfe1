//! The command line of `region`.

use std::net::SocketAddr;
use std::path::PathBuf;

use clap::{Args, Subcommand};

use quorate_base::{NodeId, RegionName};

use crate::cli::DataOption;

/// Options of `region`.
#[derive(Debug, Args)]
pub(crate) struct RegionArgs {
    #[command(subcommand)]
    pub(crate) command: RegionCommand,
}

/// The folder that a region was made in, which has its certificate authority.
#[derive(Debug, Args)]
pub(crate) struct OfficeOptions {
    #[command(flatten)]
    pub(crate) data: DataOption,
    /// The region [default: the first]
    #[arg(long, value_name = "NAME")]
    pub(crate) region: Option<RegionName>,
}

/// A process that has tokens.
#[derive(Debug, Args)]
pub(crate) struct ProcessOption {
    /// The node that the token makes
    #[arg(
        long,
        value_name = "NODE",
        required_unless_present_any = ["gateway", "neighbour"],
        conflicts_with = "gateway"
    )]
    pub(crate) node: Option<NodeId>,
    /// The gateway that the token makes
    #[arg(long, value_name = "NAME")]
    pub(crate) gateway: Option<String>,
    /// The other region that the token lets in, for global tables
    #[arg(long, value_name = "REGION", conflicts_with_all = ["node", "gateway"])]
    pub(crate) neighbour: Option<RegionName>,
}

/// What to do with a region over several hosts.
#[derive(Debug, Subcommand)]
pub(crate) enum RegionCommand {
    /// Make a region's certificate authority and layout in the data folder
    Create {
        #[command(flatten)]
        data: DataOption,
        /// The region's name
        #[arg(long, value_name = "NAME", default_value = "us-east-1")]
        region: RegionName,
        /// A node and its address, as in us-east-1a-1=10.0.1.1:7401; three zones at least
        #[arg(long = "node", value_name = "NODE=IP:PORT", required = true)]
        nodes: Vec<String>,
    },
    /// Write a join token, a secret, for a node, a gateway or another region
    Token {
        #[command(flatten)]
        office: OfficeOptions,
        #[command(flatten)]
        process: ProcessOption,
        /// File to write, readable by its owner alone
        #[arg(long, value_name = "FILE")]
        out: PathBuf,
    },
    /// Let this region call another one; global tables need it in both directions
    Link {
        #[command(flatten)]
        office: OfficeOptions,
        /// File that the other region wrote with `region token --neighbour`
        #[arg(long, value_name = "FILE")]
        token: PathBuf,
    },
    /// Give up a region that is lost for good: global tables go on without it, and without the writes that only it has
    Unlink {
        #[command(flatten)]
        office: OfficeOptions,
        /// The region that is lost
        #[arg(long, value_name = "REGION")]
        neighbour: RegionName,
    },
    /// Add a node to a zone of the running region, and write its token
    Add {
        #[command(flatten)]
        office: OfficeOptions,
        /// The node and its address, as in us-east-1a-2=10.0.1.2:7401
        #[arg(long, value_name = "NODE=IP:PORT")]
        node: String,
        /// File to write the token to, readable by its owner alone
        #[arg(long, value_name = "FILE")]
        out: PathBuf,
    },
    /// Give the place of a node whose host is lost for good to another host, and write its token
    Replace {
        #[command(flatten)]
        office: OfficeOptions,
        /// The node that is lost
        #[arg(long, value_name = "NODE")]
        node: NodeId,
        /// Where the new host is called [default: where the old one was]
        #[arg(long, value_name = "IP:PORT")]
        address: Option<SocketAddr>,
        /// File to write the token to, readable by its owner alone
        #[arg(long, value_name = "FILE")]
        out: PathBuf,
    },
    /// Have other nodes take over what lies on a node, and wait for that
    Drain {
        #[command(flatten)]
        office: OfficeOptions,
        /// The node
        #[arg(long, value_name = "NODE")]
        node: NodeId,
        /// Let things be placed there again
        #[arg(long)]
        undo: bool,
    },
    /// Drain a node, take it out of the region, and refuse all its tokens
    Remove {
        #[command(flatten)]
        office: OfficeOptions,
        /// The node; one that votes in the catalog can be replaced, not removed
        #[arg(long, value_name = "NODE")]
        node: NodeId,
    },
    /// Write a new token for a process that stays; those before count until they are revoked
    Renew {
        #[command(flatten)]
        office: OfficeOptions,
        #[command(flatten)]
        process: ProcessOption,
        /// File to write the token to, readable by its owner alone
        #[arg(long, value_name = "FILE")]
        out: PathBuf,
    },
    /// Refuse all tokens of a process but the newest
    Revoke {
        #[command(flatten)]
        office: OfficeOptions,
        #[command(flatten)]
        process: ProcessOption,
    },
}
