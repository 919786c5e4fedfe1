//! Container images, unpacked into folders.
//!
//! An image is a list of layers, each a tar file that changes what the ones below it made. They come from a registry
//! (`registry`) or from a file (`archive`), are checked against their digests, and become one folder (`unpack`). Owns all
//! of that. Must not know what is in an image, or what the folder is for.

mod digest_reader;
mod error;
mod oci_archive;
mod registry;
mod unpack;
mod unpack_folder;

pub use error::ImageError;
pub use oci_archive::open_archive;
pub use registry::{RegistrySettings, pull};
pub use unpack::{LocalContainerImage, PullProgress, unpack};
