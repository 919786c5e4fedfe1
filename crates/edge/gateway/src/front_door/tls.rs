//! TLS on the API's port: the certificate in use, and the handshake.

use std::io;
use std::sync::Arc;

use http::StatusCode;
use rustls::pki_types::pem::{self, PemObject};
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use tokio::net::TcpStream;
use tokio::sync::watch;
use tokio_rustls::TlsAcceptor;
use tokio_rustls::server::TlsStream;

use quorate_wire::error::ApiRequestRejection;

/// The first byte of every TLS connection, and of no HTTP request.
pub(super) const HANDSHAKE: u8 = 0x16;

/// The API listener's replaceable TLS certificate. Clones share it.
#[derive(Clone, Default)]
pub struct ListenerTls(watch::Sender<Option<TlsAcceptor>>);

/// Why a certificate cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum CertificateError {
    /// The certificate chain cannot be parsed as PEM.
    #[error("the certificate is not in PEM form")]
    Chain,
    /// The private key cannot be parsed. The parser's message is omitted, since it may quote the key.
    #[error("the key is not an unencrypted private key in PEM form")]
    Key,
    /// The certificate does not match the key.
    #[error("the key does not belong to the first certificate")]
    Mismatch,
    /// The TLS library does not support the certificate or its key.
    #[error(transparent)]
    Unsupported(rustls::Error),
}

impl ListenerTls {
    /// Uses this certificate for new connections. Open ones go on.
    ///
    /// # Errors
    /// As [`CertificateError`]. The certificate in use then stays.
    pub fn install(&self, chain_pem: &str, key_pem: &str) -> Result<(), CertificateError> {
        let chain: Result<Vec<_>, pem::Error> =
            CertificateDer::pem_slice_iter(chain_pem.as_bytes()).collect();
        let chain = chain
            .ok()
            .filter(|chain| !chain.is_empty())
            .ok_or(CertificateError::Chain)?;
        let key =
            PrivateKeyDer::from_pem_slice(key_pem.as_bytes()).map_err(|_| CertificateError::Key)?;
        let mut config = quorate_tls::server()
            .with_no_client_auth()
            .with_single_cert(chain, key)
            .map_err(|error| match error {
                rustls::Error::InconsistentKeys(_) => CertificateError::Mismatch,
                other => CertificateError::Unsupported(other),
            })?;
        config.alpn_protocols = vec![b"http/1.1".to_vec(), b"http/1.0".to_vec()];
        self.0.send_replace(Some(Arc::new(config).into()));
        Ok(())
    }

    /// Removes the listener's TLS certificate, so that new TLS connections wait until another is installed.
    pub fn withdraw(&self) {
        self.0.send_replace(None);
    }

    /// Waits for the first certificate, as requests wait for the first backends. The caller bounds the time.
    pub async fn acceptor(&self) -> TlsAcceptor {
        let mut current = self.0.subscribe();
        let installed = current
            .wait_for(Option::is_some)
            .await
            .ok()
            .and_then(|it| it.clone());
        installed.expect("it was waited for, and this is the sender")
    }

    pub(super) async fn accept(&self, stream: TcpStream) -> io::Result<TlsStream<TcpStream>> {
        self.acceptor().await.accept(stream).await
    }
}

/// Whether a connection never leaves this host.
pub(super) fn is_local(stream: &TcpStream) -> bool {
    matches!(
        (stream.peer_addr(), stream.local_addr()),
        (Ok(peer), Ok(own)) if peer.ip() == own.ip() || peer.ip().to_canonical().is_loopback()
    )
}

pub(super) fn required() -> ApiRequestRejection {
    ApiRequestRejection {
        status: StatusCode::FORBIDDEN,
        code: "TlsRequired",
        message: String::from(
            "This gateway takes only TLS from other hosts. Use https:// with the same port.",
        ),
    }
}
