//! A process's identity in a region, and the join token that carries it.
//!
//! A join token is the identity itself: certificate, key, the region's root, and the nodes to call. It is made by the holder of
//! the CA's key, given to one process, and works without any server being up. Whoever has it is that process: it is a secret,
//! written to files that only their owner reads, never passed as an argument.

use std::path::Path;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD as BASE64;
use rcgen::ExtendedKeyUsagePurpose;
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

use quorate_base::{NodeId, RegionName};

use crate::ca::{CaError, CertificateAuthority};
use crate::engine_tls::EngineCertificateIssuer;
use crate::initial_layout::InitialRegionLayout;
use crate::node_directory::generation_name;
use crate::secret_file::write_secret;

/// First characters of a join token: what it is, and the version of what follows.
const TOKEN_PREFIX: &str = "quorate-join-1.";
/// The suffix after the region's name in a linked region's certificate.
pub(crate) const NEIGHBOUR_SUFFIX: &str = ".neighbour.quorate.internal";

/// A process's role in the region.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum ProcessRole {
    /// A node of a zone.
    Node(NodeId),
    /// A gateway, by the name it was given.
    Gateway(String),
    /// A linked region. It may call only the RPC methods that nodes expose to other regions.
    Neighbour(RegionName),
}

impl ProcessRole {
    /// The gateway that `quorate host` runs beside a node.
    #[must_use]
    pub fn gateway_of(node: &NodeId) -> ProcessRole {
        ProcessRole::Gateway(node.to_string())
    }

    /// The process's own name in its certificates. Gateways' names are free text: their certificates have a digest of it.
    #[must_use]
    pub fn certificate_name(&self) -> String {
        match self {
            ProcessRole::Node(node) => node_name(node),
            ProcessRole::Neighbour(region) => format!("{region}{NEIGHBOUR_SUFFIX}"),
            ProcessRole::Gateway(name) => {
                let digest = hex::encode(&Sha256::digest(name.as_bytes())[..12]);
                format!("{digest}.gateway.quorate.internal")
            }
        }
    }
}

/// A process's identity in a region: its role, certificate and private key.
#[derive(Clone, Serialize, Deserialize)]
pub struct ProcessTlsIdentity {
    /// The process's role.
    pub role: ProcessRole,
    /// The region's name and its initial nodes.
    pub map: InitialRegionLayout,
    pub(crate) root_pem: String,
    pub(crate) certificate_pem: String,
    pub(crate) key_pem: String,
    pub(crate) engine_authority: Option<CertificateAuthority>,
    /// The generation of the process's join token, incremented at each reissue so that older tokens can be revoked.
    #[serde(default)]
    pub generation: u32,
    /// The identity of the host's gateway and the host's configuration, if this comes from a join token that sets up a whole host.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub host: Option<Box<HostJoinTokenExtras>>,
}

/// The parts that a host needs beside its node's identity.
#[derive(Clone, Serialize, Deserialize)]
pub struct HostJoinTokenExtras {
    /// The identity of the host's gateway.
    pub gateway: ProcessTlsIdentity,
    /// The text of the host's configuration file.
    pub config: String,
}

/// Why an identity cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum IdentityError {
    /// The text is not a join token of a supported version.
    #[error("this is not a valid join token: {0}")]
    Malformed(String),
    /// The file could not be read or written.
    #[error("cannot use the identity file {path}: {source}")]
    File {
        /// The path of the identity file.
        path: String,
        /// The OS error.
        source: std::io::Error,
    },
    /// The identity's certificates cannot be used.
    #[error("the identity's certificates cannot be used: {0}")]
    Tls(String),
}

/// The text form of an identity, as handed to a new process.
#[derive(Clone)]
pub struct JoinToken(pub String);

impl ProcessTlsIdentity {
    /// Makes the first identity of a node.
    ///
    /// # Errors
    /// When a certificate cannot be made.
    pub fn for_node(
        ca: &CertificateAuthority,
        map: &InitialRegionLayout,
        node: &NodeId,
    ) -> Result<ProcessTlsIdentity, CaError> {
        ProcessTlsIdentity::issue(ca, map, ProcessRole::Node(node.clone()), 0)
    }

