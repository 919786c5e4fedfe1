//! The region's directory: its nodes' addresses, and which of its processes' certificates are not revoked.
//!
//! An identity holds what was true when its token was made. Later changes are in the directory: kept in the catalog, followed by
//! every process, and on disk beside its identity, so that it also holds before the catalog is reached.
//!
//! Each token of a process has a **generation**. It stands in the certificate as a name of its own; certificates of the first
//! generation have none. A host that was replaced may no longer act for its node: its generation is refused.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::{Arc, Mutex};

use rustls::pki_types::CertificateDer;
use serde::{Deserialize, Serialize};
use tokio::sync::watch;
use webpki::EndEntityCert;

use quorate_base::NodeId;

use crate::identity::ProcessRole;
use crate::secret_file::replace_secret;

const GENERATION: &str = "generation-";

/// The range of valid generations of one process's join token. Each reissue starts a new generation.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct JoinTokenGenerations {
    /// The generation of the newest join token issued.
    pub issued: u32,
    /// The oldest generation of the process's join token that is still accepted.
    pub accepted: u32,
}

/// A region's record of the node address changes and certificate revocations since its join tokens were issued.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AddressAndRevocationRecord {
    /// Incremented by each change of the node addresses or certificate revocations.
    pub version: u64,
    /// The nodes' RPC addresses. An unlisted node is at the address that it had when the join token was issued.
    pub nodes: BTreeMap<NodeId, SocketAddr>,
    /// The valid generations of each process's join token, by the process name in its certificate. All certificates of an unlisted
    /// process are accepted.
    pub processes: BTreeMap<String, JoinTokenGenerations>,
}

impl AddressAndRevocationRecord {
    /// The newest issued and the oldest accepted generation of a process's join token.
    #[must_use]
    pub fn generations(&self, process: &str) -> JoinTokenGenerations {
        self.processes.get(process).copied().unwrap_or_default()
    }

    /// Revokes all join tokens issued to a process so far. Its next token's generation is `gap` above the last.
    pub fn refuse(&mut self, process: &ProcessRole, gap: u32) {
        let generations = self
            .processes
            .entry(process.certificate_name())
            .or_default();
        generations.issued += gap;
        generations.accepted = generations.issued;
    }

    /// Whether a certificate is not revoked.
    fn accepts(&self, certificate: &CertificateDer<'_>) -> bool {
        let Some((process, generation)) = holder(certificate) else {
            return false;
        };
        generation >= self.generations(&process).accepted
    }
}

/// The extra name in a process's certificate that encodes its join token's generation; none for the first generation.
pub(crate) fn generation_name(process: &str, generation: u32) -> Option<String> {
    (generation > 0).then(|| format!("{GENERATION}{generation}.{process}"))
}

/// Extracts the process's name and the generation of its join token from its certificate.
fn holder(certificate: &CertificateDer<'_>) -> Option<(String, u32)> {
    let certificate = EndEntityCert::try_from(certificate).ok()?;
    let names: Vec<&str> = certificate.valid_dns_names().collect();
    let of_generation = names.iter().find_map(|name| {
        let (generation, process) = name.strip_prefix(GENERATION)?.split_once('.')?;
        Some((process.to_owned(), generation.parse().ok()?))
    });
    of_generation.or_else(|| names.first().map(|name| ((*name).to_owned(), 0)))
}

/// One process's cached copy of the directory of node addresses and revocations. Cheap to clone.
#[derive(Clone)]
pub struct CachedNodeDirectory {
    known: Arc<watch::Sender<AddressAndRevocationRecord>>,
    file: Arc<Mutex<Option<PathBuf>>>,
}

impl Default for CachedNodeDirectory {
    fn default() -> CachedNodeDirectory {
        CachedNodeDirectory {
            known: Arc::new(watch::Sender::default()),
            file: Arc::default(),
        }
    }
}

impl CachedNodeDirectory {
    /// Loads the directory from `file`, if it exists, and persists later updates there.
    ///
    /// # Errors
    /// When the file cannot be read.
    pub fn keep_in(&self, file: PathBuf) -> std::io::Result<()> {
        match std::fs::read(&file) {
            Ok(bytes) => {
                self.take_over(serde_json::from_slice(&bytes)?);
            }
            Err(e) if e.kind() == std::io::ErrorKind::NotFound => {}
            Err(e) => return Err(e),
        }
        *self.file.lock().expect("no holder panics") = Some(file);
        Ok(())
    }

