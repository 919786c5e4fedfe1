//! The registry of engine versions that were added to a host, each with its root file system.
//!
//! ```text
//!   FOLDER/postgres-17.5.json     one engine: its version, its root, where that came from
//!   FOLDER/images/DIGEST/         a root that was unpacked from an image
//!   FOLDER/growing/               one that is being unpacked, by whoever holds the lock
//!   FOLDER/lock
//! ```
//!
//! Nodes read the registry's folder and never write it. An entry exists only once its root file system is complete and fsynced.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use super::repair::repair;
use crate::durable_files;
use crate::error::EngineError;
use crate::os_account::make_open_dir;

/// The format version of the JSON files that register engine versions added to this host.
const FORMAT: u32 = 1;

/// An engine version that was added to this host, with its own root file system.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct AddedEngineVersion {
    /// `postgres`, `mariadb`, `redis`, `valkey` or `memcached`.
    pub engine: String,
    /// The engine's version, as in `17.5`.
    pub version: String,
    /// The folder of the engine's root file system.
    pub root: PathBuf,
    /// The container image, with digest, that the root file system came from; none for a folder that the user manages.
    #[serde(default)]
    pub image: Option<String>,
}

#[derive(Serialize, Deserialize)]
struct AddedEngineVersionFile {
    format: u32,
    #[serde(flatten)]
    added: AddedEngineVersion,
}

/// The folder that registers the engine versions added to this host.
#[derive(Debug, Clone)]
pub struct EngineVersionStore {
    folder: PathBuf,
}

impl EngineVersionStore {
    /// Describes the registry of added engine versions in `folder`, without I/O.
    #[must_use]
    pub fn new(folder: PathBuf) -> EngineVersionStore {
        EngineVersionStore { folder }
    }

    /// Lists the added engines, sorted by engine and version. Empty if the store's folder is missing.
    ///
    /// # Errors
    /// [`EngineError::Io`] names an entry that cannot be read.
    pub fn list(&self) -> Result<Vec<AddedEngineVersion>, EngineError> {
        let read = |path: &Path| EngineError::io(format!("read {}", path.display()));
        let entries = match fs::read_dir(&self.folder) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
            entries => entries.map_err(read(&self.folder))?,
        };
        let mut all = Vec::new();
        for entry in entries {
            let path = entry.map_err(read(&self.folder))?.path();
            if path.extension().is_none_or(|extension| extension != "json") {
                continue;
            }
            let bytes = match fs::read(&path) {
                // The entry was removed after the folder was listed.
                Err(error) if error.kind() == io::ErrorKind::NotFound => continue,
                bytes => bytes.map_err(read(&path))?,
            };
            let entry = serde_json::from_slice(&bytes).map_err(io::Error::other);
            let entry: AddedEngineVersionFile = entry.map_err(read(&path))?;
            if entry.format != FORMAT {
                let why = format!(
                    "it has format {}, but this program reads format {FORMAT}",
                    entry.format
                );
                return Err(read(&path)(io::Error::other(why)));
            }
            all.push(entry.added);
        }
        all.sort();
        Ok(all)
    }

    /// Registers an engine, replacing one of the same version. The running user keeps ownership of the entry, because nodes mount
    /// the path in it.
    ///
    /// # Errors
    /// [`EngineError::Io`].
    pub fn add(&self, engine: &AddedEngineVersion) -> Result<(), EngineError> {
        let path = self.entry(&engine.engine, &engine.version);
        let failed = || EngineError::io(format!("write {}", path.display()));
        self.make().map_err(failed())?;
        // Sync the engine's root file system and the registry's folder: both may have just been created, as may their ancestors.
        for folder in [&engine.root, &self.folder] {
            durable_files::sync_below(folder)
                .map_err(EngineError::io(format!("sync {}", folder.display())))?;
        }
        let entry = AddedEngineVersionFile {
            format: FORMAT,
            added: engine.clone(),
        };
        let text = serde_json::to_vec_pretty(&entry).expect("an entry is plain data");
        let unfinished = path.with_extension(std::process::id().to_string());
        durable_files::write_own(&unfinished, &text).map_err(failed())?;
        fs::rename(&unfinished, &path).map_err(failed())?;
        durable_files::sync_parent(&path).map_err(failed())
    }

    /// Locks the staging folder for building an engine's root file system; other callers wait. Removes the leftovers of an
    /// interrupted build.
    ///
    /// # Errors
    /// [`EngineError::Io`].
    pub fn begin_staging(&self) -> Result<StagedRootfs, EngineError> {
        let folder = self.folder.join("growing");
        let begin = || {
            self.make()?;
            let lock = File::create(self.folder.join("lock"))?;
            lock.lock()?;
            durable_files::remove_tree(&folder)?;
            fs::create_dir(&folder)?;
            Ok(lock)
        };
        let lock = begin().map_err(EngineError::io(format!("make {}", folder.display())))?;
        Ok(StagedRootfs {
            folder,
            images: self.images(),
            _lock: lock,
        })
    }

    /// Creates the folder of this host's added engine versions, with mode 0700. Engines need no access to it: their supervisors
    /// enter the engine's root file system before they drop privileges.
    fn make(&self) -> io::Result<()> {
        make_open_dir(&self.folder)?;
        fs::set_permissions(&self.folder, fs::Permissions::from_mode(0o700))
    }

    /// Unregisters an engine. Also deletes its root file system, if this store unpacked it and no other engine uses it.
    ///
    /// # Errors
    /// [`EngineError::Io`].
    pub fn remove(&self, engine: &AddedEngineVersion) -> Result<(), EngineError> {
        let path = self.entry(&engine.engine, &engine.version);
        let failed = || EngineError::io(format!("remove {}", path.display()));
        durable_files::remove(&path).map_err(failed())?;
        let is_shared = self.list()?.iter().any(|other| other.root == engine.root);
        if is_shared || !engine.root.starts_with(self.images()) {
            return Ok(());
        }
        durable_files::remove_tree(&engine.root)
            .map_err(EngineError::io(format!("remove {}", engine.root.display())))
    }

    fn images(&self) -> PathBuf {
        self.folder.join("images")
    }

    fn entry(&self, engine: &str, version: &str) -> PathBuf {
        self.folder.join(format!("{engine}-{version}.json"))
    }
}

