//! A region's zones and nodes, their identities, and the RPCs between them over mutual TLS.
//!
//! Owns which processes belong to a region, and how they communicate. Must not know what nodes store.

pub mod api_certificate;
mod ca;
mod engine_tls;
mod identity;
mod initial_layout;
mod node_directory;
mod replication_ca;
mod secret_file;
pub mod transport;

pub use ca::{CaError, CertificateAuthority};
pub use engine_tls::{EngineCertificateIssuer, IssuedCertificate};
pub use identity::{
    HostJoinTokenExtras, IdentityError, JoinToken, ProcessRole, ProcessTlsIdentity,
};
pub use initial_layout::{InitialRegionLayout, NodeContactInfo};
pub use node_directory::{AddressAndRevocationRecord, CachedNodeDirectory, JoinTokenGenerations};
pub use replication_ca::ReplicationCa;
pub use secret_file::write_secret;
