//! Unpacks the layers of a container image, one over another.

use std::fs::File;
use std::io::{BufReader, Read, Seek, SeekFrom};
use std::path::{Path, PathBuf};

use flate2::read::MultiGzDecoder;
use oci_client::manifest::OciDescriptor;

use crate::digest_reader::DigestReader;
use crate::error::ImageError;
use crate::unpack_folder::UnpackFolder;

/// A container image whose layers are on this host.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LocalContainerImage {
    /// The container image's name, as in `docker.io/library/postgres:17.4`; empty if unknown.
    pub name: String,
    /// The digest of the container image's manifest, which lists its layers' digests.
    pub digest: String,
    pub(crate) layers: Vec<LayerFileByteRange>,
}

/// The location of a container image layer's bytes on this host.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct LayerFileByteRange {
    pub(crate) digest: String,
    pub(crate) file: PathBuf,
    pub(crate) offset: u64,
    pub(crate) size: u64,
}

/// Progress of pulling or unpacking a container image.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PullProgress {
    /// More bytes of a container image's layer were downloaded from the registry.
    Fetched {
        /// The number of the container image's layer, counted from 1.
        layer: usize,
        /// The number of layers in the container image.
        of: usize,
        /// The layer's bytes downloaded so far.
        bytes: u64,
        /// The layer's total size in bytes.
        size: u64,
    },
    /// Unpacking of a container image's layer has begun.
    Unpacking {
        /// The number of the container image's layer, counted from 1.
        layer: usize,
        /// The number of layers in the container image.
        of: usize,
    },
}

impl LayerFileByteRange {
    /// A container image layer that is stored in a file of its own.
    pub(crate) fn in_file(described: &OciDescriptor, file: PathBuf) -> LayerFileByteRange {
        LayerFileByteRange {
            digest: described.digest.clone(),
            file,
            offset: 0,
            size: u64::try_from(described.size).unwrap_or(0),
        }
    }

    fn read(&self) -> Result<impl Read + use<>, ImageError> {
        let failed = || ImageError::io(format!("read {}", self.file.display()));
        let mut file = File::open(&self.file).map_err(failed())?;
        file.seek(SeekFrom::Start(self.offset)).map_err(failed())?;
        Ok(BufReader::new(file.take(self.size)))
    }
}

/// Unpacks a container image into `folder`, which is made and must not exist yet. When this fails, the folder's content is
/// unusable.
///
/// # Errors
/// [`ImageError::Damaged`] when a layer is not what its digest says, or has entries that would escape the folder;
/// [`ImageError::Io`].
pub fn unpack(
    image: &LocalContainerImage,
    folder: &Path,
    progress: &mut dyn FnMut(PullProgress),
) -> Result<(), ImageError> {
    let mut tree = UnpackFolder::make(folder)?;
    for (at, layer) in image.layers.iter().enumerate() {
        progress(PullProgress::Unpacking {
            layer: at + 1,
            of: image.layers.len(),
        });
        // Detect the compression by its magic bytes: media types differ among image builders.
        let mut start = [0; 4];
        let known = layer.read()?.read(&mut start).unwrap_or(0);
        let mut bytes = DigestReader::new(layer.read()?);
        let unpacked = match &start[..known] {
            [0x1f, 0x8b, ..] => tree.apply(MultiGzDecoder::new(&mut bytes)),
            [0x28, 0xb5, 0x2f, 0xfd] => match zstd::Decoder::new(&mut bytes) {
                Ok(unpacked) => tree.apply(unpacked),
                Err(error) => Err(ImageError::Damaged(error.to_string())),
            },
            _ => tree.apply(&mut bytes),
        };
        // Report a digest mismatch first: it is the root cause of any unpacking error.
        bytes.finish(&layer.digest)?;
        unpacked?;
    }
    tree.finish()
}
