//! Archive errors, and the classification of `object_store` errors.

use std::error::Error;
use std::io;

use object_store::client::HttpError;

use crate::ObjectName;

/// A failed operation on the archive.
#[derive(Debug, thiserror::Error)]
pub enum ArchiveError {
    /// No object has this name.
    #[error("the archive has no object `{name}`")]
    NotFound {
        /// The name that was asked for.
        name: ObjectName,
    },
    /// A user's bucket is not there.
    #[error("The specified bucket does not exist: {place}")]
    NoBucket {
        /// The bucket's name, or the folder that would stand in for it.
        place: String,
    },
    /// An object has this name already: objects never change.
    #[error("the archive has an object `{name}` already")]
    AlreadyThere {
        /// The name that the new object was to have, and that an existing object has.
        name: ObjectName,
    },
    /// The stored data is damaged, or differs from the expected content.
    #[error("the object `{name}` is damaged: expected {expected}, found {found}")]
    Corrupt {
        /// The name of the damaged archive object.
        name: ObjectName,
        /// A description of the content that the damaged object should have.
        expected: String,
        /// A description of the content that the damaged object has instead.
        found: String,
    },
    /// The object is encrypted with a key that this process lacks.
    #[error("the object `{name}` is encrypted, and needs the key of its archive")]
    NoKey {
        /// The name of the encrypted archive object.
        name: ObjectName,
    },
    /// The disk or the bucket is full.
    #[error("{doing}: no space is left: {detail}")]
    NoSpace {
        /// The operation that failed.
        doing: String,
        /// The error message from the OS or S3.
        detail: String,
    },
    /// Access failed: permission denied, invalid credentials, or a missing bucket.
    #[error("{doing}: refused: {detail}")]
    Refused {
        /// The operation that failed.
        doing: String,
        /// The error message from the OS or S3.
        detail: String,
    },
    /// S3 does not respond, or returns server errors. The outcome of a write is unknown.
    #[error("{doing}: the archive cannot be reached: {detail}")]
    Unreachable {
        /// The operation that failed.
        doing: String,
        /// The last failure.
        detail: String,
    },
    /// The S3 server accepts writes, but does not return the written objects correctly.
    #[error("{place} cannot keep backups: {why}")]
    Unfit {
        /// The S3 bucket that cannot keep backups, and its server.
        place: String,
        /// The wrong answer that the server gave.
        why: String,
    },
    /// An invalid object name.
    #[error("`{name}` is not a valid object name: {why}")]
    BadName {
        /// The invalid name.
        name: String,
        /// Why the name is invalid.
        why: &'static str,
    },
    /// A configuration that cannot work.
    #[error("archive: {why}")]
    BadConfig {
        /// Why the configuration is invalid.
        why: String,
    },
    /// An object, or a list of objects, beyond the archive's bounds.
    #[error("{what} exceeds the archive's limit of {max}")]
    TooLarge {
        /// The object or listing that exceeds the limit.
        what: String,
        /// The limit that was exceeded.
        max: u64,
    },
    /// An OS error, or an unexpected response from S3.
    #[error("{doing}: {source}")]
    Io {
        /// The operation that failed, with the path.
        doing: String,
        /// The error.
        source: io::Error,
    },
}

impl ArchiveError {
    /// Wraps an OS error with the operation that failed.
    pub(crate) fn io(doing: impl Into<String>) -> impl FnOnce(io::Error) -> ArchiveError {
        let doing = doing.into();
        move |source| match decide_kind(&source) {
            ObjectStoreErrorKind::NoSpace => ArchiveError::NoSpace {
                doing,
                detail: source.to_string(),
            },
            ObjectStoreErrorKind::Refused => ArchiveError::Refused {
                doing,
                detail: source.to_string(),
            },
            _ => ArchiveError::Io { doing, source },
        }
    }

    /// Wraps an `object_store` error with the operation that failed.
    ///
    /// "Not found" becomes [`ArchiveError::Refused`] here. Readers map it to [`ArchiveError::NotFound`] beforehand, and for a
    /// writer it means a missing bucket.
    pub(crate) fn store(
        doing: impl Into<String>,
    ) -> impl FnOnce(object_store::Error) -> ArchiveError {
        let doing = doing.into();
        move |error| {
            let detail = error.to_string();
            match decide_kind(&error) {
                ObjectStoreErrorKind::NoSpace => ArchiveError::NoSpace { doing, detail },
                ObjectStoreErrorKind::Refused => ArchiveError::Refused { doing, detail },
                ObjectStoreErrorKind::Unreachable => ArchiveError::Unreachable { doing, detail },
                ObjectStoreErrorKind::Other => ArchiveError::Io {
                    doing,
                    source: io::Error::other(error),
                },
            }
        }
    }
}

