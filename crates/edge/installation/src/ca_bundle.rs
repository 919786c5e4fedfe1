//! The file for `AWS_CA_BUNDLE`. That variable replaces a client's roots, so the file also has those that it trusted before.

use std::collections::BTreeSet;
use std::fs::{File, Permissions};
use std::io::Write;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use anyhow::Context;
use pem::{EncodeConfig, LineEnding, Pem};

use quorate_region::ProcessTlsIdentity;

use crate::api_tls_settings::read_pem;
use crate::layout::DataFolder;

const TAG: &str = "CERTIFICATE";

/// The certificates of a PEM text, without any private key beside them.
pub(crate) fn certificates(text: &str) -> anyhow::Result<Vec<Vec<u8>>> {
    let blocks = pem::parse_many(text)?.into_iter();
    Ok(blocks
        .filter(|block| block.tag() == TAG)
        .map(Pem::into_contents)
        .collect())
}

/// Writes the CA bundle unless it exists. Its name derives from its content, so one shell's bundle never overwrites another's.
pub fn write(layout: &DataFolder) -> anyhow::Result<PathBuf> {
    let mut roots = BTreeSet::from_iter(trusted_so_far()?);
    for region in layout.regions() {
        roots.extend(certificates(
            ProcessTlsIdentity::load(&layout.own_identity(&region)?)?.root_pem(),
        )?);
    }
    if let Some(files) = layout.running().and_then(|running| running.tls.files) {
        roots.extend(certificates(&read_pem(&files.certificate)?)?);
    }
    let blocks = Vec::from_iter(roots.into_iter().map(|root| Pem::new(TAG, root)));
    let text =
        pem::encode_many_config(&blocks, EncodeConfig::new().set_line_ending(LineEnding::LF));
    let file = layout.root().join(format!(
        "ca-bundle-{:016x}.pem",
        xxhash_rust::xxh3::xxh3_64(text.as_bytes())
    ));
    if !file.exists() {
        publish(&file, &text).with_context(|| format!("cannot write {}", file.display()))?;
    }
    Ok(file)
}

fn trusted_so_far() -> anyhow::Result<Vec<Vec<u8>>> {
    // Ignore a missing file: `AWS_CA_BUNDLE` may still name the bundle of a deleted temporary region.
    if let Some(own) = std::env::var_os("AWS_CA_BUNDLE")
        .map(PathBuf::from)
        .filter(|file| file.is_file())
    {
        return certificates(&read_pem(&own)?);
    }
    let found = rustls_native_certs::load_native_certs();
    for error in &found.errors {
        tracing::warn!(%error, "some of this host's certificate authorities cannot be read");
    }
    Ok(found.certs.iter().map(|root| root.to_vec()).collect())
}

/// Writes a file atomically, and readable by every account: `sudo quorate env` prints the path for an ordinary user.
fn publish(file: &Path, text: &str) -> std::io::Result<()> {
    let draft = file.with_extension(format!("{:x}", rand::random::<u64>()));
    let mut open = File::create_new(&draft)?;
    open.write_all(text.as_bytes())?;
    open.set_permissions(Permissions::from_mode(0o644))?;
    open.sync_all()?;
    std::fs::rename(draft, file)
}
