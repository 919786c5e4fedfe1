//! The account and the confinement of a node's engines.

use std::path::Path;

use anyhow::Context;

use quorate_archive::ArchiveConfig;
use quorate_engines::fscrypt::{FolderEncryptionState, encryption_of};
use quorate_engines::guard::EngineGuardProgram;
use quorate_engines::{EngineOsAccount, SandboxMechanisms, SandboxSettings};
use quorate_installation::config::InstallationConfig;
use quorate_installation::data_key::RootKeySource;
use quorate_installation::layout::DataFolder;

/// The OS account that runs the engines of the node in `folder`. The confinement mechanisms in use are recorded for `quorate
/// doctor`, which may have other privileges.
pub(crate) fn engine_account(
    folder: &Path,
    config: &InstallationConfig,
) -> anyhow::Result<EngineOsAccount> {
    let mut account = EngineOsAccount::resolve(Some(&config.engine_account))?;
    account.shut_out_others(folder)?;
    account.can_reach(folder)?;
    let node = std::path::absolute(folder)?;
    let data = node
        .ancestors()
        .find(|above| above.ends_with("regions"))
        .and_then(Path::parent);
    let mut hidden: Vec<_> = data
        .into_iter()
        .chain(config.file.as_deref())
        .map(Path::to_path_buf)
        .collect();
    if let Some(ArchiveConfig::Folder(archive)) = &config.archive {
        hidden.push(archive.clone());
    }
    for source in [&config.root_key, &config.former_root_key] {
        if let Some(RootKeySource::File(key)) = source {
            hidden.push(key.clone());
        }
    }
    let mechanisms = account.confine(SandboxSettings {
        mechanisms: SandboxMechanisms::probe(&EngineGuardProgram::own())
            .context("cannot find out how to confine engines")?,
        node,
        readable: config.engine_read_paths.clone(),
        hidden,
    });
    tracing::info!(?mechanisms, gaps = ?mechanisms.gaps(), "the confinement of engines");
    if let Err(error) = std::fs::write(
        DataFolder::confinement_note(folder),
        serde_json::to_vec(&mechanisms)?,
    ) {
        tracing::warn!(%error, "the doctor will not know how engines are confined");
    }
    Ok(account)
}

/// Whether the node in `folder` must refuse encrypted resources: the configuration requires encrypted storage, and its file system
/// is not known to support that.
pub(crate) fn refuses_encrypted(folder: &Path, config: &InstallationConfig) -> bool {
    config.require_sealed_storage
        && !matches!(
            encryption_of(folder),
            Ok(FolderEncryptionState::Plain | FolderEncryptionState::Encrypted)
        )
}