/// Whether an error means that only the key is missing. A missing bucket does not count.
pub(crate) fn is_not_found(error: &object_store::Error) -> bool {
    matches!(error, object_store::Error::NotFound { .. })
        && !error.to_string().contains("NoSuchBucket")
}

/// Whether a write failed with a device I/O error, which leaves the disk's content unknown.
pub(crate) fn is_device_failure(error: &(dyn Error + 'static)) -> bool {
    chain(error).any(|e| {
        e.downcast_ref::<io::Error>()
            .is_some_and(|e| e.raw_os_error() == Some(nix::errno::Errno::EIO as i32))
    })
}

#[derive(Debug, PartialEq, Eq)]
enum ObjectStoreErrorKind {
    NoSpace,
    Refused,
    Unreachable,
    Other,
}

/// Classifies an error by its source chain, outermost first. S3 responses are matched by text, because `object_store` keeps the
/// status type private.
fn decide_kind(error: &(dyn Error + 'static)) -> ObjectStoreErrorKind {
    for link in chain(error) {
        if let Some(
            object_store::Error::PermissionDenied { .. }
            | object_store::Error::Unauthenticated { .. }
            | object_store::Error::NotFound { .. },
        ) = link.downcast_ref()
        {
            return ObjectStoreErrorKind::Refused;
        }
        if let Some(error) = link.downcast_ref::<io::Error>() {
            match error.kind() {
                io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded => {
                    return ObjectStoreErrorKind::NoSpace;
                }
                io::ErrorKind::PermissionDenied | io::ErrorKind::ReadOnlyFilesystem => {
                    return ObjectStoreErrorKind::Refused;
                }
                _ => {}
            }
        }
        if link.is::<HttpError>() {
            return ObjectStoreErrorKind::Unreachable;
        }
    }
    decide_kind_of_answer(&error.to_string())
}

fn decide_kind_of_answer(text: &str) -> ObjectStoreErrorKind {
    const FULL: [&str; 4] = [
        "status code: 507",
        "StorageFull",
        "QuotaExceeded",
        "InsufficientStorage",
    ];
    const FAILING: [&str; 4] = [
        "status code: 5",
        "status code: 429",
        "SlowDown",
        "InternalError",
    ];
    let says = |words: &[&str]| words.iter().any(|word| text.contains(word));
    if says(&FULL) {
        ObjectStoreErrorKind::NoSpace
    } else if says(&FAILING) {
        ObjectStoreErrorKind::Unreachable
    } else {
        ObjectStoreErrorKind::Other
    }
}

fn chain<'a>(error: &'a (dyn Error + 'static)) -> impl Iterator<Item = &'a (dyn Error + 'static)> {
    std::iter::successors(Some(error), |error| inner(*error))
}

/// The next error of a source chain. An `io::Error`'s `source` skips the error that it wraps, so that one is fetched directly.
fn inner<'a>(error: &'a (dyn Error + 'static)) -> Option<&'a (dyn Error + 'static)> {
    match error
        .downcast_ref::<io::Error>()
        .and_then(io::Error::get_ref)
    {
        Some(wrapped) => Some(wrapped),
        None => error.source(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn local(source: io::Error) -> object_store::Error {
        object_store::Error::Generic {
            store: "LocalFileSystem",
            source: Box::new(source),
        }
    }

    #[test]
    fn a_full_disk_and_a_closed_folder_are_distinguished() {
        let error = ArchiveError::store("x")(local(io::ErrorKind::StorageFull.into()));
        assert!(matches!(error, ArchiveError::NoSpace { .. }), "{error:?}");
        let error = ArchiveError::store("x")(local(io::ErrorKind::PermissionDenied.into()));
        assert!(matches!(error, ArchiveError::Refused { .. }), "{error:?}");
        let error = ArchiveError::io("x")(io::ErrorKind::StorageFull.into());
        assert!(matches!(error, ArchiveError::NoSpace { .. }), "{error:?}");
    }

    #[test]
    fn a_failing_device_is_found_in_the_chain() {
        let failing = io::Error::other(io::Error::from_raw_os_error(5));
        assert!(is_device_failure(&local(failing)));
        assert!(!is_device_failure(&local(
            io::ErrorKind::StorageFull.into()
        )));
    }

    #[test]
    fn answers_of_s3_are_sorted_by_their_words() {
        for (text, kind) in [
            (
                "Server returned non-2xx status code: 507 Insufficient",
                ObjectStoreErrorKind::NoSpace,
            ),
            (
                "<Code>XMinioStorageFull</Code>",
                ObjectStoreErrorKind::NoSpace,
            ),
            (
                "Server returned non-2xx status code: 503 x",
                ObjectStoreErrorKind::Unreachable,
            ),
            (
                "Server returned non-2xx status code: 400 x",
                ObjectStoreErrorKind::Other,
            ),
        ] {
            assert_eq!(decide_kind_of_answer(text), kind, "{text}");
        }
    }
}
