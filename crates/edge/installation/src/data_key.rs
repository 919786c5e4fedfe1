//! A node's data key, which encrypts its stores, and the host's root key, which encrypts the data key.
//!
//! Invariant: a root key that is wrong or missing changes nothing, and an encrypted store never gets another data key.

use std::io::{ErrorKind, Read};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use anyhow::{Context, bail, ensure};
use serde::{Deserialize, Serialize};

use quorate_cipher::{EncryptionKey, EncryptionMarkerFile};
use quorate_engines::fscrypt::encrypt_folder;
use quorate_region::write_secret;

use crate::config::InstallationConfig;

const FILE: &str = "data.key";
const WRAPPED: &[u8] = b"quorate-wrapped-key 1\n";
/// The context for deriving a key from the root key. That may be the archive's key too, so it is never used directly.
const FOR_DATA_KEYS: &[u8] = b"data keys";
const FOR_TABLES: &[u8] = b"the folder of tables";
const TEXT_BYTES_MAX: u64 = 4_096;
/// Timeout of the key command in seconds. It may wait for a server or a person.
const COMMAND_TIMEOUT: &str = "60";

/// Where a root key comes from.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum RootKeySource {
    /// The root key is read from this file.
    File(PathBuf),
    /// The systemd credential of this name.
    Credential(String),
    /// The output of a program with its arguments. No shell reads them.
    Command(Vec<String>),
}

impl RootKeySource {
    fn read(&self) -> anyhow::Result<EncryptionKey> {
        match self {
            RootKeySource::File(path) => std::fs::File::open(path)
                .map_err(Into::into)
                .and_then(key_in)
                .with_context(|| path.display().to_string()),
            RootKeySource::Credential(name) => {
                let folder = std::env::var_os("CREDENTIALS_DIRECTORY").with_context(|| format!("systemd has passed no credentials: the unit needs LoadCredential={name}:FILE"))?;
                RootKeySource::File(Path::new(&folder).join(name)).read()
            }
            RootKeySource::Command(words) => {
                let program = words.first().context("the command is empty")?;
                let mut child = Command::new("timeout")
                    .args(["--kill-after=1", COMMAND_TIMEOUT])
                    .args(words)
                    .stdin(Stdio::null())
                    .stdout(Stdio::piped())
                    .spawn()?;
                let key = key_in(child.stdout.take().expect("it is piped"));
                let status = child.wait()?;
                ensure!(
                    status.success(),
                    "`{program}` failed, or took over {COMMAND_TIMEOUT} s ({status})"
                );
                key.with_context(|| format!("the output of `{program}`"))
            }
        }
    }
}

fn key_in(from: impl Read) -> anyhow::Result<EncryptionKey> {
    let mut bytes = Vec::new();
    from.take(TEXT_BYTES_MAX).read_to_end(&mut bytes)?;
    Ok(String::from_utf8_lossy(&bytes).parse()?)
}

/// The root keys that a configuration names.
#[derive(Default)]
pub struct RootKeys {
    current: Option<EncryptionKey>,
    former: Option<EncryptionKey>,
}

impl RootKeys {
    /// Reads the configured root keys. Blocks.
    pub fn of(config: &InstallationConfig) -> anyhow::Result<RootKeys> {
        let read = |source: &Option<RootKeySource>, setting: &str| {
            let key = source
                .as_ref()
                .map(RootKeySource::read)
                .transpose()
                .with_context(|| format!("cannot read `{setting}`"))?;
            anyhow::Ok(key.map(|key| key.derive(FOR_DATA_KEYS)))
        };
        Ok(RootKeys {
            current: read(&config.root_key, "root_key")?,
            former: read(&config.former_root_key, "former_root_key")?,
        })
    }

    /// Checks that one of the configured root keys decrypts the data key in this node folder. Changes nothing.
    pub fn check(&self, node: &Path) -> anyhow::Result<()> {
        self.open(node).map(drop)
    }

