//! The command line of `up`, `node`, `gateway` and `host`.

use std::net::IpAddr;
use std::path::PathBuf;

use clap::{Args, ValueEnum};

use quorate_base::RegionName;
use quorate_installation::config::InstallationConfig;

use crate::cli::DataFolderOption;

/// Options of the commands that run a gateway.
#[derive(Debug, Args)]
pub(crate) struct GatewayOptions {
    /// Configuration file (TOML)
    #[arg(long, value_name = "FILE")]
    pub(crate) config: Option<PathBuf>,
    /// Where the API listens [default: 127.0.0.1:4566]
    #[arg(long, value_name = "IP:PORT")]
    pub(crate) api: Option<std::net::SocketAddr>,
    #[command(flatten)]
    pub(crate) shared: NodeAndGatewayOptions,
    /// File in the form of ~/.aws/credentials with a key to accept; or set QUORATE_ACCESS_KEY_ID and QUORATE_SECRET_ACCESS_KEY
    #[arg(long, env = "QUORATE_KEY_FILE", value_name = "FILE")]
    pub(crate) key_file: Option<PathBuf>,
}

/// Settings that gateways and nodes both need. Containers in CI can be given only variables.
#[derive(Debug, Clone, Args)]
pub(crate) struct NodeAndGatewayOptions {
    /// Endpoint for all services that Quorate lacks, or for one of them; may be given several times
    #[arg(
        long,
        env = "QUORATE_FORWARD",
        value_name = "[SERVICE=]URL",
        value_delimiter = ','
    )]
    pub(crate) forward: Vec<String>,
    /// Host that the API reports for endpoints, and that their certificates hold
    #[arg(long, env = "QUORATE_ENDPOINT_HOST", value_name = "NAME")]
    pub(crate) endpoint_host: Option<String>,
}

impl NodeAndGatewayOptions {
    pub(crate) fn apply(
        &self,
        mut config: InstallationConfig,
    ) -> anyhow::Result<InstallationConfig> {
        self.forward
            .iter()
            .for_each(|option| config.add_forward(option));
        config.endpoint_host = self.endpoint_host.clone().or(config.endpoint_host);
        config.validate()?;
        Ok(config)
    }

    /// Formats these options as arguments for a child node's command line.
    pub(crate) fn words(&self) -> Vec<String> {
        let host = self
            .endpoint_host
            .iter()
            .map(|host| format!("--endpoint-host={host}"));
        self.forward
            .iter()
            .map(|to| format!("--forward={to}"))
            .chain(host)
            .collect()
    }
}

/// An emulator that runs beside Quorate, and serves the AWS services that Quorate lacks.
#[derive(Debug, Clone, Copy, ValueEnum)]
pub(crate) enum CompanionEmulator {
    /// moto's server, from the Python package `moto[server]`
    Moto,
}

/// Whether clients come through a container's published ports.
#[derive(Debug, Clone, Copy, ValueEnum)]
pub(crate) enum BehindPublishedPorts {
    /// Listen on all addresses
    Yes,
    /// Listen where the configuration says
    No,
    /// Yes, if this is a container with a network of its own
    Auto,
}

fn port_range(text: &str) -> Result<(u16, u16), &'static str> {
    let range = text
        .split_once('-')
        .and_then(|(first, last)| first.parse().ok().zip(last.parse().ok()));
    range.ok_or("give two ports, as in 15432-15463")
}