/// An engine's root file system under construction. Dropping it removes anything that was not kept.
#[derive(Debug)]
pub struct StagedRootfs {
    folder: PathBuf,
    images: PathBuf,
    _lock: File,
}

impl StagedRootfs {
    /// A scratch folder in which to build the engine's root file system.
    #[must_use]
    pub fn folder(&self) -> &Path {
        &self.folder
    }

    /// Installs the root file system that was built in `root`, under a name that identifies its content; returns its folder.
    /// Where one of that name already exists, servers may run in it: it stays, and only its damaged files are replaced.
    ///
    /// # Errors
    /// [`EngineError::Io`].
    pub fn keep(self, root: &Path, name: &str) -> Result<PathBuf, EngineError> {
        let kept = self.images.join(name);
        let keep = || {
            durable_files::sync_below(root)?;
            if kept.is_dir() {
                repair(root, &kept)?;
                return durable_files::sync_below(&kept);
            }
            make_open_dir(&self.images)?;
            fs::rename(root, &kept)?;
            durable_files::sync_parent(&kept)
        };
        keep().map_err(EngineError::io(format!("make {}", kept.display())))?;
        Ok(kept)
    }
}

impl Drop for StagedRootfs {
    fn drop(&mut self) {
        if let Err(error) = durable_files::remove_tree(&self.folder) {
            tracing::warn!(%error, "an unfinished root is left in {}", self.folder.display());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unpacked_root_goes_with_its_last_engine_and_a_folder_of_others_stays() {
        let place = tempfile::tempdir().unwrap();
        let store = EngineVersionStore::new(place.path().join("engines"));
        assert_eq!(store.list().unwrap(), []);
        let growing = store.begin_staging().unwrap();
        let root = growing.folder().join("root");
        fs::create_dir(&root).unwrap();
        let unpacked = growing.keep(&root, "1").unwrap();
        // Simulate the leftovers of an interrupted unpacking of a root file system.
        fs::create_dir_all(store.folder.join("growing/root")).unwrap();
        assert_eq!(
            fs::read_dir(store.begin_staging().unwrap().folder())
                .unwrap()
                .count(),
            0
        );
        let kept = place.path().join("kept");
        let engine = |engine: &str, root: &Path| AddedEngineVersion {
            engine: engine.to_owned(),
            version: String::from("8.0.1"),
            root: root.to_path_buf(),
            image: None,
        };
        let all = [
            engine("memcached", &kept),
            engine("redis", &unpacked),
            engine("valkey", &unpacked),
        ];
        fs::create_dir(&kept).unwrap();
        for engine in all.iter().rev() {
            store.add(engine).unwrap();
        }
        assert_eq!(store.list().unwrap(), all);
        store.remove(&all[1]).unwrap();
        assert!(unpacked.is_dir());
        store.remove(&all[2]).unwrap();
        store.remove(&all[0]).unwrap();
        assert!(!unpacked.exists() && kept.is_dir());
        assert_eq!(store.list().unwrap(), []);
    }

    #[test]
    fn an_entry_of_a_later_program_is_named() {
        let place = tempfile::tempdir().unwrap();
        let text = r#"{"format": 2, "engine": "postgres", "version": "17.5", "root": "/r"}"#;
        fs::write(place.path().join("postgres-17.5.json"), text).unwrap();
        let error = EngineVersionStore::new(place.path().to_path_buf()).list();
        let error = error.unwrap_err().to_string();
        assert!(
            error.contains("postgres-17.5.json") && error.contains("format 2"),
            "{error}"
        );
    }
}
