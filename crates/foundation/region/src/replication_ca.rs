//! A certificate authority for each resource. It signs the client certificates that the resource's engines present to a
//! replication source.
//!
//! All of a region's replication CAs share one private key, which no engine gets. They differ in their names, and a certificate
//! is valid only under the name that it gives as its issuer. So every node can make any resource's authority, and none is stored.

use rcgen::{ExtendedKeyUsagePurpose, KeyIdMethod, KeyPair};
use sha2::{Digest, Sha256};

use crate::ca::{CaError, CertificateAuthority, authority_params};
use crate::engine_tls::{EngineCertificateIssuer, IssuedCertificate};

/// The CA that signs one resource's replication client certificates.
#[derive(Debug, Clone)]
pub struct ReplicationCa(CertificateAuthority);

impl ReplicationCa {
    /// Generates the private key that all of a region's replication CAs share, as PEM.
    ///
    /// # Errors
    /// When no key can be made.
    pub fn make_key() -> Result<String, CaError> {
        Ok(KeyPair::generate()?.serialize_pem())
    }

    /// Derives the replication CA of the resource with this id.
    ///
    /// # Errors
    /// When the key cannot be read.
    pub fn of(key_pem: &str, resource_id: &str) -> Result<ReplicationCa, CaError> {
        let mut params = authority_params(resource_id, 0);
        // Give each authority its own key identifier, although they share a key: some TLS libraries find issuers by it instead of
        // by name.
        params.key_identifier_method =
            KeyIdMethod::PreSpecified(Sha256::digest(resource_id)[..20].to_vec());
        params.use_authority_key_identifier_extension = false;
        Ok(ReplicationCa(CertificateAuthority {
            certificate_pem: params.self_signed(&KeyPair::from_pem(key_pem)?)?.pem(),
            key_pem: key_pem.to_owned(),
        }))
    }

    /// The CA's certificate, for the source servers that let this resource replicate from them.
    #[must_use]
    pub fn certificate_pem(&self) -> &str {
        self.0.certificate_pem()
    }

    /// As [`EngineCertificateIssuer::client`], with the same subject. Servers are still verified against the region's root.
    ///
    /// # Errors
    /// When the name cannot stand in a certificate.
    pub fn client(
        &self,
        user: &str,
        region: &EngineCertificateIssuer,
    ) -> Result<IssuedCertificate, CaError> {
        let (chain_pem, key_pem) =
            self.0
                .issue(user, Vec::new(), vec![ExtendedKeyUsagePurpose::ClientAuth])?;
        Ok(IssuedCertificate {
            chain_pem,
            key_pem,
            root_pem: region.root_pem.clone(),
        })
    }
}