    /// Adopts a list of node addresses and certificate revocations, unless a newer one is known. It takes effect at once, even if
    /// saving it fails.
    ///
    /// # Errors
    /// When it cannot be written to its file.
    pub fn learn(&self, directory: &AddressAndRevocationRecord) -> std::io::Result<()> {
        let file = self.file.lock().expect("no holder panics");
        if !self.take_over(directory.clone()) {
            return Ok(());
        }
        let Some(file) = file.as_ref() else {
            return Ok(());
        };
        // Overwrite the saved addresses and revocations only if they are older: another process may have saved a newer version
        // meanwhile.
        replace_secret(file, &serde_json::to_vec(directory)?, |present| {
            serde_json::from_slice(present).map_or(true, |kept: AddressAndRevocationRecord| {
                directory.version > kept.version
            })
        })
    }

    fn take_over(&self, directory: AddressAndRevocationRecord) -> bool {
        self.known.send_if_modified(|known| {
            let newer = directory.version > known.version;
            if newer {
                *known = directory;
            }
            newer
        })
    }

    /// The currently known node addresses and certificate revocations.
    #[must_use]
    pub fn current(&self) -> AddressAndRevocationRecord {
        self.known.borrow().clone()
    }

    /// A node's current RPC address, if it has moved.
    pub(crate) fn address(&self, node: &NodeId) -> Option<SocketAddr> {
        self.known.borrow().nodes.get(node).copied()
    }

    pub(crate) fn version(&self) -> u64 {
        self.known.borrow().version
    }

    pub(crate) fn accepts(&self, certificate: &CertificateDer<'_>) -> bool {
        self.known.borrow().accepts(certificate)
    }

    /// Waits until a certificate is revoked.
    pub(crate) async fn refuses(&self, certificate: &CertificateDer<'_>) {
        let mut known = self.known.subscribe();
        // The sender lives in this handle, so the channel cannot close while we wait.
        let _ = known.wait_for(|known| !known.accepts(certificate)).await;
    }
}

#[cfg(test)]
mod tests {
    use rustls::pki_types::pem::PemObject;

    use super::*;
    use crate::{
        CertificateAuthority, InitialRegionLayout, NodeContactInfo, ProcessRole, ProcessTlsIdentity,
    };

    fn certificate(identity: &ProcessTlsIdentity) -> CertificateDer<'static> {
        CertificateDer::from_pem_slice(identity.certificate_pem.as_bytes()).unwrap()
    }

    #[test]
    fn a_generation_that_was_replaced_is_refused() {
        let region: quorate_base::RegionName = "us-east-1".parse().unwrap();
        let node = region.zone('a').node(1);
        let map = InitialRegionLayout {
            region: region.clone(),
            nodes: vec![NodeContactInfo {
                id: node.clone(),
                address: ([127, 0, 0, 1], 1).into(),
                voter: true,
            }],
        };
        let ca = CertificateAuthority::create(&region).unwrap();
        let roles = [
            ProcessRole::Node(node),
            ProcessRole::Gateway(String::from("gw_1 of the office")),
        ];
        for role in roles {
            let name = role.certificate_name();
            let issue = |generation| {
                ProcessTlsIdentity::issue(&ca, &map, role.clone(), generation).unwrap()
            };
            let [first, second] = [0, 1].map(|generation| certificate(&issue(generation)));
            let mut directory = AddressAndRevocationRecord::default();
            assert!(directory.accepts(&first) && directory.accepts(&second));
            let generations = JoinTokenGenerations {
                issued: 1,
                accepted: 1,
            };
            directory.processes.insert(name, generations);
            assert!(!directory.accepts(&first), "{role:?}");
            assert!(directory.accepts(&second), "{role:?}");
        }
    }

    #[test]
    fn what_is_learned_is_kept_and_never_goes_back() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("directory");
        let of_version = |version| AddressAndRevocationRecord {
            version,
            ..AddressAndRevocationRecord::default()
        };
        let known = CachedNodeDirectory::default();
        known.keep_in(file.clone()).unwrap();
        known.learn(&of_version(3)).unwrap();
        known.learn(&of_version(2)).unwrap();
        assert_eq!(known.version(), 3);
        let again = CachedNodeDirectory::default();
        again.keep_in(file).unwrap();
        assert_eq!(again.version(), 3);
    }

    /// A CLI command and the running region share one file of node addresses and revocations.
    #[test]
    fn several_keep_what_they_learn_in_one_file() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("directory");
        std::thread::scope(|scope| {
            for first in 0..4 {
                let file = file.clone();
                scope.spawn(move || {
                    let known = CachedNodeDirectory::default();
                    known.keep_in(file).unwrap();
                    for version in (first..200).step_by(4) {
                        let directory = AddressAndRevocationRecord {
                            version,
                            ..AddressAndRevocationRecord::default()
                        };
                        known.learn(&directory).unwrap();
                    }
                });
            }
        });
        let known = CachedNodeDirectory::default();
        known.keep_in(file).unwrap();
        assert_eq!(known.version(), 199);
    }
}
