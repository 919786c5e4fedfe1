//! The command line of `region`.

use std::net::SocketAddr;
use std::path::PathBuf;

use clap::{Args, Subcommand};

use quorate_base::{NodeId, RegionName, ZoneName};

use crate::cli::DataFolderOption;

/// Options of `region`.
#[derive(Debug, Args)]
pub(crate) struct RegionSubcommandArgs {
    #[command(subcommand)]
    pub(crate) command: RegionCommand,
}

/// Options that select a region, and the data folder that has its certificate authority.
#[derive(Debug, Args)]
pub(crate) struct RegionAndFolderOptions {
    #[command(flatten)]
    pub(crate) data: DataFolderOption,
    /// The region [default: the first]
    #[arg(long, value_name = "NAME")]
    pub(crate) region: Option<RegionName>,
}

/// Selects the node, gateway or region that a token is for.
#[derive(Debug, Args)]
pub(crate) struct TokenRecipientOption {
    /// The node that the token is for
    #[arg(
        long,
        value_name = "NODE",
        required_unless_present_any = ["gateway", "neighbour"],
        conflicts_with = "gateway"
    )]
    pub(crate) node: Option<NodeId>,
    /// The gateway that the token is for
    #[arg(long, value_name = "NAME")]
    pub(crate) gateway: Option<String>,
    /// The other region that the token is for, for global tables
    #[arg(long, value_name = "REGION", conflicts_with_all = ["node", "gateway"])]
    pub(crate) neighbour: Option<RegionName>,
}

/// The subcommands of `quorate region`.
#[derive(Debug, Subcommand)]
pub(crate) enum RegionCommand {
    /// Create a region's certificate authority and layout in the data folder
    Create {
        #[command(flatten)]
        data: DataFolderOption,
        /// The region's name
        #[arg(long, value_name = "NAME", default_value = "us-east-1")]
        region: RegionName,
        /// A node and its address, as in us-east-1a-1=10.0.1.1:7401; at least three zones are needed
        #[arg(long = "node", value_name = "NODE=IP:PORT", required = true)]
        nodes: Vec<String>,
    },
    /// Write a secret join token for a node, a gateway or another region
    Token {
        #[command(flatten)]
        admin: RegionAndFolderOptions,
        #[command(flatten)]
        process: TokenRecipientOption,
        /// File to write, readable only by its owner
        #[arg(long, value_name = "FILE")]
        out: PathBuf,
    },
    /// Let this region call another one; global tables need it in both directions
    Link {
        #[command(flatten)]
        admin: RegionAndFolderOptions,
        /// File that the other region wrote with `region token --neighbour`
        #[arg(long, value_name = "FILE")]
        token: PathBuf,
    },
    /// Unlink a permanently lost region: global tables continue without it, and lose the writes that only it had
    Unlink {
        #[command(flatten)]
        admin: RegionAndFolderOptions,
        /// The region that is lost
        #[arg(long, value_name = "REGION")]
        neighbour: RegionName,
    },
    /// Add a node to a zone of the running region, and write its token
    Add {
        #[command(flatten)]
        admin: RegionAndFolderOptions,
        /// The node and its address, as in us-east-1a-2=10.0.1.2:7401
        #[arg(long, value_name = "NODE=IP:PORT")]
        node: String,
        /// File to write the token to, readable only by its owner
        #[arg(long, value_name = "FILE")]
        out: PathBuf,
    },
    /// Move a node from a permanently lost host to a new host, and write its token
    Replace {
        #[command(flatten)]
        admin: RegionAndFolderOptions,
        /// The node that is lost
        #[arg(long, value_name = "NODE")]
        node: NodeId,
        /// The new host's address [default: the old host's address]
        #[arg(long, value_name = "IP:PORT")]
        address: Option<SocketAddr>,
        /// File to write the token to, readable only by its owner
        #[arg(long, value_name = "FILE")]
        out: PathBuf,
    },
    /// Go on from one zone after the two others are lost for good; its nodes must be stopped
    Survive {
        #[command(flatten)]
        data: DataFolderOption,
        /// Configuration file (TOML), if it names a root key
        #[arg(long, value_name = "FILE")]
        config: Option<PathBuf>,
        /// The zone that is left
        #[arg(long, value_name = "ZONE")]
        zone: ZoneName,
        /// Do not ask before the other zones are shut out
        #[arg(long)]
        yes: bool,
    },
    /// Encrypt the catalog's backups with archive.key of the data folder, which is created if it is missing
    ArchiveKey {
        #[command(flatten)]
        admin: RegionAndFolderOptions,
    },
    /// Let a restored region remove its original's backups as they expire; the original must be gone for good
    ///
    /// Without --region, this holds for all regions of the data folder.
    AdoptArchive {
        #[command(flatten)]
        admin: RegionAndFolderOptions,
    },
    /// Move everything on a node to other nodes, and wait until that is done
    Drain {
        #[command(flatten)]
        admin: RegionAndFolderOptions,
        /// The node
        #[arg(long, value_name = "NODE")]
        node: NodeId,
        /// Stop draining, and allow new resources on the node again
        #[arg(long)]
        undo: bool,
    },
    /// Drain a node, remove it from the region, and refuse all its tokens
    Remove {
        #[command(flatten)]
        admin: RegionAndFolderOptions,
        /// The node; a voter of the catalog can be replaced, but not removed
        #[arg(long, value_name = "NODE")]
        node: NodeId,
    },
    /// Write a new token for an existing process; older tokens stay valid until they are revoked
    Renew {
        #[command(flatten)]
        admin: RegionAndFolderOptions,
        #[command(flatten)]
        process: TokenRecipientOption,
        /// File to write the token to, readable only by its owner
        #[arg(long, value_name = "FILE")]
        out: PathBuf,
    },
    /// Revoke all tokens of a process except the newest
    Revoke {
        #[command(flatten)]
        admin: RegionAndFolderOptions,
        #[command(flatten)]
        process: TokenRecipientOption,
    },
}
