//! Folders that the file system encrypts: fscrypt with policies of version 2, as in `linux/fscrypt.h`.
//!
//! The kernel keeps a key until it is removed or the file system is unmounted. Without its key, a folder shows scrambled
//! names, and can only be deleted. Must not know where keys come from.

use std::fs::File;
use std::io;
use std::os::fd::AsRawFd;
use std::path::Path;

use nix::errno::Errno;
use nix::libc;

const SET_POLICY: u32 = 0x800C_6613;
const GET_POLICY: u32 = 0xC009_6616;
const ADD_KEY: u32 = 0xC050_6617;
pub(crate) const REMOVE_KEY: u32 = 0xC040_6618;

/// The fixed start of an fscrypt policy: version 2, AES-256-XTS for contents, AES-256-CTS for names, which are padded to 32
/// bytes. The key's identifier follows.
const POLICY_HEAD: [u8; 8] = [2, 1, 4, 3, 0, 0, 0, 0];
const POLICY_BYTES: usize = 24;
/// The fscrypt key specifier type that names a key by its identifier.
const BY_IDENTIFIER: u32 = 2;

/// A buffer for the argument of any of the ioctls. The largest is `fscrypt_add_key_arg`: 80 bytes and the key.
type FscryptIoctlBuffer = [u8; 80 + size_of::<FolderKey>()];

/// A folder's fscrypt master key.
pub type FolderKey = [u8; 64];

/// A folder's encryption state.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FolderEncryptionState {
    /// All files in the folder are encrypted.
    Encrypted,
    /// The folder is not encrypted, though its file system can encrypt an empty folder.
    Plain,
    /// The folder's file system or the kernel does not support fscrypt.
    Unsupported,
}

/// Encrypts an empty folder with `key`, or unlocks one that was encrypted with it. Call it after each start, before the folder is
/// read. A folder that has plain files stays [`FolderEncryptionState::Plain`]. One below an encrypted folder keeps that one's key.
///
/// # Errors
/// [`io::ErrorKind::PermissionDenied`] if it was encrypted with another key: it is unchanged. Any file system error.
pub fn encrypt_folder(folder: &Path, key: &FolderKey) -> io::Result<FolderEncryptionState> {
    match encryption_of(folder)? {
        FolderEncryptionState::Unsupported => return Ok(FolderEncryptionState::Unsupported),
        FolderEncryptionState::Plain if folder.read_dir()?.next().is_some() => {
            return Ok(FolderEncryptionState::Plain);
        }
        FolderEncryptionState::Encrypted
            if encryption_of(&folder.join(".."))? == FolderEncryptionState::Encrypted =>
        {
            return Ok(FolderEncryptionState::Encrypted);
        }
        FolderEncryptionState::Plain | FolderEncryptionState::Encrypted => {}
    }
    let opened = File::open(folder)?;
    let identifier = add_key(&opened, key)?;
    match issue_ioctl(&opened, SET_POLICY, &[(0, &POLICY_HEAD), (8, &identifier)]) {
        Err(Errno::EEXIST) => Err(io::Error::new(
            io::ErrorKind::PermissionDenied,
            "it is encrypted with another key",
        )),
        Err(errno) => Err(errno.into()),
        Ok(_) => opened.sync_all().map(|()| FolderEncryptionState::Encrypted),
    }
}

/// Reads a folder's encryption state.
///
/// # Errors
/// Any file system error.
pub fn encryption_of(folder: &Path) -> io::Result<FolderEncryptionState> {
    match issue_ioctl(
        &File::open(folder)?,
        GET_POLICY,
        &[(0, &(POLICY_BYTES as u64).to_ne_bytes())],
    ) {
        Ok(_) => Ok(FolderEncryptionState::Encrypted),
        Err(Errno::ENODATA) => Ok(FolderEncryptionState::Plain),
        // File systems and sandboxes return different error numbers for an ioctl that they do not support.
        Err(
            Errno::EOPNOTSUPP
            | Errno::ENOTTY
            | Errno::ENOSYS
            | Errno::EINVAL
            | Errno::EPERM
            | Errno::EACCES,
        ) => Ok(FolderEncryptionState::Unsupported),
        Err(errno) => Err(errno.into()),
    }
}

/// Removes a key from the file system that the folder `on` lies in. An ordinary user may hold only 200 keys.
///
/// # Errors
/// Any file system error.
pub fn forget_key(on: &Path, key: &FolderKey) -> io::Result<()> {
    if encryption_of(on)? == FolderEncryptionState::Plain {
        let opened = File::open(on)?;
        let identifier = add_key(&opened, key)?;
        issue_ioctl(
            &opened,
            REMOVE_KEY,
            &[(0, &BY_IDENTIFIER.to_ne_bytes()), (8, &identifier)],
        )?;
    }
    Ok(())
}

/// Adds an fscrypt key to the file system of `on`, and returns the key's identifier. The kernel may have the key already.
fn add_key(on: &File, key: &FolderKey) -> io::Result<Vec<u8>> {
    let size = (key.len() as u32).to_ne_bytes();
    let answer = issue_ioctl(
        on,
        ADD_KEY,
        &[(0, &BY_IDENTIFIER.to_ne_bytes()), (40, &size), (80, key)],
    )?;
    Ok(answer[8..24].to_vec())
}

/// Issues an ioctl whose argument has these bytes at these offsets, and zeros elsewhere.
#[allow(unsafe_code)]
fn issue_ioctl(
    on: &File,
    request: u32,
    fields: &[(usize, &[u8])],
) -> nix::Result<FscryptIoctlBuffer> {
    let mut argument: FscryptIoctlBuffer = [0; size_of::<FscryptIoctlBuffer>()];
    for (at, bytes) in fields {
        argument[*at..at + bytes.len()].copy_from_slice(bytes);
    }
    // SAFETY: the arguments of this file's four requests hold no pointers, and each fits into `argument`.
    let status = unsafe { libc::ioctl(on.as_raw_fd(), request as _, argument.as_mut_ptr()) };
    Errno::result(status).map(|_| argument)
}
