//! The command line of `prove`.

use std::path::PathBuf;

use clap::Args;
use clap::builder::{PossibleValuesParser, TypedValueParser};

use quorate_drills::ProveScenario;

/// Options of `prove`.
#[derive(Debug, Args)]
pub(crate) struct ProveArgs {
    /// Run only these rows of the table
    #[arg(long, value_name = "ROW,...", value_delimiter = ',', value_parser = rows())]
    pub(crate) only: Vec<ProveScenario>,
    /// Seconds that clients work before each fault, during it and after it
    #[arg(long, value_name = "N", default_value_t = 8, value_parser = clap::value_parser!(u64).range(1..=600))]
    pub(crate) seconds: u64,
    /// Configuration file of the temporary regions (TOML)
    #[arg(long, value_name = "FILE")]
    pub(crate) config: Option<PathBuf>,
    /// Also write the table as a self-contained web page
    #[arg(long, value_name = "FILE")]
    pub(crate) html: Option<PathBuf>,
    /// Print JSON
    #[arg(long)]
    pub(crate) json: bool,
}

fn rows() -> impl TypedValueParser<Value = ProveScenario> {
    PossibleValuesParser::new(ProveScenario::ALL.map(ProveScenario::name))
        .try_map(|name| name.parse::<ProveScenario>())
}
