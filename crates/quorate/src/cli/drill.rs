//! The command line of `drill`.

use std::path::PathBuf;

use clap::{Args, Subcommand};

use crate::cli::DataFolderOption;

/// Options of `drill`.
#[derive(Debug, Args)]
pub(crate) struct DrillArgs {
    #[command(subcommand)]
    pub(crate) command: DrillCommand,
}

/// Which drill.
#[derive(Debug, Subcommand)]
pub(crate) enum DrillCommand {
    /// Kill the zone of a Multi-AZ primary while clients write
    MultiAz(MultiAzDrillArgs),
    /// Kill the zone of an Aurora cluster's writer while clients write
    Aurora(MultiAzDrillArgs),
    /// Kill the zone that leads a DynamoDB table while clients read and write it
    #[command(name = "dynamodb")]
    DynamoDb(DynamoDbDrillArgs),
    /// Cut the links between regions while clients write the same items of a global table in each
    Global(GlobalTableDrillArgs),
    /// Kill a whole region while clients write to an instance, and promote its read replica in another region
    Region(CrossRegionPromotionArgs),
    /// Keep the machine busy, and check that a lightly loaded region stays stable and still replaces a paused zone
    Calm(FalseFailoverDrillArgs),
    /// Raise and lower the load of a table with auto scaling in a temporary region, and plot capacity beside use
    Scaling {
        /// Print JSON
        #[arg(long)]
        json: bool,
    },
}

/// Options of `drill calm`.
#[derive(Debug, Args)]
pub(crate) struct FalseFailoverDrillArgs {
    #[command(flatten)]
    pub(crate) data: DataFolderOption,
    /// Configuration file of the region (TOML)
    #[arg(long, value_name = "FILE")]
    pub(crate) config: Option<PathBuf>,
    /// Run the drill in a temporary region, which is removed afterwards
    #[arg(long)]
    pub(crate) own: bool,
    /// Seconds that the region must stay stable
    #[arg(long, value_name = "N", default_value_t = 600, value_parser = clap::value_parser!(u64).range(1..=86_400))]
    pub(crate) seconds: u64,
    /// How many other regions run drills at the same time
    #[arg(long, value_name = "N", default_value_t = 3, value_parser = clap::value_parser!(u32).range(0..=16))]
    pub(crate) beside: u32,
    /// Print JSON
    #[arg(long)]
    pub(crate) json: bool,
}

/// Options of `drill dynamodb`.
#[derive(Debug, Args)]
pub(crate) struct DynamoDbDrillArgs {
    #[command(flatten)]
    pub(crate) data: DataFolderOption,
    /// Run the drill in a temporary region, which is removed afterwards
    #[arg(long)]
    pub(crate) own: bool,
    /// How many clients read and write
    #[arg(long, value_name = "N", default_value_t = 8, value_parser = clap::value_parser!(u32).range(1..=256))]
    pub(crate) clients: u32,
    /// The fault to inject at the leader: kill-zone, kill-node, pause-zone, pause-node or none
    #[arg(long, value_name = "FAULT", default_value = "kill-zone")]
    pub(crate) fault: OptionalFaultArg,
    /// Seconds that clients work before the fault, during it and after it
    #[arg(long, value_name = "N", default_value_t = 5, value_parser = clap::value_parser!(u64).range(1..=600))]
    pub(crate) seconds: u64,
    /// Seed for the clients' random operations [default: a new seed, which is printed]
    #[arg(long, value_name = "N")]
    pub(crate) seed: Option<u64>,
    /// Send strong reads as eventual reads, to check that the drill detects it
    #[arg(long)]
    pub(crate) broken_reads: bool,
    /// Print JSON
    #[arg(long)]
    pub(crate) json: bool,
}

/// A fault, or the word `none`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct OptionalFaultArg(pub(crate) Option<quorate_drills::DrillFaultKind>);

