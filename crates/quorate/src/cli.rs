//! The command line.

mod connect;
mod copies;
mod drill;
mod endpoint_and_firewall_args;
mod engine;
mod keys_and_audit;
mod prove;
mod recovery;
mod region;
mod region_link_faults;
mod serve;
mod top;
mod utility_command_args;

use std::path::PathBuf;
use std::process::ExitCode;

use clap::{Args, Parser, Subcommand};
use tracing_subscriber::EnvFilter;

use quorate_base::{RegionName, ZoneName};
use quorate_installation::layout::DataFolder;
use quorate_installation::region_rpc_clients::GatewayInternalRpcClients;

use crate::commands;

pub(crate) use connect::ConnectArgs;
pub(crate) use copies::{CopyRepairArgs, ScrubArgs};
pub(crate) use drill::{
    CrossRegionPromotionArgs, DrillArgs, DrillCommand, DynamoDbDrillArgs, FalseFailoverDrillArgs,
    GlobalTableDrillArgs, MultiAzDrillArgs,
};
pub(crate) use endpoint_and_firewall_args::{
    EndpointsCommand, EndpointsMoveArgs, SecurityGroupCommand, SecurityGroupSelector,
};
pub(crate) use engine::{
    EngineAddArgs, EngineArgs, EngineCommand, EngineNameAndVersion, HostFolderAndConfigOptions,
};
pub(crate) use keys_and_audit::{AuditArgs, CreateKeyArgs};
pub(crate) use prove::ProveArgs;
pub(crate) use recovery::{BackupsArgs, RestoreArgs};
pub(crate) use region::{
    RegionAndFolderOptions, RegionCommand, RegionSubcommandArgs, TokenRecipientOption,
};
pub(crate) use region_link_faults::{LinkFaultCommand, LinkFaultRegionArgs};
pub(crate) use serve::{BehindPublishedPorts, GatewayArgs, NodeDaemonArgs, RunHostArgs, UpArgs};
pub(crate) use top::TopArgs;
pub(crate) use utility_command_args::{ConsoleArgs, DoctorArgs, StartupMessageArgs, WaitArgs};

/// AWS's database services on your own machines, with the replication done for real.
#[derive(Debug, Parser)]
#[command(name = "quorate", version, propagate_version = true)]
pub(crate) struct Cli {
    #[command(subcommand)]
    command: CliCommand,
}

/// Which folder a command works on.
#[derive(Debug, Clone, Args)]
pub(crate) struct DataFolderOption {
    /// Data folder [default: /var/lib/quorate for root, else quorate in the XDG data folder]
    #[arg(long, env = "QUORATE_DATA", value_name = "DIR")]
    pub(crate) data: Option<PathBuf>,
    /// Use the temporary data folder of the running `quorate up --test`
    #[arg(long, env = "QUORATE_TEST", value_parser = clap::builder::BoolishValueParser::new())]
    pub(crate) test: bool,
}

impl DataFolderOption {
    pub(crate) fn layout(&self) -> anyhow::Result<DataFolder> {
        if self.test && self.data.is_none() {
            return quorate_installation::test_mode_folder::find_temporary();
        }
        DataFolder::new(self.data.clone())
    }
}

