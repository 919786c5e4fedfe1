//! Conversions between FUSE's types and ours.

use std::time::SystemTime;

use fuser::{Errno, FileAttr, FileType, INodeNo, Mode, ReplyEmpty, TimeOrNow, Whence};
use nix::libc;

use crate::error::FsError;
use crate::filesystem::{FallocateMode, SeekTarget};
use crate::inode::{FileAttributes, Ino};

pub(super) fn errno(error: &FsError) -> Errno {
    match error {
        FsError::NotFound => Errno::ENOENT,
        FsError::Exists => Errno::EEXIST,
        FsError::NotFolder => Errno::ENOTDIR,
        FsError::IsFolder => Errno::EISDIR,
        FsError::NotEmpty => Errno::ENOTEMPTY,
        FsError::NameTooLong => Errno::ENAMETOOLONG,
        FsError::Invalid => Errno::EINVAL,
        FsError::NotPermitted => Errno::EPERM,
        FsError::TooLarge => Errno::EFBIG,
        FsError::NothingBehind => Errno::ENXIO,
        FsError::NoSpace => Errno::ENOSPC,
        FsError::ReadOnly => Errno::EROFS,
        FsError::Pages(_) | FsError::Corrupt(_) => Errno::EIO,
    }
}

pub(super) fn kind(mode: u32) -> FileType {
    match mode & 0o170_000 {
        0o040_000 => FileType::Directory,
        0o120_000 => FileType::Symlink,
        0o010_000 => FileType::NamedPipe,
        0o140_000 => FileType::Socket,
        0o020_000 => FileType::CharDevice,
        0o060_000 => FileType::BlockDevice,
        _ => FileType::RegularFile,
    }
}

pub(super) fn type_bits(kind: FileType) -> u32 {
    match kind {
        FileType::Directory => libc::S_IFDIR,
        FileType::Symlink => libc::S_IFLNK,
        FileType::NamedPipe => libc::S_IFIFO,
        FileType::Socket => libc::S_IFSOCK,
        FileType::CharDevice => libc::S_IFCHR,
        FileType::BlockDevice => libc::S_IFBLK,
        FileType::RegularFile => libc::S_IFREG,
    }
}

pub(super) fn permissions(mode: Mode) -> u32 {
    mode.bits().into()
}

pub(super) fn attr(attributes: &FileAttributes) -> FileAttr {
    FileAttr {
        ino: INodeNo(attributes.ino.0),
        size: attributes.size,
        blocks: attributes.pages * attributes.page_bytes / 512,
        atime: attributes.atime,
        mtime: attributes.mtime,
        ctime: attributes.ctime,
        crtime: attributes.ctime,
        kind: kind(attributes.mode),
        perm: u16::try_from(attributes.mode & 0o7777).expect("twelve bits"),
        nlink: attributes.links,
        uid: attributes.uid,
        gid: attributes.gid,
        rdev: attributes.rdev,
        blksize: u32::try_from(attributes.page_bytes).expect("pages are small"),
        flags: 0,
    }
}

/// The attributes for a FUSE lookup reply which says that a name does not exist. The kernel may cache that reply.
pub(super) fn absent() -> FileAttr {
    let never = SystemTime::UNIX_EPOCH;
    FileAttr {
        ino: INodeNo(0),
        size: 0,
        blocks: 0,
        atime: never,
        mtime: never,
        ctime: never,
        crtime: never,
        kind: FileType::RegularFile,
        perm: 0,
        nlink: 0,
        uid: 0,
        gid: 0,
        rdev: 0,
        blksize: 0,
        flags: 0,
    }
}

pub(super) fn time(given: TimeOrNow) -> SystemTime {
    match given {
        TimeOrNow::SpecificTime(time) => time,
        TimeOrNow::Now => SystemTime::now(),
    }
}

pub(super) fn ino(number: INodeNo) -> Ino {
    Ino(number.0)
}

/// The meaning of `fallocate`'s mode, if it is supported.
pub(super) fn allocation(mode: i32) -> Option<FallocateMode> {
    let keep = mode & libc::FALLOC_FL_KEEP_SIZE != 0;
    match mode & !libc::FALLOC_FL_KEEP_SIZE {
        0 if keep => Some(FallocateMode::KeepSize),
        0 => Some(FallocateMode::Grow),
        libc::FALLOC_FL_PUNCH_HOLE if keep => Some(FallocateMode::PunchHole),
        libc::FALLOC_FL_ZERO_RANGE => Some(FallocateMode::ZeroRange { grow: !keep }),
        _ => None,
    }
}

pub(super) fn sought(whence: Whence) -> SeekTarget {
    match whence {
        Whence::Data => SeekTarget::Data,
        Whence::Hole => SeekTarget::Hole,
    }
}

pub(super) fn empty(reply: ReplyEmpty, done: Result<(), FsError>) {
    match done {
        Ok(()) => reply.ok(),
        Err(error) => reply.error(errno(&error)),
    }
}