    /// The data key of a node's folder. It is made if it is missing, and stored again if the root key has changed.
    pub fn data_key_of(&self, node: &Path) -> anyhow::Result<EncryptionKey> {
        let key = match self.open(node)? {
            Some((key, wrapper)) if wrapper == self.current.as_ref() => return Ok(key),
            Some((key, _)) => key,
            None => EncryptionKey::random(),
        };
        let text = key.reveal().into_bytes();
        let path = node.join(FILE);
        let stored = match &self.current {
            Some(root) => [WRAPPED, &root.encrypt(text)].concat(),
            None => text,
        };
        write_secret(&path, &stored).with_context(|| format!("cannot write {}", path.display()))?;
        Ok(key)
    }

    /// Decrypts the stored data key, and returns it with the root key that protects it.
    fn open(&self, node: &Path) -> anyhow::Result<Option<(EncryptionKey, Option<&EncryptionKey>)>> {
        let path = node.join(FILE);
        let file = path.display();
        let stored = match std::fs::read(&path) {
            Err(error) if error.kind() == ErrorKind::NotFound => None,
            read => Some(read.with_context(|| format!("cannot read {file}"))?),
        };
        let found = match stored
            .as_deref()
            .map(|stored| stored.strip_prefix(WRAPPED).ok_or(stored))
        {
            None => None,
            Some(Err(text)) => key_in(text).ok().map(|key| (key, None)),
            Some(Ok(encrypted)) => match self
                .current
                .iter()
                .chain(&self.former)
                .find_map(|root| Some((root.decrypt(encrypted).ok()?, root)))
            {
                Some((text, root)) => Some((key_in(&text[..])?, Some(root))),
                None if self.current.is_none() => bail!(
                    "{file} is encrypted with a root key: set `root_key` in the configuration. Nothing was changed"
                ),
                None => bail!("the root key does not open {file}. Nothing was changed"),
            },
        };
        for store in ["raft", "dynamodb/items", "segments"] {
            let needed = EncryptionMarkerFile::key_id_in(&node.join(store))?;
            ensure!(
                needed.is_none() || needed == found.as_ref().map(|(key, _)| key.id()),
                "{file} is missing, damaged, or not the key of `{store}` beside it. Nothing was changed. Put it back, or move `raft`, \
                 `dynamodb` and `segments` out of that folder, and the other zones refill them"
            );
        }
        Ok(found)
    }
}

/// Has the file system encrypt the empty folder of a node's tables, or unlock it. This hides key attributes, which the store
/// cannot encrypt. A folder that has plain files, or whose file system cannot encrypt, stays as it is.
pub fn unlock_tables(folder: &Path, data_key: &EncryptionKey) -> anyhow::Result<()> {
    match encrypt_folder(folder, &data_key.derive_wide(FOR_TABLES)) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
        encrypted => encrypted
            .map(drop)
            .with_context(|| format!("cannot encrypt or decrypt {}", folder.display())),
    }
}

/// Whether a root key protects a node's data key; none before the node has one.
pub fn has_root_key(node: &Path) -> Option<bool> {
    Some(std::fs::read(node.join(FILE)).ok()?.starts_with(WRAPPED))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_data_key_outlasts_every_change_of_the_root_key() {
        let folder = tempfile::tempdir().unwrap();
        let node = folder.path();
        let roots = [
            None,
            Some(EncryptionKey::random()),
            Some(EncryptionKey::random()),
            None,
        ];
        let key = RootKeys::default().data_key_of(node).unwrap();
        for [former, current] in roots.array_windows().cloned() {
            let alone = RootKeys {
                current: current.clone(),
                former: None,
            };
            assert_eq!(alone.check(node).is_ok(), former.is_none());
            assert_eq!(RootKeys { current, former }.data_key_of(node).unwrap(), key);
            assert_eq!(alone.data_key_of(node).unwrap(), key);
            assert_eq!(has_root_key(node), Some(alone.current.is_some()));
        }
        EncryptionMarkerFile::open(&node.join("raft"), &quorate_cipher::Cipher::new(key)).unwrap();
        std::fs::remove_file(node.join(FILE)).unwrap();
        assert!(RootKeys::default().data_key_of(node).is_err() && has_root_key(node).is_none());
    }
}
