//! TLS settings of both sides, from an identity.

use std::sync::Arc;

use quorate_tls::provider;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::server::WebPkiClientVerifier;
use rustls::{ClientConfig, RootCertStore, ServerConfig};

use crate::identity::{IdentityError, ProcessTlsIdentity};

/// The protocol's name and version (ALPN): a process of another version is refused in the handshake.
const PROTOCOL: &[u8] = b"quorate/1";

/// The ALPN name of blocking low-latency connections (lanes). Releases without them refuse it.
pub(super) const LANE_PROTOCOL: &[u8] = b"quorate-lane/1";

fn tls_error(e: impl std::fmt::Display) -> IdentityError {
    IdentityError::Tls(e.to_string())
}

fn parts(
    identity: &ProcessTlsIdentity,
) -> Result<
    (
        RootCertStore,
        Vec<CertificateDer<'static>>,
        PrivateKeyDer<'static>,
    ),
    IdentityError,
> {
    let mut roots = RootCertStore::empty();
    let root = CertificateDer::from_pem_slice(identity.root_pem.as_bytes()).map_err(tls_error)?;
    roots.add(root).map_err(tls_error)?;
    let certificate =
        CertificateDer::from_pem_slice(identity.certificate_pem.as_bytes()).map_err(tls_error)?;
    let key = PrivateKeyDer::from_pem_slice(identity.key_pem.as_bytes()).map_err(tls_error)?;
    Ok((roots, vec![certificate], key))
}

/// Accepts callers that the region's CA vouches for, and nobody else.
pub(crate) fn server_config(
    identity: &ProcessTlsIdentity,
) -> Result<Arc<ServerConfig>, IdentityError> {
    let (roots, chain, key) = parts(identity)?;
    let verifier = WebPkiClientVerifier::builder_with_provider(Arc::new(roots), provider())
        .build()
        .map_err(tls_error)?;
    let mut config = ServerConfig::builder_with_provider(provider())
        .with_protocol_versions(&[&rustls::version::TLS13])
        .map_err(tls_error)?
        .with_client_cert_verifier(verifier)
        .with_single_cert(chain, key)
        .map_err(tls_error)?;
    config.alpn_protocols = vec![PROTOCOL.to_vec(), LANE_PROTOCOL.to_vec()];
    Ok(Arc::new(config))
}

/// Builds the mutual TLS configuration of an RPC client. It accepts only nodes whose certificate chains to the region's CA.
pub(crate) fn client_config(
    identity: &ProcessTlsIdentity,
) -> Result<Arc<ClientConfig>, IdentityError> {
    let (roots, chain, key) = parts(identity)?;
    let mut config = ClientConfig::builder_with_provider(provider())
        .with_protocol_versions(&[&rustls::version::TLS13])
        .map_err(tls_error)?
        .with_root_certificates(roots)
        .with_client_auth_cert(chain, key)
        .map_err(tls_error)?;
    config.alpn_protocols = vec![PROTOCOL.to_vec()];
    Ok(Arc::new(config))
}