#[derive(Debug, Subcommand)]
enum CliCommand {
    /// Run regions of three zones and a gateway on this machine, until Ctrl-C
    Up(UpArgs),
    /// Remove all resources of a region in test mode, and run its scripts again
    Reset(DataFolderOption),
    /// Succeed if the API is ready; for health checks
    Health(DataFolderOption),
    /// Check this machine: engines, /dev/fuse, privileges, disk, ports and clocks, each with its remedy
    Doctor(DoctorArgs),
    /// Print and open a one-time link to the console, which shows the region live in a browser
    Console(ConsoleArgs),
    /// Open psql, mysql or redis-cli on a database or a cache, with its certificate and managed password
    Connect(ConnectArgs),
    /// Show zones, nodes and resources: role, zone, lag, epoch
    Status(RegionOutputArgs),
    /// Wait until all nodes are up and all copies are in sync, as between the hosts of an upgrade
    Wait(WaitArgs),
    /// Show where Sentinels listen, and the login of clients that ask them for primaries
    Sentinels(RegionOutputArgs),
    /// Show the volumes of Aurora clusters: log, protection groups, segments
    Volume(VolumeArgs),
    /// Print shell exports for the aws command line and SDKs: eval "$(quorate env)"
    Env(EnvArgs),
    /// List, kill, start, pause and resume zones of a running `quorate up`
    Zone(ZoneArgs),
    /// List, cut, delay and restore the links between regions
    #[command(subcommand)]
    Link(LinkFaultCommand),
    /// Break a live region under load and give a verdict
    Drill(DrillArgs),
    /// Break each service in temporary regions, and print a table of what its clients measured
    Prove(ProveArgs),
    /// Show the logs of a node, or of the engines of an instance, a cluster or a cache
    Logs(LogsArgs),
    /// Show each database's restorable times and its last trial restore, or what an archive holds
    Backups(BackupsArgs),
    /// Show the copies of a resource, retired ones too; rebuild one, go on from one, or open a retired one
    Copies(CopyRepairArgs),
    /// Verify a resource's copies and backups now, and have damaged ones mended
    Scrub(ScrubArgs),
    /// Rebuild regions from their archive, with every resource at its latest restorable time
    Restore(RestoreArgs),
    /// List the engines that this host runs, and add others of any version
    Engine(EngineArgs),
    /// Show which parameters of RDS's and ElastiCache's calls take effect, are only stored, or are refused
    #[command(visible_alias = "parameters")]
    Members(ParameterSupportArgs),
    /// Show a DB instance's load by wait and statement, and who blocks whom
    Top(TopArgs),
    /// Manage access keys of the API
    Keys(KeysArgs),
    /// Show who changed what, and which calls were refused
    Audit(AuditArgs),
    /// Print the certificate that clients verify database endpoints with
    Ca(CaArgs),
    /// Show the names of endpoints, and make this host resolve them
    Dns(DnsResolverSetupArgs),
    /// Move existing endpoints to floating addresses, or back
    #[command(subcommand)]
    Endpoints(EndpointsCommand),
    /// Say which sources may connect to the resources that name a security group
    #[command(subcommand)]
    SecurityGroup(SecurityGroupCommand),
    /// Run a node and a gateway, as one host of a region over several hosts
    Host(RunHostArgs),
    /// Lay out a region over several hosts, and make join tokens
    Region(RegionSubcommandArgs),
    /// Run one node of a region on this host
    Node(NodeDaemonArgs),
    /// Run a gateway on this host
    Gateway(GatewayArgs),
    /// Print the completion script of a shell
    Completions {
        /// The shell
        shell: clap_complete::Shell,
    },
    /// Write a man page for each command
    #[command(hide = true)]
    Manual {
        /// The folder for the pages
        #[arg(value_name = "DIR")]
        folder: PathBuf,
    },
    /// Print the startup message of the region that runs here
    #[command(hide = true)]
    Greet(StartupMessageArgs),
}

/// Options of commands that show a region.
#[derive(Debug, Args)]
pub(crate) struct RegionOutputArgs {
    #[command(flatten)]
    pub(crate) data: DataFolderOption,
    /// Only this region
    #[arg(long, value_name = "NAME")]
    pub(crate) region: Option<RegionName>,
    /// Print JSON
    #[arg(long)]
    pub(crate) json: bool,
}

impl RegionOutputArgs {
    /// Connects to the region that `--region` names, or else to all regions of the data folder.
    pub(crate) fn follow_regions(&self) -> anyhow::Result<Vec<GatewayInternalRpcClients>> {
        let layout = self.data.layout()?;
        layout.pick_region(self.region.clone())?;
        let wanted = layout
            .regions()
            .into_iter()
            .filter(|r| self.region.as_ref().is_none_or(|w| w == r));
        wanted
            .map(|r| GatewayInternalRpcClients::follow(&layout, &r))
            .collect()
    }
}

/// Options of `volume`.
#[derive(Debug, Args)]
pub(crate) struct VolumeArgs {
    #[command(subcommand)]
    pub(crate) command: VolumeCommand,
}

/// The subcommands of `quorate volume`.
#[derive(Debug, Subcommand)]
pub(crate) enum VolumeCommand {
    /// List the volumes of all clusters: how far each log is durable, and the health of its copies
    List(RegionOutputArgs),
    /// Show a cluster's volume: its log and how fast it grows, and every segment
    Show {
        /// The DB cluster identifier
        cluster: String,
        #[command(flatten)]
        show: RegionOutputArgs,
    },
}

