//! Certificates for the API's port. A gateway holds no authority's key, so a node signs for it (`docs/reference/tls.md`).

use std::net::IpAddr;
use std::time::Duration;

use rcgen::ExtendedKeyUsagePurpose;
use rustls::pki_types::DnsName;
use serde::{Deserialize, Serialize};
use time::OffsetDateTime;

use quorate_base::UnixMillis;

use crate::transport::{RpcClient, RpcError, RpcRouter};
use crate::{NodeContactInfo, ProcessTlsIdentity};

const METHOD: &str = "region.api_certificate";
const TIMEOUT: Duration = Duration::from_secs(2);
const NAMES_MAX: usize = 256;
/// The certificate's validity before and after its issue, as clients' clocks may be wrong. Apple's clients refuse more than 825
/// days in all.
const VALID: time::Duration = time::Duration::days(90);
/// The DNS suffix of the names in internal processes' certificates, which API certificates may not use.
const RESERVED: &str = ".quorate.internal";

/// A TLS server certificate for the API's port, with its private key.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ApiCertificate {
    /// The API's TLS certificate, followed by its intermediate certificates, in PEM.
    pub chain_pem: String,
    /// The certificate's private key.
    pub key_pem: String,
}

/// Whether a node may issue an API certificate for this host name or address. A name may begin with `*.`.
#[must_use]
pub fn is_signable(name: &str) -> bool {
    let is_host = DnsName::try_from(name.strip_prefix("*.").unwrap_or(name)).is_ok();
    name.parse::<IpAddr>().is_ok()
        || (is_host && !name.ends_with('.') && !name.to_ascii_lowercase().ends_with(RESERVED))
}

fn issue(identity: &ProcessTlsIdentity, names: Vec<String>) -> Result<ApiCertificate, String> {
    if names.len() > NAMES_MAX || !names.iter().all(|name| is_signable(name)) {
        return Err(format!(
            "a certificate takes at most {NAMES_MAX} host names or addresses, and none below {RESERVED}"
        ));
    }
    let authority = identity
        .engine_authority
        .as_ref()
        .ok_or("only a node signs certificates")?;
    let now = OffsetDateTime::UNIX_EPOCH + Duration::from_millis(UnixMillis::now().0);
    let issued = authority.issue_for(
        (now - VALID, now + VALID),
        "Quorate API",
        names,
        vec![ExtendedKeyUsagePurpose::ServerAuth],
    );
    let (certificate, key_pem) = issued.map_err(|error| error.to_string())?;
    Ok(ApiCertificate {
        chain_pem: certificate + authority.certificate_pem(),
        key_pem,
    })
}

/// Registers the RPC handler by which a node issues API certificates to its region's processes.
pub fn route(identity: ProcessTlsIdentity, router: &mut RpcRouter) {
    router.on(METHOD, move |_, names| {
        std::future::ready(issue(&identity, names))
    });
}

/// Asks a node for a certificate with these names.
///
/// # Errors
/// When the node does not answer, refuses a name, or is of a release without this method.
pub async fn ask(
    caller: &RpcClient,
    node: &NodeContactInfo,
    names: &[String],
) -> Result<ApiCertificate, RpcError> {
    caller
        .call(&node.id, node.address, METHOD, &names, TIMEOUT)
        .await
}

#[cfg(test)]
mod tests {
    use super::is_signable;

    #[test]
    fn no_certificate_of_an_api_can_pass_for_a_node() {
        for name in ["localhost", "::1", "10.0.0.1", "*.db.example"] {
            assert!(is_signable(name), "{name}");
        }
        for name in [
            "us-east-1a-1.node.quorate.internal",
            "*.node.Quorate.internal",
            "peer.us-east-1.quorate.internal.",
            "host:4566",
            "",
        ] {
            assert!(!is_signable(name), "{name}");
        }
    }
}
