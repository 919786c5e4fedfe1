//! What can go wrong with an image, in words that say what to do next.

use std::io;
use std::path::PathBuf;

/// An image that cannot be had or unpacked.
#[derive(Debug, thiserror::Error)]
pub enum ImageError {
    /// The operating system refused something.
    #[error("{doing}: {cause}")]
    Io {
        /// What was being done, with the path.
        doing: String,
        /// The system's error.
        cause: io::Error,
    },
    /// The name is none that a registry could know.
    #[error("`{name}` is not a valid image name ({why}): use a name such as `postgres:17.4`")]
    Name {
        /// What was asked for.
        name: String,
        /// What is wrong with it.
        why: String,
    },
    /// The registry did not give the image.
    #[error("{name} cannot be fetched: {why}")]
    Registry {
        /// The image.
        name: String,
        /// The registry's words, or those of the connection to it.
        why: String,
    },
    /// A file that is no archive of an image.
    #[error(
        "{} holds no image that can be used here: {why}. Make one with `skopeo copy docker://postgres:17.4 \
         oci-archive:postgres.tar`, or with `docker save` of Docker 25 or later", path.display()
    )]
    Archive {
        /// The file.
        path: PathBuf,
        /// What is missing in it.
        why: String,
    },
    /// An image that is damaged, cut short or made to do harm.
    #[error("the image is damaged, and nothing of it was kept: {0}")]
    Damaged(String),
}

impl ImageError {
    /// Adds what was being done to an error of the operating system.
    pub(crate) fn io(doing: impl Into<String>) -> impl FnOnce(io::Error) -> ImageError {
        let doing = doing.into();
        move |cause| ImageError::Io { doing, cause }
    }
}
