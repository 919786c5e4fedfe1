//! Verifies the RDB file in which Redis or Valkey has saved its keys.

use std::fs::File;
use std::io::{self, Read};
use std::os::unix::fs::{FileExt, OpenOptionsExt};
use std::path::Path;

use crc_fast::{CrcAlgorithm, Digest};

/// The field of the header that has the time of the save, up to its 32-bit value.
const SAVED_AT: &[u8] = b"\xFA\x05ctime\xC2";
const HEADER_BYTES: u64 = 128;
const CHECKSUM_BYTES: u64 = 8;

fn open(path: &Path) -> io::Result<File> {
    File::options()
        .read(true)
        .custom_flags(nix::libc::O_NOFOLLOW)
        .open(path)
}

/// When an RDB file was saved, in seconds by its server's clock; none if it does not say. Blocks.
///
/// # Errors
/// If the file cannot be read.
pub fn saved_at(path: &Path) -> io::Result<Option<u32>> {
    let mut header = Vec::new();
    open(path)?.take(HEADER_BYTES).read_to_end(&mut header)?;
    let at = header
        .windows(SAVED_AT.len())
        .position(|field| field == SAVED_AT);
    Ok(at.and_then(|at| {
        header[at + SAVED_AT.len()..]
            .first_chunk()
            .copied()
            .map(u32::from_le_bytes)
    }))
}

/// Whether an RDB file is there, and does not end in the zeros that a server without `rdbchecksum` writes. Blocks.
#[must_use]
pub fn has_checksum(path: &Path) -> bool {
    let mut stored = [0; CHECKSUM_BYTES as usize];
    let read = open(path).and_then(|file| {
        file.read_exact_at(
            &mut stored,
            file.metadata()?.len().saturating_sub(CHECKSUM_BYTES),
        )
    });
    read.is_ok() && stored != [0; CHECKSUM_BYTES as usize]
}

fn has_right_checksum(path: &Path) -> io::Result<bool> {
    let mut file = open(path)?;
    let summed = file.metadata()?.len().saturating_sub(CHECKSUM_BYTES);
    let (mut digest, mut stored) = (Digest::new(CrcAlgorithm::Crc64Redis), Vec::new());
    io::copy(
        &mut io::BufReader::with_capacity(1 << 18, (&mut file).take(summed)),
        &mut digest,
    )?;
    file.read_to_end(&mut stored)?;
    // The checksum of nothing but zeros is zero.
    let checksum = digest.finalize();
    Ok(checksum != 0 && stored == checksum.to_le_bytes())
}

/// Why a server would not load from an RDB file all that it had saved at the time `known`; none if it would. Blocks.
#[must_use]
pub fn damage_in_save(path: &Path, known: u32) -> Option<String> {
    let name = path.file_name().unwrap_or_default().display();
    match has_right_checksum(path).and_then(|is_right| Ok((is_right, saved_at(path)?))) {
        Ok((false, _)) => Some(format!("{name} fails its checksum")),
        Ok((true, at)) => at
            .filter(|at| *at < known)
            .map(|_| format!("{name} is older than its last save")),
        Err(error) => Some(format!("{name} cannot be read: {error}")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_save_is_damaged_if_it_is_changed_short_older_or_missing() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("dump.rdb");
        assert!(damage_in_save(&path, 7).unwrap().contains("cannot be read"));
        let mut file = [b"REDIS0010", SAVED_AT, &7_u32.to_le_bytes(), b"\xFF"].concat();
        file.extend(crc_fast::checksum(CrcAlgorithm::Crc64Redis, &file).to_le_bytes());
        std::fs::write(&path, &file).unwrap();
        assert_eq!(
            (saved_at(&path).unwrap(), damage_in_save(&path, 7)),
            (Some(7), None)
        );
        assert!(damage_in_save(&path, 8).unwrap().contains("older"));
        for harmed in [&file[..20], &[], &[0; 30]] {
            std::fs::write(&path, harmed).unwrap();
            assert!(damage_in_save(&path, 7).unwrap().contains("checksum"));
        }
    }
}
