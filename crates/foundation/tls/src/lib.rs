//! The cryptography and protocol versions of every TLS connection. Callers add whom they trust and who they are.

use std::sync::Arc;

use rustls::crypto::CryptoProvider;
use rustls::{ClientConfig, ConfigBuilder, ServerConfig, WantsVerifier};

/// The cipher suites, key exchanges and signatures.
#[must_use]
pub fn provider() -> Arc<CryptoProvider> {
    Arc::new(ring())
}

/// Makes [`provider`] the default of the process, for libraries that build their own configurations.
pub fn install_provider() {
    // It fails only if one is installed already, and this is the only one that is compiled in.
    let _ = ring().install_default();
}

/// Starts a client's configuration for TLS 1.2 and 1.3.
#[must_use]
pub fn client() -> ConfigBuilder<ClientConfig, WantsVerifier> {
    ClientConfig::builder_with_provider(provider())
        .with_safe_default_protocol_versions()
        .expect("ring has the default versions")
}

/// Starts a server's configuration for TLS 1.2 and 1.3.
#[must_use]
pub fn server() -> ConfigBuilder<ServerConfig, WantsVerifier> {
    ServerConfig::builder_with_provider(provider())
        .with_safe_default_protocol_versions()
        .expect("ring has the default versions")
}

#[expect(
    deprecated,
    reason = "it lacks post-quantum key exchange, but stored data is encrypted with ring, and aws-lc would be a second library"
)]
fn ring() -> CryptoProvider {
    rustls::crypto::ring::default_provider()
}
