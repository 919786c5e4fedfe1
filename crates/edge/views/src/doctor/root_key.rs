//! Checks whether a root key protects the data folder, or whether a stolen copy could be read.

use quorate_installation::data_key::has_root_key;
use quorate_installation::layout::DataFolder;

use crate::doctor::DoctorFinding;

const CHECK: &str = "root key";

/// Checks whether a root key protects the nodes' data keys. None on a host where no node has run.
pub(super) fn root_key(layout: &DataFolder) -> Option<DoctorFinding> {
    let nodes = layout
        .regions()
        .into_iter()
        .flat_map(|region| layout.nodes(&region));
    let all_have_one = nodes
        .filter_map(|node| has_root_key(&layout.node(&node)))
        .min()?;
    Some(if !all_have_one {
        DoctorFinding::warning(
            CHECK,
            "There is none, so the keys of encrypted data lie beside that data.",
            "Set `root_key` in the configuration, and restart.",
        )
    } else if layout.archive_key().exists() {
        DoctorFinding::warning(
            CHECK,
            "It encrypts the nodes' data keys, but the key of the backups lies in the data folder.",
            format!("Move {} to a safe place.", layout.archive_key().display()),
        )
    } else {
        DoctorFinding::ok(CHECK, "It encrypts the nodes' data keys.")
    })
}
