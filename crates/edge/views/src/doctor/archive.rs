//! The checks of `quorate doctor` on the backup archive: whether it would survive the loss of the data folder, and could be
//! decrypted then.

use std::os::unix::fs::MetadataExt;
use std::path::Path;

use quorate_archive::ArchiveConfig;
use quorate_installation::config::InstallationConfig;
use quorate_installation::layout::DataFolder;
use quorate_installation::region_rpc_clients::GatewayInternalRpcClients;
use quorate_recovery::{ArchiveKeyPresence, key_state};

use crate::doctor::DoctorFinding;

fn device_of(path: &Path) -> Option<u64> {
    path.ancestors()
        .find_map(|folder| Some(folder.metadata().ok()?.dev()))
}

/// Checks whether the archive would survive the loss of the data folder's disk. None on a node-only host without a configured
/// archive.
pub(super) fn place(
    layout: &DataFolder,
    config: &InstallationConfig,
    has_node_alone: bool,
) -> Option<DoctorFinding> {
    const CHECK: &str = "archive";
    let folder = match &config.archive {
        Some(ArchiveConfig::S3(s3)) => {
            return Some(DoctorFinding::ok(
                CHECK,
                format!("It is the bucket {}.", s3.bucket),
            ));
        }
        Some(ArchiveConfig::Folder(folder)) => folder.clone(),
        None if has_node_alone => return None,
        None => layout.archive(),
    };
    let name = folder.display();
    Some(if device_of(&folder) == device_of(layout.root()) {
        let found =
            format!("{name} shares its disk with the data folder, so one failure loses both.");
        DoctorFinding::warning(
            CHECK,
            found,
            "Set `archive` in the configuration to another disk or a bucket.",
        )
    } else {
        DoctorFinding::ok(
            CHECK,
            format!("{name} is on another file system than the data folder."),
        )
    })
}

pub(super) async fn key(
    layout: &DataFolder,
    region: &GatewayInternalRpcClients,
) -> anyhow::Result<DoctorFinding> {
    const CHECK: &str = "archive key";
    const REMEDY: &str =
        "Run `quorate region archive-key` where the region was made, and keep that file elsewhere.";
    let path = layout.archive_key();
    let name = region.name();
    let file = path.display();
    Ok(match key_state(layout, &region.remote.catalog()).await? {
        ArchiveKeyPresence::None => DoctorFinding::warning(
            CHECK,
            format!("{name} has no key, so it cannot come back from its archive."),
            REMEDY,
        ),
        ArchiveKeyPresence::Differs => {
            DoctorFinding::warning(CHECK, format!("{file} is not the key of {name}."), REMEDY)
        }
        ArchiveKeyPresence::Here => {
            DoctorFinding::ok(CHECK, format!("It is {file}. Keep a copy elsewhere."))
        }
        ArchiveKeyPresence::Elsewhere => DoctorFinding::ok(
            CHECK,
            format!("{name} has one, which is not in this folder."),
        ),
    })
}
