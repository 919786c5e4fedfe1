//! Packs a data folder into one file for the archive, and unpacks it.
//!
//! The file is one gzipped tar, or several concatenated ones: snapshot format 1.

use std::fs::{self, File};
use std::io::{self, BufReader, BufWriter, Read, Write};
use std::path::Path;

use flate2::Compression;
use flate2::read::MultiGzDecoder;
use flate2::write::GzEncoder;

use crate::durable_files;
use crate::error::EngineError;
use crate::os_account::EngineOsAccount;

/// Packs `folder`, on which no server may run, into the gzipped tar `file`. Returns the data's size in bytes. Blocks.
///
/// # Errors
/// [`EngineError::Io`].
pub fn pack(folder: &Path, file: &Path) -> Result<u64, EngineError> {
    let packed = || -> io::Result<u64> {
        let to = GzEncoder::new(BufWriter::new(File::create(file)?), Compression::fast());
        let mut archive = tar::Builder::new(to);
        archive.follow_symlinks(false);
        archive.append_dir_all(".", folder)?;
        let to = archive.into_inner()?.finish()?;
        to.into_inner().map_err(io::IntoInnerError::into_error)?;
        Ok(bytes_below(folder))
    };
    let doing = format!("pack {} into one file", folder.display());
    packed().map_err(EngineError::io(doing))
}

/// Appends the entries of the gzipped tar `more` to `file`, under the path prefix `below`. Blocks.
pub fn append(file: &Path, more: &Path, below: &str) -> io::Result<()> {
    let to = BufWriter::new(File::options().append(true).open(file)?);
    let mut archive = tar::Builder::new(GzEncoder::new(to, Compression::fast()));
    for entry in tar::Archive::new(MultiGzDecoder::new(File::open(more)?)).entries()? {
        let entry = entry?;
        let mut header = entry.header().clone();
        let path = Path::new(below).join(entry.path()?);
        archive.append_data(&mut header, path, entry)?;
    }
    archive.into_inner()?.finish()?.flush()
}

/// Extracts a `file` written by `pack` into `folder`, which must not exist, and fsyncs it. Blocks.
///
/// # Errors
/// [`EngineError::Io`].
pub fn unpack(file: &Path, folder: &Path, account: &EngineOsAccount) -> Result<(), EngineError> {
    account.make_private_dir(folder)?;
    let unpacked = || -> io::Result<()> {
        let mut archive = tar::Archive::new(open_tar(file)?);
        archive.set_preserve_permissions(true);
        archive.set_ignore_zeros(true);
        archive.unpack(folder)
    };
    unpacked().map_err(EngineError::io(format!("unpack {}", folder.display())))?;
    chown_and_sync(folder, account)
}

/// Opens a gzipped snapshot file as a tar stream.
///
/// # Errors
/// Any file system error.
pub fn open_tar(file: &Path) -> io::Result<impl Read + use<>> {
    Ok(MultiGzDecoder::new(BufReader::new(File::open(file)?)))
}

/// Gives a data folder that this process has written to the engines' account, and makes it durable. Blocks.
///
/// # Errors
/// [`EngineError::Io`].
pub fn chown_and_sync(folder: &Path, account: &EngineOsAccount) -> Result<(), EngineError> {
    refuse_links(folder).map_err(EngineError::io(format!("take over {}", folder.display())))?;
    account.chown_tree(folder)?;
    // Reset the folder's mode, which unpacking took from the archived folder.
    account.make_private_dir(folder)?;
    durable_files::sync_below(folder).map_err(EngineError::io(format!("sync {}", folder.display())))
}

/// Rejects a restored folder that contains symlinks. A backup's content is untrusted, and a link could later redirect this
/// process out of the folder.
fn refuse_links(folder: &Path) -> io::Result<()> {
    let mut waiting = vec![folder.to_path_buf()];
    while let Some(folder) = waiting.pop() {
        for entry in fs::read_dir(folder)? {
            let entry = entry?;
            let kind = entry.file_type()?;
            if kind.is_symlink() {
                return Err(io::Error::other(format!(
                    "{} is a symbolic link",
                    entry.path().display()
                )));
            }
            waiting.extend(kind.is_dir().then(|| entry.path()));
        }
    }
    Ok(())
}

/// Bytes of the files below a folder; those that vanish meanwhile count for nothing.
#[must_use]
pub fn bytes_below(folder: &Path) -> u64 {
    let mut waiting = vec![folder.to_path_buf()];
    let mut bytes = 0;
    while let Some(folder) = waiting.pop() {
        for entry in fs::read_dir(folder).into_iter().flatten().flatten() {
            match entry.metadata() {
                Ok(found) if found.is_dir() => waiting.push(entry.path()),
                Ok(found) => bytes += found.len(),
                Err(_) => {}
            }
        }
    }
    bytes
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_backup_with_a_link_is_refused() {
        let place = tempfile::tempdir().unwrap();
        fs::create_dir(place.path().join("base")).unwrap();
        std::os::unix::fs::symlink("elsewhere", place.path().join("base/link")).unwrap();
        let refused = chown_and_sync(place.path(), &EngineOsAccount::resolve(None).unwrap());
        assert!(refused.unwrap_err().to_string().contains("symbolic link"));
    }

    #[test]
    fn a_folder_comes_back_as_it_was() {
        let place = tempfile::tempdir().unwrap();
        let from = place.path().join("from");
        let to = place.path().join("to");
        fs::create_dir_all(from.join("base/1")).unwrap();
        fs::write(from.join("base/1/2601"), b"page").unwrap();
        fs::write(from.join("PG_VERSION"), b"15\n").unwrap();
        let file = place.path().join("image");
        assert_eq!(pack(&from, &file).unwrap(), 7);
        unpack(&file, &to, &EngineOsAccount::resolve(None).unwrap()).unwrap();
        assert_eq!(fs::read(to.join("base/1/2601")).unwrap(), b"page");
        assert_eq!(bytes_below(&to), 7);
        let whole = fs::read(&file).unwrap();
        fs::write(&file, &whole[..whole.len() / 2]).unwrap();
        let again = place.path().join("again");
        assert!(unpack(&file, &again, &EngineOsAccount::resolve(None).unwrap()).is_err());
    }
}