    /// Makes the first identity of a gateway.
    ///
    /// # Errors
    /// When a certificate cannot be made.
    pub fn for_gateway(
        ca: &CertificateAuthority,
        map: &InitialRegionLayout,
        name: &str,
    ) -> Result<ProcessTlsIdentity, CaError> {
        ProcessTlsIdentity::issue(ca, map, ProcessRole::Gateway(name.to_owned()), 0)
    }

    /// Issues an identity for a process, with this generation of its join token.
    ///
    /// # Errors
    /// When a certificate cannot be made.
    pub fn issue(
        ca: &CertificateAuthority,
        map: &InitialRegionLayout,
        role: ProcessRole,
        generation: u32,
    ) -> Result<ProcessTlsIdentity, CaError> {
        let engine_authority = match &role {
            ProcessRole::Node(node) => Some(ca.intermediate(&format!("Quorate {node} engines"))?),
            ProcessRole::Gateway(_) | ProcessRole::Neighbour(_) => None,
        };
        let own = role.certificate_name();
        let mut names = vec![own.clone()];
        if !matches!(role, ProcessRole::Neighbour(_)) {
            names.push(peer_name(&map.region));
        }
        names.extend(generation_name(&own, generation));
        let usages = vec![
            ExtendedKeyUsagePurpose::ServerAuth,
            ExtendedKeyUsagePurpose::ClientAuth,
        ];
        let (certificate_pem, key_pem) = ca.issue(&own, names, usages)?;
        Ok(ProcessTlsIdentity {
            role,
            map: map.clone(),
            root_pem: ca.certificate_pem.clone(),
            certificate_pem,
            key_pem,
            engine_authority,
            generation,
            host: None,
        })
    }

    /// The region's root certificate.
    #[must_use]
    pub fn root_pem(&self) -> &str {
        &self.root_pem
    }

    /// The issuer of this node's engine certificates; none for a gateway.
    #[must_use]
    pub fn engine_issuer(&self) -> Option<EngineCertificateIssuer> {
        let authority = self.engine_authority.clone()?;
        Some(EngineCertificateIssuer::new(
            self.root_pem.clone(),
            authority,
        ))
    }

    /// Encodes this identity as a join token. Any process that holds the token can act as this one.
    #[must_use]
    pub fn token(&self) -> JoinToken {
        let json = serde_json::to_vec(self).expect("an identity is plain data");
        JoinToken(format!("{TOKEN_PREFIX}{}", BASE64.encode(json)))
    }

    /// Reads a token.
    ///
    /// # Errors
    /// `Malformed` when the text is not a valid token.
    pub fn from_token(token: &str) -> Result<ProcessTlsIdentity, IdentityError> {
        let malformed = |why: &str| IdentityError::Malformed(why.to_owned());
        let text = token.trim().strip_prefix(TOKEN_PREFIX).ok_or_else(|| {
            malformed(
                "it does not start with `quorate-join-1.`; make one with `quorate region token`",
            )
        })?;
        let json = BASE64
            .decode(text)
            .map_err(|_| malformed("it is damaged or truncated"))?;
        serde_json::from_slice(&json).map_err(|e| malformed(&e.to_string()))
    }

    /// Keeps the identity in a file that only its owner reads.
    ///
    /// # Errors
    /// `File` when it cannot be written.
    pub fn save(&self, path: &Path) -> Result<(), IdentityError> {
        write_secret(path, self.token().0.as_bytes()).map_err(|source| file_error(path, source))
    }

    /// Reads an identity file.
    ///
    /// # Errors
    /// `File` when it cannot be read, `Malformed` when it is no identity.
    pub fn load(path: &Path) -> Result<ProcessTlsIdentity, IdentityError> {
        let text = std::fs::read_to_string(path).map_err(|source| file_error(path, source))?;
        ProcessTlsIdentity::from_token(&text)
    }
}

impl std::fmt::Debug for ProcessTlsIdentity {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("ProcessTlsIdentity")
            .field("role", &self.role)
            .finish_non_exhaustive()
    }
}

fn file_error(path: &Path, source: std::io::Error) -> IdentityError {
    IdentityError::File {
        path: path.display().to_string(),
        source,
    }
}

/// The name in a node's certificate, which callers verify.
pub(crate) fn node_name(node: &NodeId) -> String {
    format!("{node}.node.quorate.internal")
}

/// The name in the certificates of all processes of a region, and in no engine's.
pub(crate) fn peer_name(region: &RegionName) -> String {
    format!("peer.{region}.quorate.internal")
}
