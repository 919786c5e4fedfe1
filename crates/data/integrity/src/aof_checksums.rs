//! Gives the append-only files of Redis and Valkey the checksums that they lack.
//!
//! Without them, a file that was cut or changed loads as if it were whole.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, BufRead, BufReader, Read, Seek, SeekFrom};
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;

use serde::{Deserialize, Serialize};

const MANIFEST: &str = "appendonly.aof.manifest";

/// The first bytes of a file, by their number and their CRC-32C.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
struct FilePrefixChecksum {
    bytes: u64,
    checksum: u32,
}

/// How much of a server's append-only files was on its disk at some time.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AofDurableExtent {
    /// The number of the base file, which each rewrite raises.
    base: u64,
    files: BTreeMap<String, FilePrefixChecksum>,
}

/// The files that a server would load.
struct AofManifest {
    base: u64,
    files: Vec<String>,
}

impl AofManifest {
    fn read(folder: &Path) -> io::Result<AofManifest> {
        let mut manifest = AofManifest {
            base: 0,
            files: Vec::new(),
        };
        let unreadable = || io::Error::other(format!("{MANIFEST} is not readable"));
        for line in fs::read_to_string(folder.join(MANIFEST))?.lines() {
            let words = Vec::from_iter(line.split(' '));
            let [
                "file",
                name,
                "seq",
                number,
                "type",
                kind @ ("b" | "i" | "h"),
                ..,
            ] = words[..]
            else {
                return Err(unreadable());
            };
            if name.contains('/') {
                return Err(unreadable());
            }
            if kind == "b" {
                manifest.base = number.parse().map_err(|_| unreadable())?;
            }
            manifest
                .files
                .extend((kind != "h").then(|| name.to_owned()));
        }
        Ok(manifest)
    }
}

impl FilePrefixChecksum {
    /// This prefix with the file's next bytes, up to a length of `bytes_max`.
    fn extended(mut self, mut file: &File, bytes_max: u64) -> io::Result<FilePrefixChecksum> {
        file.seek(SeekFrom::Start(self.bytes))?;
        let mut rest =
            BufReader::with_capacity(1 << 18, file.take(bytes_max.saturating_sub(self.bytes)));
        while let part @ [_, ..] = rest.fill_buf()? {
            let bytes = part.len();
            self.checksum = crc32c::crc32c_append(self.checksum, part);
            self.bytes += bytes as u64;
            rest.consume(bytes);
        }
        Ok(self)
    }
}

fn open(path: &Path) -> io::Result<File> {
    File::options()
        .read(true)
        .custom_flags(nix::libc::O_NOFOLLOW)
        .open(path)
}

impl AofDurableExtent {
    /// This extent with what the running server has written since, which is synced first. It never shrinks, except by a rewrite. Blocks.
    ///
    /// # Errors
    /// If a file cannot be read, as while a rewrite replaces it.
    pub fn advanced(&self, folder: &Path) -> io::Result<AofDurableExtent> {
        let manifest = AofManifest::read(folder)?;
        let mut next = self.clone();
        if manifest.base > self.base {
            next.base = manifest.base;
            next.files.retain(|name, _| manifest.files.contains(name));
        }
        for name in manifest.files {
            let file = open(&folder.join(&name))?;
            let known = next.files.entry(name).or_default();
            let bytes = file.metadata()?.len();
            if bytes > known.bytes {
                file.sync_data()?;
                *known = known.extended(&file, bytes)?;
            }
        }
        Ok(next)
    }

    /// Why a stopped server would not load all that this extent covers; none if it would. Blocks.
    #[must_use]
    pub fn damage_in(&self, folder: &Path) -> Option<String> {
        let manifest = match AofManifest::read(folder) {
            Ok(manifest) => manifest,
            Err(error) => {
                return Some(format!(
                    "the list of its append-only files cannot be read: {error}"
                ));
            }
        };
        self.files.iter().find_map(|(name, known)| {
            if !manifest.files.contains(name) {
                return (manifest.base <= self.base).then(|| format!("{MANIFEST} lacks {name}"));
            }
            let found = open(&folder.join(name))
                .and_then(|file| FilePrefixChecksum::default().extended(&file, known.bytes));
            match found {
                Ok(found) if found == *known => None,
                Ok(found) if found.bytes < known.bytes => Some(format!(
                    "{name} lacks its last {} bytes",
                    known.bytes - found.bytes
                )),
                Ok(_) => Some(format!("{name} fails its checksum")),
                Err(error) => Some(format!("{name} cannot be read: {error}")),
            }
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn write_generation(folder: &Path, number: u64) {
        let manifest = format!(
            "file {number}.rdb seq {number} type b\nfile {number}.aof seq {number} type i startoffset 0\n"
        );
        fs::write(folder.join(MANIFEST), manifest).unwrap();
        fs::write(folder.join(format!("{number}.rdb")), "base").unwrap();
        fs::write(folder.join(format!("{number}.aof")), "SET a").unwrap();
    }

    #[test]
    fn files_may_grow_but_not_change() {
        let folder = tempfile::tempdir().unwrap();
        let (folder, none) = (folder.path(), AofDurableExtent::default());
        write_generation(folder, 2);
        let first = none.advanced(folder).unwrap();
        fs::write(folder.join("2.aof"), "SET a SET b").unwrap();
        let second = first.advanced(folder).unwrap();
        assert_eq!(
            (first.damage_in(folder), second.damage_in(folder)),
            (None, None)
        );
        for (content, damage) in [
            ("SET a", "2.aof lacks its last 6 bytes"),
            ("SET x SET b", "2.aof fails its checksum"),
        ] {
            fs::write(folder.join("2.aof"), content).unwrap();
            assert_eq!(second.advanced(folder).unwrap(), second);
            assert_eq!(second.damage_in(folder).as_deref(), Some(damage));
        }
    }

    #[test]
    fn a_later_rewrite_is_no_damage_and_an_earlier_one_is() {
        let folder = tempfile::tempdir().unwrap();
        let folder = folder.path();
        write_generation(folder, 2);
        let extent = AofDurableExtent::default().advanced(folder).unwrap();
        write_generation(folder, 3);
        assert_eq!(extent.damage_in(folder), None);
        write_generation(folder, 1);
        assert!(extent.damage_in(folder).is_some());
    }
}
