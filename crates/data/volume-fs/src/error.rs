//! Why an operation on the files of a volume fails.

use quorate_volume::PageIoError;

/// Why an operation fails. Each has one error number of POSIX.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum FsError {
    /// ENOENT.
    #[error("there is no such file")]
    NotFound,
    /// EEXIST.
    #[error("the name is taken")]
    Exists,
    /// ENOTDIR.
    #[error("not a folder")]
    NotFolder,
    /// EISDIR.
    #[error("a folder")]
    IsFolder,
    /// ENOTEMPTY.
    #[error("the folder is not empty")]
    NotEmpty,
    /// ENAMETOOLONG.
    #[error("the name is too long")]
    NameTooLong,
    /// EINVAL.
    #[error("the arguments are invalid")]
    Invalid,
    /// EPERM.
    #[error("not permitted")]
    NotPermitted,
    /// EFBIG.
    #[error("the file would be too large")]
    TooLarge,
    /// ENXIO: no data or hole at or after the seek offset.
    #[error("there is no data or hole after this offset")]
    NothingBehind,
    /// ENOSPC.
    #[error("no space is left")]
    NoSpace,
    /// EROFS.
    #[error("the file system is read-only")]
    ReadOnly,
    /// EIO: the pages cannot be read or written any more.
    #[error(transparent)]
    Pages(PageIoError),
    /// EIO: the volume contains no file system, or a corrupt one.
    #[error("the volume holds no valid file system: {0}")]
    Corrupt(String),
}

impl From<PageIoError> for FsError {
    fn from(error: PageIoError) -> Self {
        match error {
            PageIoError::NoSpace(_) | PageIoError::BeyondEnd(_) => FsError::NoSpace,
            PageIoError::ReadOnly => FsError::ReadOnly,
            other => FsError::Pages(other),
        }
    }
}
