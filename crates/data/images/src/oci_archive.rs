//! Container images in files: archives in the Open Container Initiative's layout (`image-layout.md`), as skopeo, podman and Docker
//! write them.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{Read, Seek, SeekFrom};
use std::path::{Path, PathBuf};

use oci_client::manifest::{
    IMAGE_MANIFEST_LIST_MEDIA_TYPE, OCI_IMAGE_INDEX_MEDIA_TYPE, OciImageIndex, OciImageManifest,
};
use tar::Archive;

use crate::digest_reader::{DigestReader, hex_of};
use crate::error::ImageError;
use crate::unpack::{LayerFileByteRange, LocalContainerImage};

const INDEX: &str = "index.json";
/// Maximum size of a container image index or manifest. Real ones take a few kilobytes.
const LIST_BYTES_MAX: u64 = 4 << 20;
/// Maximum nesting of container image indexes. An archive's index may point to a multi-architecture index.
const DEPTH_MAX: u32 = 3;
/// The annotations that hold a container image's name: Docker's, then the standard one.
const NAMES: [&str; 2] = [
    "io.containerd.image.name",
    "org.opencontainers.image.ref.name",
];

/// An index of the files in a container image archive, which is read in place: name, offset and length.
struct OciArchiveFileIndex<'a> {
    path: &'a Path,
    files: BTreeMap<PathBuf, (u64, u64)>,
}

/// Finds the container image for this host's architecture in an OCI archive. Its layers are read from the archive when it is
/// unpacked.
///
/// # Errors
/// [`ImageError::Archive`] when the archive has no matching image, or several; [`ImageError::Damaged`], [`ImageError::Io`].
pub fn open_archive(path: &Path) -> Result<LocalContainerImage, ImageError> {
    let contents = OciArchiveFileIndex::read(path)?;
    let (at, length) = contents.place(INDEX)?;
    let index = contents.bytes(at, length)?;
    let mut images = Vec::new();
    let mut others = Vec::new();
    contents.collect(&index, "", DEPTH_MAX, &mut images, &mut others)?;
    images.dedup_by(|a, b| a.digest == b.digest);
    match images.len() {
        1 => Ok(images.remove(0)),
        0 if others.is_empty() => Err(contents.refuse("it is empty")),
        0 => Err(contents.refuse(&format!(
            "it is for {}, and this host has {}",
            others.join(", "),
            host_architecture()
        ))),
        _ => {
            let names: Vec<&str> = images.iter().map(|image| image.name.as_str()).collect();
            let names = names.join(", ");
            Err(contents.refuse(&format!("there are several ({names}): save only one")))
        }
    }
}