impl std::str::FromStr for OptionalFaultArg {
    type Err = String;

    fn from_str(text: &str) -> Result<OptionalFaultArg, String> {
        if text == "none" {
            return Ok(OptionalFaultArg(None));
        }
        match text.parse()? {
            quorate_drills::DrillFaultKind::KillEngine => {
                Err(String::from("a DynamoDB table has no engine to kill"))
            }
            fault => Ok(OptionalFaultArg(Some(fault))),
        }
    }
}

/// Options of `drill multi-az` and `drill aurora`.
#[derive(Debug, Args)]
pub(crate) struct MultiAzDrillArgs {
    #[command(flatten)]
    pub(crate) data: DataFolderOption,
    /// Run the drill in a temporary region, which is removed afterwards
    #[arg(long)]
    pub(crate) own: bool,
    /// How many clients write
    #[arg(long, value_name = "N", default_value_t = 8, value_parser = clap::value_parser!(u32).range(1..=256))]
    pub(crate) clients: u32,
    /// The engine: postgres, mysql or mariadb
    #[arg(long, value_name = "ENGINE", default_value_t)]
    pub(crate) engine: quorate_drills::DrillEngine,
    /// The fault to inject at the primary: kill-zone, kill-node, kill-engine, pause-zone or pause-node
    #[arg(long, value_name = "FAULT", default_value_t = quorate_drills::DrillFaultKind::KillZone)]
    pub(crate) fault: quorate_drills::DrillFaultKind,
    /// Seconds that clients write before the fault, that the fault lasts, and that clients write at the end
    #[arg(long, value_name = "N", default_value_t = 3, value_parser = clap::value_parser!(u64).range(1..=600))]
    pub(crate) seconds: u64,
    /// Configuration file of the region (TOML)
    #[arg(long, value_name = "FILE")]
    pub(crate) config: Option<PathBuf>,
    /// Print JSON
    #[arg(long)]
    pub(crate) json: bool,
}

/// Options of `drill region`.
#[derive(Debug, Args)]
pub(crate) struct CrossRegionPromotionArgs {
    #[command(flatten)]
    pub(crate) data: DataFolderOption,
    /// Run the drill in two temporary regions, which are removed afterwards
    #[arg(long)]
    pub(crate) own: bool,
    /// How many clients write
    #[arg(long, value_name = "N", default_value_t = 8, value_parser = clap::value_parser!(u32).range(1..=256))]
    pub(crate) clients: u32,
    /// The instance's engine: postgres, mysql or mariadb
    #[arg(long, value_name = "ENGINE", default_value_t)]
    pub(crate) engine: quorate_drills::DrillEngine,
    /// Seconds that clients write before the first region is killed
    #[arg(long, value_name = "N", default_value_t = 3, value_parser = clap::value_parser!(u64).range(1..=600))]
    pub(crate) seconds: u64,
    /// Configuration file of the regions (TOML)
    #[arg(long, value_name = "FILE")]
    pub(crate) config: Option<PathBuf>,
    /// Print JSON
    #[arg(long)]
    pub(crate) json: bool,
}

/// Options of `drill global`.
#[derive(Debug, Args)]
pub(crate) struct GlobalTableDrillArgs {
    #[command(flatten)]
    pub(crate) data: DataFolderOption,
    /// Run the drill in two temporary regions, which are removed afterwards
    #[arg(long)]
    pub(crate) own: bool,
    /// How many clients write in each region
    #[arg(long, value_name = "N", default_value_t = 4, value_parser = clap::value_parser!(u32).range(1..=256))]
    pub(crate) clients: u32,
    /// Seconds that the links are cut
    #[arg(long, value_name = "N", default_value_t = 5, value_parser = clap::value_parser!(u64).range(1..=600))]
    pub(crate) seconds: u64,
    /// Print JSON, with the region that won each item
    #[arg(long)]
    pub(crate) json: bool,
}
