//! The command line of `link`.

use clap::{Args, Subcommand};
use jiff::SignedDuration;

use quorate_base::RegionName;
use quorate_installation::region_link_setup::DELAY_MS_MAX;

use crate::cli::{DataFolderOption, RegionOutputArgs};

/// Commands for the links between regions.
#[derive(Debug, Subcommand)]
pub(crate) enum LinkFaultCommand {
    /// Show each direction: open, cut or slow
    List(RegionOutputArgs),
    /// Block all writes between two regions
    Cut(LinkFaultRegionArgs),
    /// Delay each message between two regions
    Delay {
        /// The delay in each direction, as in 200ms or 2s
        #[arg(value_name = "TIME", value_parser = delay_ms)]
        delay_ms: u64,
        #[command(flatten)]
        ends: LinkFaultRegionArgs,
    },
    /// Remove any cut and delay between two regions
    Restore(LinkFaultRegionArgs),
}

/// Two regions.
#[derive(Debug, Args)]
pub(crate) struct LinkFaultRegionArgs {
    /// A region, as in us-east-1
    pub(crate) from: RegionName,
    /// The other region
    pub(crate) to: RegionName,
    /// Change only the direction from the first region to the second
    #[arg(long)]
    pub(crate) one_way: bool,
    #[command(flatten)]
    pub(crate) data: DataFolderOption,
    /// Print JSON
    #[arg(long)]
    pub(crate) json: bool,
}

fn delay_ms(text: &str) -> Result<u64, &'static str> {
    let millis = text
        .parse::<SignedDuration>()
        .ok()
        .and_then(|time| u64::try_from(time.as_millis()).ok());
    millis
        .filter(|millis| *millis <= DELAY_MS_MAX)
        .ok_or("give a time with its unit, from 0ms to 60s")
}
