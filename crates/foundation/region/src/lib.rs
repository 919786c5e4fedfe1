//! A region's zones and nodes, their identities, and the RPCs between them over mutual TLS.
//!
//! Owns which processes belong to a region, and how they communicate. Must not know what nodes store.

pub mod api_certificate;
mod ca;
mod engine_tls;
mod identity;
mod node_directory;
mod region_map;
mod replication_tls;
mod secret_file;
pub mod transport;

pub use ca::{CaError, CertificateAuthority};
pub use engine_tls::{EngineCertificateIssuer, IssuedCertificate};
pub use identity::{HostJoinSettings, IdentityError, JoinToken, ProcessIdentity, ProcessRole};
pub use node_directory::{CachedNodeDirectory, JoinTokenGenerations, NodeDirectoryUpdates};
pub use region_map::{InitialRegionLayout, NodeContactInfo};
pub use replication_tls::ReplicationCa;
pub use secret_file::write_secret;
