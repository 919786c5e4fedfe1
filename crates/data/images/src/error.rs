//! Errors of pulling and unpacking container images, with messages that say what to do next.

use std::io;
use std::path::PathBuf;

/// Why a container image cannot be fetched or unpacked.
#[derive(Debug, thiserror::Error)]
pub enum ImageError {
    /// The operating system refused something.
    #[error("{doing}: {cause}")]
    Io {
        /// The operation that failed, with the path.
        doing: String,
        /// The system's error.
        cause: io::Error,
    },
    /// An invalid container image reference.
    #[error("`{name}` is not a valid image name ({why}): use a name such as `postgres:17.4`")]
    Name {
        /// The invalid container image name, as it was requested.
        name: String,
        /// Why the name is invalid.
        why: String,
    },
    /// The container registry did not deliver the image.
    #[error("{name} cannot be fetched: {why}")]
    Registry {
        /// The name of the container image that could not be fetched.
        name: String,
        /// The error message of the registry or of the connection.
        why: String,
    },
    /// A file that is no archive of a container image.
    #[error(
        "{} holds no image that can be used here: {why}. Make one with `skopeo copy docker://postgres:17.4 \
         oci-archive:postgres.tar`, or with `docker save` of Docker 25 or later", path.display()
    )]
    Archive {
        /// The path of the file that should hold a container image.
        path: PathBuf,
        /// Why the file is unusable.
        why: String,
    },
    /// A container image that is damaged, cut short or made to do harm.
    #[error("the image is damaged, and nothing of it was kept: {0}")]
    Damaged(String),
}

impl ImageError {
    /// Wraps an OS error with the operation that failed.
    pub(crate) fn io(doing: impl Into<String>) -> impl FnOnce(io::Error) -> ImageError {
        let doing = doing.into();
        move |cause| ImageError::Io { doing, cause }
    }
}
