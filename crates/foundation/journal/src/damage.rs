//! Distinguishes corruption from other failures, and records it in the file `damaged` of the database's folder.

use std::fs::File;
use std::io::{self, Write};
use std::path::Path;

use nix::errno::Errno;

const NOTE: &str = "damaged";

/// The corruption that has been recorded for the database in `folder`, if any.
#[must_use]
pub fn damage_in(folder: &Path) -> Option<String> {
    std::fs::read_to_string(folder.join(NOTE)).ok()
}

/// Notes that the database in `folder` is damaged.
///
/// # Errors
/// When the folder cannot be written.
pub fn note_damage(folder: &Path, why: &str) -> io::Result<()> {
    let mut note = File::create(folder.join(NOTE))?;
    note.write_all(why.as_bytes())?;
    // Some damage leaves no other trace, so the note must outlast a power cut.
    note.sync_all()?;
    File::open(folder)?.sync_all()
}

pub(crate) fn damaged(why: String) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, why)
}

/// The error's message, if it indicates corruption. A full or failing disk, missing permissions and unknown formats do not count:
/// they can be transient, and can hit all replicas at once.
pub(crate) fn damage_of(error: &fjall::Error) -> Option<String> {
    match error {
        fjall::Error::Io(error) | fjall::Error::Storage(fjall::LsmError::Io(error)) => {
            // A seek to the trailer of a file that is too short gives EINVAL.
            let is_damage = error.raw_os_error() == Some(Errno::EINVAL as i32)
                || matches!(
                    error.kind(),
                    io::ErrorKind::InvalidData
                        | io::ErrorKind::UnexpectedEof
                        | io::ErrorKind::NotFound
                );
            is_damage.then(|| error.to_string())
        }
        fjall::Error::Locked | fjall::Error::Poisoned => None,
        other => Some(other.to_string()),
    }
}
