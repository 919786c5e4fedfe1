//! The TLS settings of the API's port, and the operator's certificate (`docs/reference/tls.md`).

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use anyhow::{Context, ensure};
use serde::{Deserialize, Serialize};

use quorate_base::UnixMillis;
use quorate_gateway::front_door::ListenerTls;
use quorate_region::api_certificate::{ApiCertificate, is_signable};

use crate::config::InstallationConfig;

const NAMES_MAX: usize = 64;
/// The longest allowed renewal interval: a third of the validity of the region's certificates.
const RENEW_EVERY_MS_MAX: u64 = 30 * 86_400_000;

/// A gateway's TLS settings, for the commands that do not read its configuration.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct ApiTlsSettings {
    /// The name under which clients verify the gateway, if not its address.
    pub host: Option<String>,
    /// The operator's certificate.
    pub files: Option<CertificateFiles>,
    /// Whether clients on other hosts must use TLS to call the API.
    pub is_required: bool,
    /// Whether the API listens on an address other than loopback.
    pub is_exposed: bool,
}

impl ApiTlsSettings {
    /// The URL of the API, with TLS if that is asked for or required.
    pub fn url(&self, api: SocketAddr, wants_tls: bool) -> String {
        match &self.host {
            _ if !wants_tls && !self.is_required => format!("http://{api}"),
            Some(host) if host.contains(':') => format!("https://[{host}]:{}", api.port()),
            Some(host) => format!("https://{host}:{}", api.port()),
            None => format!("https://{api}"),
        }
    }

    /// The risk and its remedy, if other hosts may use plain HTTP.
    pub fn warning(&self) -> Option<(&'static str, &'static str)> {
        (self.is_exposed && !self.is_required).then_some((
            "The API takes plain HTTP beyond loopback, so the network can read passwords and items.",
            "Move clients to TLS with `quorate env --tls`, then set `tls_required = true`.",
        ))
    }
}

/// The files of the operator's certificate.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct CertificateFiles {
    pub(crate) certificate: PathBuf,
    key: PathBuf,
}

pub(crate) fn read_pem(file: &Path) -> anyhow::Result<String> {
    let bytes = std::fs::read(file).with_context(|| format!("cannot read {}", file.display()))?;
    Ok(String::from_utf8_lossy(&bytes)
        .trim_start_matches('\u{feff}')
        .to_owned())
}

impl CertificateFiles {
    /// Loads the certificate files into the listener unless their content equals `in_use`. Returns that content.
    pub fn install(
        &self,
        listener: &ListenerTls,
        in_use: Option<&ApiCertificate>,
    ) -> anyhow::Result<ApiCertificate> {
        let read = ApiCertificate {
            chain_pem: read_pem(&self.certificate)?,
            key_pem: read_pem(&self.key)?,
        };
        if in_use != Some(&read) {
            listener
                .install(&read.chain_pem, &read.key_pem)
                .with_context(|| {
                    format!(
                        "cannot use {} with {}",
                        self.certificate.display(),
                        self.key.display()
                    )
                })?;
        }
        Ok(read)
    }

    /// The certificate's expiration time. Fails if a gateway could not use the files.
    pub fn expiry(&self) -> anyhow::Result<UnixMillis> {
        let chain = crate::ca_bundle::certificates(
            &self.install(&ListenerTls::default(), None)?.chain_pem,
        )?;
        let (_, first) =
            x509_parser::parse_x509_certificate(chain.first().context("there is no certificate")?)?;
        Ok(UnixMillis(
            u64::try_from(first.validity().not_after.timestamp())? * 1_000,
        ))
    }
}

impl InstallationConfig {
    pub(crate) fn validate_tls(&self) -> anyhow::Result<()> {
        ensure!(
            self.tls_certificate.is_some() == self.tls_key.is_some(),
            "tls_certificate, tls_key: set both or neither"
        );
        ensure!(
            self.tls_certificate
                .iter()
                .chain(&self.tls_key)
                .all(|file| file.is_absolute()),
            "tls_certificate, tls_key: must be absolute paths"
        );
        ensure!(
            self.tls_names.len() <= NAMES_MAX
                && self.tls_names.iter().all(|name| is_signable(name)),
            "tls_names: must be at most {NAMES_MAX} host names or addresses, without ports, and not below quorate.internal"
        );
        ensure!(
            (1_000..=RENEW_EVERY_MS_MAX).contains(&self.tls_renew_every_ms),
            "tls_renew_every_ms: must be between 1000 and {RENEW_EVERY_MS_MAX} (30 days)"
        );
        Ok(())
    }

    /// The TLS settings of a gateway with this configuration.
    pub fn tls_offer(&self) -> ApiTlsSettings {
        let files = self.tls_certificate.clone().zip(self.tls_key.clone());
        ApiTlsSettings {
            host: self
                .tls_names
                .iter()
                .find(|name| !name.starts_with('*'))
                .cloned(),
            files: files.map(|(certificate, key)| CertificateFiles { certificate, key }),
            is_required: self.tls_required,
            is_exposed: !self.api.ip().to_canonical().is_loopback(),
        }
    }

    /// The names and addresses in the region's certificate for the API.
    pub fn api_names(&self) -> Vec<String> {
        let mut names = BTreeSet::from(["localhost", "127.0.0.1", "::1"].map(String::from));
        let addresses = [self.api.ip(), self.endpoint_address].into_iter();
        names.extend(
            addresses
                .filter(|ip| !ip.is_unspecified())
                .map(|ip| ip.to_string()),
        );
        names.extend(
            self.further_names()
                .into_iter()
                .filter(|name| is_signable(name)),
        );
        names.extend(self.tls_names.iter().cloned());
        Vec::from_iter(names)
    }
}
