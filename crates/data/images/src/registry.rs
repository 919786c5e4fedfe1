//! Fetches container images from registries.

use std::io;
use std::path::Path;
use std::time::Duration;

use futures_util::StreamExt;
use oci_client::client::{BlobResponse, ClientConfig, ClientProtocol};
use oci_client::errors::OciDistributionError;
use oci_client::manifest::OciDescriptor;
use oci_client::secrets::RegistryAuth;
use oci_client::{Client, Reference};
use tokio::fs::File;
use tokio::io::{AsyncSeekExt, AsyncWriteExt};

use quorate_base::Backoff;

use crate::digest_reader::hex_of;
use crate::error::ImageError;
use crate::unpack::{LayerFileByteRange, LocalContainerImage, PullProgress};

/// Timeout for a container registry that sends nothing.
const SILENCE_MAX: Duration = Duration::from_secs(30);
/// Maximum consecutive attempts without progress, as in Docker.
const TRIES_MAX: u32 = 5;
const DOWNLOAD_BACKOFF: Backoff = Backoff::from_millis(500, 4_000);

/// The settings for pulling container images from registries.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RegistrySettings {
    /// The registry prefix for container image names without a `/`, as in `docker.io/library`.
    pub short_names: String,
    /// The user name and password for a container registry that requires a login.
    pub login: Option<(String, String)>,
}

/// Fetches the layers of a container image for this host's processor into `folder`, which is there. [`crate::unpack`] checks their
/// digests.
///
/// # Errors
/// [`ImageError::Name`], [`ImageError::Registry`], [`ImageError::Io`].
pub async fn pull(
    registry: &RegistrySettings,
    name: &str,
    folder: &Path,
    progress: &mut (dyn FnMut(PullProgress) + Send),
) -> Result<LocalContainerImage, ImageError> {
    let image = reference(registry, name)?;
    quorate_tls::install_provider();
    let client = Client::try_from(ClientConfig {
        protocol: protocol(image.resolve_registry()),
        read_timeout: Some(SILENCE_MAX),
        connect_timeout: Some(SILENCE_MAX),
        ..ClientConfig::default()
    });
    let client = client.map_err(|e| refusal(&image, &e))?;
    let login = match &registry.login {
        Some((user, password)) => RegistryAuth::Basic(user.clone(), password.clone()),
        None => RegistryAuth::Anonymous,
    };
    let mut tries = RetryCounter::default();
    let (manifest, digest) = loop {
        match client.pull_image_manifest(&image, &login).await {
            Ok(found) => break found,
            Err(error) if tries.should_retry(&error).await => {}
            Err(error) => return Err(refusal(&image, &error)),
        }
    };
    let mut layers = Vec::new();
    for (at, described) in manifest.layers.iter().enumerate() {
        let file = folder.join(hex_of(&described.digest)?);
        let layer = LayerFileByteRange::in_file(described, file);
        let mut fetched = |bytes| {
            progress(PullProgress::Fetched {
                layer: at + 1,
                of: manifest.layers.len(),
                bytes,
                size: layer.size,
            });
        };
        let mut download = LayerDownload {
            client: &client,
            image: &image,
            described,
            layer: &layer,
            bytes: 0,
        };
        download.finish(&mut fetched).await?;
        layers.push(layer);
    }
    Ok(LocalContainerImage {
        name: image.to_string(),
        digest,
        layers,
    })
}

/// The download of one image layer into its file.
struct LayerDownload<'a> {
    client: &'a Client,
    image: &'a Reference,
    described: &'a OciDescriptor,
    layer: &'a LayerFileByteRange,
    /// Bytes of the layer downloaded so far.
    bytes: u64,
}

