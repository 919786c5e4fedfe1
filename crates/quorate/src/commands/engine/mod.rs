//! `quorate engine`: adds, lists and removes engine versions besides those installed on the host.

mod add;
mod list;
mod remove;
mod test_run;

use quorate_engines::{EngineOsAccount, EngineVersionStore};
use quorate_installation::config::InstallationConfig;
use quorate_installation::layout::DataFolder;

use crate::cli::{EngineArgs, EngineCommand, HostFolderAndConfigOptions};
use crate::engines::HostEngineFinder;

/// Lists the engines of this host, adds some or removes one.
pub(crate) async fn engine(args: EngineArgs) -> anyhow::Result<()> {
    match args.command {
        EngineCommand::List { host, json } => list::list(&host, json),
        EngineCommand::Add(args) => add::add(args).await,
        EngineCommand::Remove {
            engine,
            force,
            host,
        } => remove::remove(&host, &engine, force).await,
    }
}

/// Opens the host's data folder, and loads the engine versions that are available on the host.
fn open(
    host: &HostFolderAndConfigOptions,
    config: &InstallationConfig,
) -> anyhow::Result<(DataFolder, HostEngineFinder)> {
    let layout = host.data.layout()?;
    let account = EngineOsAccount::resolve(Some(&config.engine_account))?;
    let store = EngineVersionStore::new(layout.engines());
    let known = store.list()?;
    let engines = HostEngineFinder::new(config, account, store, known);
    Ok((layout, engines))
}