/// Options of `up`.
#[derive(Debug, Args)]
#[command(mut_arg("test", |arg| arg.help("Run in test mode: any key works, and data is temporary unless --data is given")))]
pub(crate) struct UpArgs {
    /// Region to run; may be given several times
    #[arg(
        long = "region",
        env = "QUORATE_REGIONS",
        value_delimiter = ',',
        value_name = "NAME",
        default_value = "us-east-1"
    )]
    pub(crate) regions: Vec<RegionName>,
    #[command(flatten)]
    pub(crate) data: DataFolderOption,
    /// Nodes in each zone of a new region
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = clap::value_parser!(u32).range(1..=16))]
    pub(crate) nodes_per_zone: u32,
    #[command(flatten)]
    pub(crate) gateway: GatewayOptions,
    /// Start this program beside the region, and forward all other services to it
    #[arg(long, value_name = "PROGRAM")]
    pub(crate) with: Option<CompanionEmulator>,
    /// Have stacks skip the resources of other services that cannot be created
    #[arg(long)]
    pub(crate) skip_other_types: bool,
    /// Give each access key tables of its own, as DynamoDB Local does
    #[arg(long, requires = "test")]
    pub(crate) tables_per_key: bool,
    /// Run the scripts of this folder when the region is ready, and after each reset
    #[arg(long, env = "QUORATE_INIT", value_name = "DIR")]
    pub(crate) init: Option<PathBuf>,
    /// Serve clients through the published ports of a container
    #[arg(
        long,
        env = "QUORATE_PUBLISH",
        value_name = "WHEN",
        default_value = "no"
    )]
    pub(crate) publish: BehindPublishedPorts,
    /// Range of ports for endpoints [default when published: 15432-15463]
    #[arg(long, env = "QUORATE_ENDPOINT_PORTS", value_name = "FIRST-LAST", value_parser = port_range)]
    pub(crate) endpoint_ports: Option<(u16, u16)>,
    /// Create one small resource of each service in the first region
    #[arg(long)]
    pub(crate) example: bool,
    /// Stop when standard input ends, and remove the data folder
    #[arg(long, hide = true)]
    pub(crate) passing: bool,
}

/// Options of `node`.
#[derive(Debug, Args)]
pub(crate) struct NodeDaemonArgs {
    #[command(flatten)]
    pub(crate) data: DataFolderOption,
    /// File with the join token; only the first start needs it
    #[arg(long, value_name = "FILE")]
    pub(crate) join: Option<PathBuf>,
    /// Like --join, but a node that has joined ignores a used or missing token; for service managers
    #[arg(long, value_name = "FILE", conflicts_with = "join")]
    pub(crate) token: Option<PathBuf>,
    /// Configuration file (TOML)
    #[arg(long, value_name = "FILE")]
    pub(crate) config: Option<PathBuf>,
    #[command(flatten)]
    pub(crate) shared: NodeAndGatewayOptions,
    /// The node's own folder, in place of a data folder
    #[arg(long, hide = true)]
    pub(crate) folder: Option<PathBuf>,
    /// Folder for snapshots and backups where the configuration names no archive
    #[arg(long, hide = true)]
    pub(crate) archive: Option<PathBuf>,
    /// Folder of the engines that were added on this host
    #[arg(long, hide = true)]
    pub(crate) engines: Option<PathBuf>,
    /// Stop when standard input ends
    #[arg(long, hide = true)]
    pub(crate) child: bool,
}

/// Options of `gateway`.
#[derive(Debug, Args)]
pub(crate) struct GatewayArgs {
    #[command(flatten)]
    pub(crate) data: DataFolderOption,
    /// File with a join token; only the first start needs it; one for each region
    #[arg(long, value_name = "FILE")]
    pub(crate) join: Vec<PathBuf>,
    #[command(flatten)]
    pub(crate) gateway: GatewayOptions,
}

/// Options of `host`.
#[derive(Debug, Args)]
pub(crate) struct RunHostArgs {
    #[command(flatten)]
    pub(crate) data: DataFolderOption,
    /// Create a region over these hosts, this one first, and print a line to paste on each other one
    #[arg(long, value_name = "IP", num_args = 3..)]
    pub(crate) new: Vec<IpAddr>,
    /// The new region's name
    #[arg(
        long,
        value_name = "NAME",
        default_value = "us-east-1",
        requires = "new"
    )]
    pub(crate) region: RegionName,
    /// Configuration file (TOML) that every host of the new region gets
    #[arg(long, value_name = "FILE", requires = "new")]
    pub(crate) config: Option<PathBuf>,
    /// Unused addresses of the hosts' network, as in 10.0.1.128/26. Each endpoint gets one, which follows its primary
    #[arg(long, value_name = "RANGE", value_delimiter = ',', requires = "new")]
    pub(crate) floating_addresses: Vec<quorate_network::AddressRange>,
    /// Join with the invitation on standard input
    #[arg(long, conflicts_with = "new")]
    pub(crate) join: bool,
    /// Run as the package's systemd service quorate-host, in place of the service quorate
    #[arg(long, conflicts_with = "data")]
    pub(crate) service: bool,
}