impl LayerDownload<'_> {
    /// Downloads the layer. Resumes after an interruption, as long as attempts make progress.
    async fn finish(&mut self, fetched: &mut (dyn FnMut(u64) + Send)) -> Result<(), ImageError> {
        let mut file = File::create(&self.layer.file)
            .await
            .map_err(self.unwritten())?;
        let mut tries = RetryCounter::default();
        let mut bytes_most = 0;
        while let Err(error) = self.fetch_rest(&mut file, fetched).await? {
            if self.bytes > bytes_most {
                (tries, bytes_most) = (RetryCounter::default(), self.bytes);
            }
            // An error after the container image layer's last byte means a digest mismatch, which resuming cannot fix.
            if self.bytes >= self.layer.size || !tries.should_retry(&error).await {
                return Err(refusal(self.image, &error));
            }
        }
        file.flush().await.map_err(self.unwritten())
    }

    /// Requests the rest of a container image layer once. The outer error is a local one, and the inner one comes from the
    /// registry.
    async fn fetch_rest(
        &mut self,
        file: &mut File,
        fetched: &mut (dyn FnMut(u64) + Send),
    ) -> Result<Result<(), OciDistributionError>, ImageError> {
        let client = self.client;
        let image = self.image;
        let described = self.described;
        let answer = match self.bytes {
            0 => client
                .pull_blob_stream(image, described)
                .await
                .map(BlobResponse::Full),
            offset => {
                client
                    .pull_blob_stream_partial(image, described, offset, None)
                    .await
            }
        };
        let mut stream = match answer {
            Ok(BlobResponse::Partial(stream)) => stream,
            // The registry ignored the range request, so the download restarts from the beginning.
            Ok(BlobResponse::Full(stream)) => {
                self.bytes = 0;
                file.rewind().await.map_err(self.unwritten())?;
                stream
            }
            Err(error) => return Ok(Err(error)),
        };
        while let Some(part) = stream.next().await {
            let part = match part {
                Ok(part) => part,
                Err(error) => return Ok(Err(error.into())),
            };
            file.write_all(&part).await.map_err(self.unwritten())?;
            self.bytes += part.len() as u64;
            fetched(self.bytes);
        }
        if self.bytes < self.layer.size {
            return Ok(Err(io::Error::from(io::ErrorKind::UnexpectedEof).into()));
        }
        Ok(Ok(()))
    }

    fn unwritten(&self) -> impl FnOnce(io::Error) -> ImageError + use<> {
        ImageError::io(format!("write {}", self.layer.file.display()))
    }
}

/// Counts the consecutive failed download attempts.
#[derive(Default)]
struct RetryCounter(u32);

impl RetryCounter {
    /// Whether to retry a download after this error. If so, waits for the backoff first.
    async fn should_retry(&mut self, error: &OciDistributionError) -> bool {
        let may_pass = match error {
            OciDistributionError::RequestError(_) | OciDistributionError::IoError(_) => true,
            OciDistributionError::ServerError { code, .. } => *code >= 500,
            _ => false,
        };
        self.0 += 1;
        if !may_pass || self.0 >= TRIES_MAX {
            return false;
        }
        tokio::time::sleep(DOWNLOAD_BACKOFF.pause(u64::from(self.0 - 1))).await;
        true
    }
}

fn refusal(image: &Reference, error: &OciDistributionError) -> ImageError {
    ImageError::Registry {
        name: image.to_string(),
        why: reason(error),
    }
}

fn reference(registry: &RegistrySettings, name: &str) -> Result<Reference, ImageError> {
    let full = match name.contains('/') {
        true => name.to_owned(),
        false => format!("{}/{name}", registry.short_names.trim_end_matches('/')),
    };
    full.parse()
        .map_err(|e: oci_client::ParseError| ImageError::Name {
            name: name.to_owned(),
            why: e.to_string(),
        })
}

/// Chooses HTTP or HTTPS. A registry on localhost needs no certificate, as with other image tools.
fn protocol(registry: &str) -> ClientProtocol {
    let host = registry.rsplit_once(':').map_or(registry, |(host, _)| host);
    let address = host.trim_matches(['[', ']']).parse::<std::net::IpAddr>();
    if host == "localhost" || address.is_ok_and(|address| address.is_loopback()) {
        ClientProtocol::Http
    } else {
        ClientProtocol::Https
    }
}

/// The error message with its causes: the library's own message ends at "error sending request".
fn reason(error: &OciDistributionError) -> String {
    let mut words = vec![error.to_string()];
    let mut cause = std::error::Error::source(error);
    while let Some(error) = cause {
        let more = error.to_string();
        if !words.iter().any(|said| said.contains(&more)) {
            words.push(more);
        }
        cause = error.source();
    }
    words.join(": ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn short_names_are_completed_and_full_ones_taken() {
        let registry = RegistrySettings {
            short_names: String::from("docker.io/library"),
            login: None,
        };
        let full = |name| reference(&registry, name).map(|image| image.to_string());
        assert_eq!(
            full("postgres:17.4").unwrap(),
            "docker.io/library/postgres:17.4"
        );
        assert_eq!(
            full("valkey/valkey:8.1").unwrap(),
            "docker.io/valkey/valkey:8.1"
        );
        assert_eq!(full("127.0.0.1:5000/db:1").unwrap(), "127.0.0.1:5000/db:1");
        assert!(full("Postgres 17").is_err());
    }

    #[test]
    fn only_this_hosts_own_registry_goes_without_tls() {
        for (registry, expected) in [
            ("localhost:5000", ClientProtocol::Http),
            ("127.0.0.1:5000", ClientProtocol::Http),
            ("[::1]:5000", ClientProtocol::Http),
            ("docker.io", ClientProtocol::Https),
            ("127.example.com", ClientProtocol::Https),
        ] {
            assert_eq!(protocol(registry), expected, "{registry}");
        }
    }
}
