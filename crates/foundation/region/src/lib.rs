//! A region's zones and nodes, their identities, and the RPCs between them over mutual TLS.
//!
//! Owns which processes belong to a region, and how they communicate. Must not know what nodes store.

pub mod api_certificate;
mod ca;
mod directory;
mod engine_tls;
mod identity;
mod map;
mod replication_tls;
mod secret_file;
pub mod transport;

pub use ca::{CaError, CertificateAuthority};
pub use directory::{CachedNodeDirectory, NodeDirectory, TokenGenerations};
pub use engine_tls::{EngineCertificateIssuer, IssuedCertificate};
pub use identity::{HostJoinSettings, IdentityError, JoinToken, PeerRole, ProcessIdentity};
pub use map::{NodeInfo, RegionMap};
pub use replication_tls::ReplicationAuthority;
pub use secret_file::write_secret;
