//! `engine list`.

use std::path::PathBuf;

use serde::Serialize;

use quorate_installation::config::InstallationConfig;

use super::open;
use crate::cli::HostFolderAndConfigOptions;
use crate::output::{print_json, print_table};

/// One row of `quorate engine list`: an engine that this host can run.
#[derive(Debug, Serialize)]
struct EngineRow {
    engine: &'static str,
    version: String,
    /// The engine's location: a folder of the host, or the root file system that was added.
    place: PathBuf,
    /// The container image that the engine's root file system was unpacked from.
    image: Option<String>,
    added: bool,
}

/// Lists the engines that nodes on this host can run.
pub(super) fn list(host: &HostFolderAndConfigOptions, json: bool) -> anyhow::Result<()> {
    let (_, engines) = open(host, &InstallationConfig::load(host.config.as_deref())?)?;
    let added = &engines.known;
    let rows: Vec<EngineRow> = engines
        .all(added)?
        .into_iter()
        .map(|found| EngineRow {
            engine: found.engine,
            image: found.entry(added).and_then(|entry| entry.image.clone()),
            added: found.root.is_some(),
            place: found.root.unwrap_or(found.program),
            version: found.version,
        })
        .collect();
    if json {
        return print_json(&rows);
    }
    let line = |row: &EngineRow| {
        let source = match (&row.image, row.added) {
            (Some(image), _) => image.clone(),
            (None, true) => String::from("root"),
            (None, false) => String::from("host"),
        };
        let place = row.place.display().to_string();
        [row.engine.to_owned(), row.version.clone(), source, place]
    };
    print_table(
        ["ENGINE", "VERSION", "FROM", "PLACE"],
        rows.iter().map(line).collect(),
    );
    Ok(())
}
