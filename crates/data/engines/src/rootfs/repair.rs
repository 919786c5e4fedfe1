//! Repairs an engine's unpacked root file system from a fresh copy of the same container image, while servers may run in it.

use std::fs::{self, File, Metadata};
use std::io::{self, BufRead, BufReader};
use std::path::Path;

/// Moves each entry of the folder `fresh` into `kept` that is missing or different there. Follows no link. Intact files stay, as
/// running servers have them mounted.
pub(super) fn repair(fresh: &Path, kept: &Path) -> io::Result<()> {
    // Collect the entries first, since the loop moves them out of the folder.
    let entries: Vec<_> = fs::read_dir(fresh)?.collect::<Result<_, _>>()?;
    for entry in entries {
        let from = entry.path();
        let to = kept.join(entry.file_name());
        let wanted = entry.metadata()?;
        match fs::symlink_metadata(&to) {
            Ok(found) if found.is_dir() && wanted.is_dir() => repair(&from, &to)?,
            Ok(found) if is_same((&from, &wanted), (&to, &found))? => {}
            Ok(found) => {
                if found.is_dir() {
                    fs::remove_dir_all(&to)?;
                } else if wanted.is_dir() {
                    fs::remove_file(&to)?;
                }
                fs::rename(&from, &to)?;
            }
            Err(error) if error.kind() == io::ErrorKind::NotFound => fs::rename(&from, &to)?,
            Err(error) => return Err(error),
        }
    }
    fs::set_permissions(kept, fs::metadata(fresh)?.permissions())
}

fn is_same(
    (one, of_one): (&Path, &Metadata),
    (other, of_other): (&Path, &Metadata),
) -> io::Result<bool> {
    // The mode bits include the file type, so this compares that too.
    if of_one.permissions() != of_other.permissions() || of_one.len() != of_other.len() {
        return Ok(false);
    }
    if of_one.is_symlink() {
        return Ok(fs::read_link(one)? == fs::read_link(other)?);
    }
    let mut one = BufReader::new(File::open(one)?);
    let mut other = BufReader::new(File::open(other)?);
    loop {
        let left = one.fill_buf()?;
        let right = other.fill_buf()?;
        let common = left.len().min(right.len());
        if common == 0 || left[..common] != right[..common] {
            return Ok(left.is_empty() && right.is_empty());
        }
        one.consume(common);
        other.consume(common);
    }
}
