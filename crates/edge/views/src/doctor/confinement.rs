//! Checks of how engines are kept apart, and whether their files can be encrypted.

use quorate_engines::SandboxMechanisms;
use quorate_engines::fscrypt::{FolderEncryptionState, encryption_of};
use quorate_engines::guard::EngineGuardProgram;
use quorate_folders::REMEDY;
use quorate_installation::config::InstallationConfig;
use quorate_installation::layout::DataFolder;

use super::DoctorFinding;
use super::privileges::nearest_existing;

/// Checks the sandboxing mechanisms that this host's nodes found at their last start. If no node has run, probes those available to
/// this process.
pub(super) fn confinement(layout: &DataFolder) -> DoctorFinding {
    const CHECK: &str = "confinement";
    const REMEDY: &str = "Run Quorate as root, or allow user namespaces on Linux 6.12 or later. See docs/reference/confinement.md.";
    let nodes = layout
        .regions()
        .into_iter()
        .flat_map(|region| layout.nodes(&region));
    // Ignore unreadable files here: another check reports a data folder that cannot be read.
    let notes = nodes
        .filter_map(|node| std::fs::read(DataFolder::confinement_note(&layout.node(&node))).ok());
    let noted = notes.filter_map(|note| serde_json::from_slice::<SandboxMechanisms>(&note).ok());
    let weakest = noted.max_by_key(|mechanisms| mechanisms.gaps().len());
    let mechanisms =
        match weakest.map_or_else(|| SandboxMechanisms::probe(&EngineGuardProgram::own()), Ok) {
            Ok(mechanisms) => mechanisms,
            Err(error) => {
                return DoctorFinding::problem(
                    CHECK,
                    format!("A guard cannot be run: {error}."),
                    "Mount /proc.",
                );
            }
        };
    let list = |wanted: bool| {
        let named = mechanisms
            .named()
            .into_iter()
            .filter(|(_, has)| *has == wanted);
        named.map(|(name, _)| name).collect::<Vec<_>>().join(", ")
    };
    let mut found = format!("In force: {}.", list(true));
    if !list(false).is_empty() {
        found += &format!(" Not available: {}.", list(false));
    }
    match mechanisms.gaps().join(", ").as_str() {
        "" => DoctorFinding::ok(CHECK, found),
        gaps => DoctorFinding::warning(
            CHECK,
            format!("{found} An engine can reach other resources' {gaps}."),
            REMEDY,
        ),
    }
}

/// Checks whether the file system can encrypt engines' files. It warns only if the configuration requires that, since nodes warn
/// of each unencrypted resource.
pub(super) fn encryption(layout: &DataFolder, config: &InstallationConfig) -> DoctorFinding {
    const CHECK: &str = "engine files";
    let lack = match encryption_of(nearest_existing(layout.root())) {
        Ok(FolderEncryptionState::Plain | FolderEncryptionState::Encrypted) => {
            return DoctorFinding::ok(
                CHECK,
                "The file system encrypts those of encrypted resources.",
            );
        }
        Ok(FolderEncryptionState::Unsupported) => {
            String::from("The file system cannot encrypt them.")
        }
        Err(error) => format!("It is unknown whether the file system can encrypt them: {error}."),
    };
    match config.require_sealed_storage {
        true => DoctorFinding::warning(
            CHECK,
            format!("{lack} Encrypted resources are refused."),
            REMEDY,
        ),
        false => DoctorFinding::ok(CHECK, format!("{lack} Only encrypted resources need that.")),
    }
}