impl OciArchiveFileIndex<'_> {
    fn read(path: &Path) -> Result<OciArchiveFileIndex<'_>, ImageError> {
        let failed = || ImageError::io(format!("read {}", path.display()));
        let file = File::open(path).map_err(failed())?;
        let mut contents = OciArchiveFileIndex {
            path,
            files: BTreeMap::new(),
        };
        let no_archive = |e: std::io::Error| ImageError::Archive {
            path: path.to_path_buf(),
            why: format!("it is not a complete tar file ({e})"),
        };
        let mut archive = Archive::new(file);
        for entry in archive.entries_with_seek().map_err(no_archive)? {
            let entry = entry.map_err(no_archive)?;
            let name = entry.path().map_err(no_archive)?.components().collect();
            let place = (entry.raw_file_position(), entry.size());
            contents.files.insert(name, place);
        }
        Ok(contents)
    }

    fn refuse(&self, why: &str) -> ImageError {
        ImageError::Archive {
            path: self.path.to_path_buf(),
            why: why.to_owned(),
        }
    }

    fn place(&self, name: &str) -> Result<(u64, u64), ImageError> {
        let found = self.files.get(Path::new(name)).copied();
        found.ok_or_else(|| self.refuse(&format!("{name} is missing")))
    }

    fn bytes(&self, at: u64, length: u64) -> Result<Vec<u8>, ImageError> {
        let failed = || ImageError::io(format!("read {}", self.path.display()));
        let mut file = File::open(self.path).map_err(failed())?;
        file.seek(SeekFrom::Start(at)).map_err(failed())?;
        let mut bytes = Vec::new();
        let mut part = file.take(length.min(LIST_BYTES_MAX));
        part.read_to_end(&mut bytes).map_err(failed())?;
        Ok(bytes)
    }

    fn blob(&self, digest: &str) -> Result<(u64, u64), ImageError> {
        self.place(&format!("blobs/sha256/{}", hex_of(digest)?))
    }

    /// Reads a container image index, manifest or configuration from the archive by its digest.
    fn document(&self, digest: &str) -> Result<Vec<u8>, ImageError> {
        let (at, length) = self.blob(digest)?;
        let bytes = self.bytes(at, length)?;
        DigestReader::new(bytes.as_slice()).finish(digest)?;
        Ok(bytes)
    }

    /// Collects the container images in an OCI index that match this host's architecture, and notes which other architectures it
    /// offers.
    fn collect(
        &self,
        list: &[u8],
        above: &str,
        depth: u32,
        images: &mut Vec<LocalContainerImage>,
        others: &mut Vec<String>,
    ) -> Result<(), ImageError> {
        let list: OciImageIndex = parse(list)?;
        for entry in list.manifests {
            let named = entry.annotations.unwrap_or_default();
            let name = NAMES.iter().find_map(|key| named.get(*key));
            let name = name.map_or(above, String::as_str);
            let is_list = [IMAGE_MANIFEST_LIST_MEDIA_TYPE, OCI_IMAGE_INDEX_MEDIA_TYPE]
                .contains(&entry.media_type.as_str());
            // An index may list images for other architectures that the archive does not contain.
            let is_there = self.blob(&entry.digest).is_ok();
            if is_list && is_there && depth > 0 {
                let list = self.document(&entry.digest)?;
                self.collect(&list, name, depth - 1, images, others)?;
            } else if is_there && !is_list {
                let manifest: OciImageManifest = parse(&self.document(&entry.digest)?)?;
                let config: serde_json::Value = parse(&self.document(&manifest.config.digest)?)?;
                match config["architecture"].as_str() {
                    Some(processor) if processor == host_architecture() => {
                        images.push(self.image(name, &entry.digest, &manifest)?);
                    }
                    // Skip entries without an architecture: build attestations are listed like container images.
                    None | Some("" | "unknown") => {}
                    Some(processor) => others.push(processor.to_owned()),
                }
            }
        }
        Ok(())
    }

    fn image(
        &self,
        name: &str,
        digest: &str,
        manifest: &OciImageManifest,
    ) -> Result<LocalContainerImage, ImageError> {
        let layer = |digest: &String| {
            let (offset, size) = self.blob(digest)?;
            Ok(LayerFileByteRange {
                digest: digest.clone(),
                file: self.path.to_path_buf(),
                offset,
                size,
            })
        };
        let layers = manifest
            .layers
            .iter()
            .map(|described| layer(&described.digest));
        Ok(LocalContainerImage {
            name: name.to_owned(),
            digest: digest.to_owned(),
            layers: layers.collect::<Result<_, ImageError>>()?,
        })
    }
}

fn parse<T: serde::de::DeserializeOwned>(bytes: &[u8]) -> Result<T, ImageError> {
    serde_json::from_slice(bytes)
        .map_err(|e| ImageError::Damaged(format!("a list in it cannot be read: {e}")))
}

/// This host's architecture, as OCI images name it.
fn host_architecture() -> &'static str {
    match std::env::consts::ARCH {
        "x86_64" => "amd64",
        "aarch64" => "arm64",
        "powerpc64" => "ppc64le",
        other => other,
    }
}