/// Options of `env`.
#[derive(Debug, Args)]
pub(crate) struct EnvArgs {
    #[command(flatten)]
    pub(crate) data: DataFolderOption,
    /// Print the provider block for Terraform and OpenTofu
    #[arg(long)]
    pub(crate) terraform: bool,
    /// Point clients to https://
    #[arg(long)]
    pub(crate) tls: bool,
    /// The region that clients use unless told otherwise [default: the first]
    #[arg(long, value_name = "NAME")]
    pub(crate) region: Option<RegionName>,
}

/// Options of `zone`.
#[derive(Debug, Args)]
pub(crate) struct ZoneArgs {
    #[command(subcommand)]
    pub(crate) command: ZoneCommand,
}

/// The subcommands of `quorate zone`.
#[derive(Debug, Subcommand)]
pub(crate) enum ZoneCommand {
    /// Show each node: running, paused or down
    List(ZoneListArgs),
    /// Send SIGKILL to the zone's nodes and all their engines at once
    Kill(ZoneNameArgs),
    /// Start the zone's nodes again
    Start(ZoneNameArgs),
    /// Send SIGSTOP to the zone's nodes and all their engines
    Pause(ZoneNameArgs),
    /// Send SIGCONT to the zone's nodes and all their engines
    Resume(ZoneNameArgs),
}

/// Options of `zone list`.
#[derive(Debug, Args)]
pub(crate) struct ZoneListArgs {
    #[command(flatten)]
    pub(crate) data: DataFolderOption,
    /// Print JSON
    #[arg(long)]
    pub(crate) json: bool,
}

/// A zone, as in us-east-1a.
#[derive(Debug, Args)]
pub(crate) struct ZoneNameArgs {
    /// The zone, as in us-east-1a
    pub(crate) zone: ZoneName,
    #[command(flatten)]
    pub(crate) data: DataFolderOption,
    /// Print JSON
    #[arg(long)]
    pub(crate) json: bool,
}

/// Options of `logs`.
#[derive(Debug, Args)]
pub(crate) struct LogsArgs {
    /// A node (us-east-1a-1), a DB instance, a DB cluster or a cache [default: all nodes]
    pub(crate) of: Option<String>,
    #[command(flatten)]
    pub(crate) data: DataFolderOption,
    /// Lines from the end of each log
    #[arg(long, short = 'n', value_name = "N", default_value_t = 50)]
    pub(crate) lines: usize,
    /// Keep printing new lines, until Ctrl-C
    #[arg(long, short)]
    pub(crate) follow: bool,
}

/// Options of `members`.
#[derive(Debug, Args)]
pub(crate) struct ParameterSupportArgs {
    /// An action, such as CreateDBInstance [default: all]
    pub(crate) action: Option<String>,
    /// Print JSON
    #[arg(long)]
    pub(crate) json: bool,
    /// Print the manual's table of request parameters that are only stored
    #[arg(long, hide = true)]
    pub(crate) markdown: bool,
}

/// Options of `keys`.
#[derive(Debug, Args)]
pub(crate) struct KeysArgs {
    #[command(subcommand)]
    pub(crate) command: KeysCommand,
}

/// The subcommands of `quorate keys`.
#[derive(Debug, Subcommand)]
pub(crate) enum KeysCommand {
    /// Create an access key and print it; its secret is shown only once
    Create(CreateKeyArgs),
    /// List the access keys, without their secrets
    List(RegionOutputArgs),
    /// Delete an access key
    Delete {
        /// The access key id
        id: String,
        #[command(flatten)]
        show: RegionOutputArgs,
    },
}

/// Options of `ca`.
#[derive(Debug, Args)]
pub(crate) struct CaArgs {
    #[command(flatten)]
    pub(crate) data: DataFolderOption,
    /// The region whose certificate to print [default: the first]
    #[arg(long, value_name = "NAME")]
    pub(crate) region: Option<RegionName>,
}

/// Options of `dns`.
#[derive(Debug, Args)]
pub(crate) struct DnsResolverSetupArgs {
    #[command(flatten)]
    pub(crate) data: DataFolderOption,
    /// Make this host resolve the names [default: by systemd-resolved where it runs, else by /etc/hosts]
    #[arg(long, value_name = "HOW", num_args = 0..=1, require_equals = true)]
    pub(crate) install: Option<Option<DnsMechanism>>,
    /// Undo --install
    #[arg(long, conflicts_with = "install")]
    pub(crate) remove: bool,
}

/// The mechanism by which a host resolves endpoints' DNS names.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub(crate) enum DnsMechanism {
    /// systemd-resolved asks the gateway
    Resolved,
    /// Lines in /etc/hosts, which the gateway keeps up to date
    Hosts,
    /// A resolver that you have set up yourself
    Own,
}

/// Parses the command line and runs the command.
pub(crate) fn run() -> ExitCode {
    let cli = Cli::parse();
    let filter =
        EnvFilter::try_from_env("QUORATE_LOG").unwrap_or_else(|_| default_filter(&cli.command));
    let log = crate::logging::start(filter);
    if matches!(cli.command, CliCommand::Up(_) | CliCommand::Gateway(_)) {
        crate::cpu_priority::claim_share_as_service();
    }
    let runtime = match tokio::runtime::Builder::new_multi_thread()
        .enable_all()
        .build()
    {
        Ok(runtime) => runtime,
        Err(e) => {
            tracing::error!(error = %e, "the runtime cannot start");
            return ExitCode::FAILURE;
        }
    };
    let result = runtime.block_on(dispatch(cli.command));
    // Flush the log first, so that an error is the last line printed.
    drop(log);
    match result {
        Ok(code) => code,
        Err(e) => {
            use std::io::Write;
            let _ = writeln!(std::io::stderr(), "quorate: {e:#}");
            ExitCode::FAILURE
        }
    }
}

/// The default log filter: servers log their activity, other commands only problems.
fn default_filter(command: &CliCommand) -> EnvFilter {
    EnvFilter::new(match command {
        CliCommand::Host(_) => {
            "info,openraft=off,quorate_region::transport=warn,quorate_gateway=warn,fjall=warn,lsm_tree=warn"
        }
        CliCommand::Node(_) => {
            "info,openraft=off,quorate_region::transport=warn,fjall=warn,lsm_tree=warn"
        }
        CliCommand::Up(_) | CliCommand::Gateway(_) => {
            "warn,openraft=error,quorate::journal=info,quorate_proxy=info,quorate_proxies=info"
        }
        _ => "error",
    })
}

async fn dispatch(command: CliCommand) -> anyhow::Result<ExitCode> {
    match command {
        CliCommand::Up(args) => crate::up::run_up(args).await?,
        CliCommand::Reset(data) => commands::reset(data).await?,
        CliCommand::Health(data) => commands::health(data).await?,
        CliCommand::Host(args) => commands::host(args).await?,
        CliCommand::Doctor(args) => return commands::doctor(args).await,
        CliCommand::Console(args) => commands::console(args).await?,
        CliCommand::Greet(args) => commands::greet(args).await?,
        CliCommand::Wait(args) => commands::wait(args).await?,
        CliCommand::Completions { shell } => commands::completions(shell)?,
        CliCommand::Manual { folder } => commands::manual(&folder)?,
        CliCommand::Sentinels(args) => commands::show_sentinels(args).await?,
        CliCommand::Status(args) => commands::show_status(args).await?,
        CliCommand::Volume(args) => commands::volume(args).await?,
        CliCommand::Env(args) => commands::env(&args).await?,
        CliCommand::Zone(args) => commands::zone(args).await?,
        CliCommand::Endpoints(command) => commands::endpoints(command).await?,
        CliCommand::SecurityGroup(command) => commands::security_group(command).await?,
        CliCommand::Link(command) => commands::link(command).await?,
        CliCommand::Drill(args) => return commands::drill(args).await,
        CliCommand::Prove(args) => return Ok(commands::prove(args).await),
        CliCommand::Logs(args) => commands::logs(args).await?,
        CliCommand::Backups(args) => commands::show_backups(args).await?,
        CliCommand::Copies(args) => commands::copies(args).await?,
        CliCommand::Scrub(args) => commands::scrub(args).await?,
        CliCommand::Restore(args) => commands::restore(args).await?,
        CliCommand::Engine(args) => commands::engine(args).await?,
        CliCommand::Members(args) => commands::members(&args)?,
        CliCommand::Connect(args) => commands::connect(args).await?,
        CliCommand::Top(args) => commands::top(args).await?,
        CliCommand::Audit(args) => commands::audit(args).await?,
        CliCommand::Keys(args) => commands::keys(args).await?,
        CliCommand::Ca(args) => commands::ca(&args)?,
        CliCommand::Dns(args) => commands::dns(&args).await?,
        CliCommand::Region(args) => commands::region(args).await?,
        CliCommand::Node(args) => commands::node(args).await?,
        CliCommand::Gateway(args) => commands::gateway(args).await?,
    }
    Ok(ExitCode::SUCCESS)
}
