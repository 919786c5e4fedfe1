//! Streams a base backup of a running server, without staging it on this node's disk.
//!
//! `pg_basebackup` then sends the log that the copy needs at the end. A slot keeps that log meanwhile.

use std::{fs, io};

use quorate_engines::{EngineError, TlsFiles};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use tokio_postgres::config::SslMode;
use tokio_postgres::{Client, Config};
use tokio_postgres_rustls::MakeRustlsConnect;

use crate::conninfo::UpstreamSettings;
use crate::error_conversion::sql_error;
use crate::{ADMIN_DATABASE, REPLICATION_ROLE};

/// Makes a server retain its WAL from its last checkpoint on, until the returned session is dropped.
pub(crate) async fn hold_log(upstream: &UpstreamSettings) -> Result<Client, EngineError> {
    /// Creates a temporary slot that reserves WAL at once. Disables the idle timeout, which would end the session and the slot.
    const SLOT: &str = "SET idle_session_timeout = 0; SET statement_timeout = '1min';
        SELECT pg_catalog.pg_create_physical_replication_slot('rds_snapshot_' || pg_catalog.pg_backend_pid(), true, true)";
    open_session(upstream, "keep the log for a copy", SLOT).await
}

/// Connects to the upstream server as the replication role, and runs the SQL `first`.
pub(crate) async fn open_session(
    upstream: &UpstreamSettings,
    doing: &str,
    first: &str,
) -> Result<Client, EngineError> {
    let tls = client_tls(&upstream.tls).map_err(EngineError::io(doing))?;
    let mut config = Config::new();
    config
        .host(&upstream.host)
        .port(upstream.port)
        .user(REPLICATION_ROLE)
        .dbname(ADMIN_DATABASE)
        .application_name(&upstream.application_name)
        .ssl_mode(SslMode::Require)
        .connect_timeout(upstream.connect_timeout);
    let open = async {
        let (client, connection) = config.connect(MakeRustlsConnect::new(tls)).await?;
        tokio::spawn(async move {
            if let Err(error) = connection.await {
                tracing::debug!(%error, "a session at the upstream has ended");
            }
        });
        client.batch_execute(first).await.map(|()| client)
    };
    // Bound the whole login: a paused server accepts the TCP connection, but never responds.
    let within = upstream.connect_timeout * 4;
    let opened = tokio::time::timeout(within, open)
        .await
        .map_err(|_| EngineError::Timeout {
            doing: doing.to_owned(),
            waited_ms: quorate_engines::millis(within),
        });
    opened?.map_err(sql_error(doing))
}

fn client_tls(files: &TlsFiles) -> io::Result<rustls::ClientConfig> {
    let certificates = |path| -> io::Result<Vec<CertificateDer<'static>>> {
        let found: Result<_, _> = CertificateDer::pem_slice_iter(&fs::read(path)?).collect();
        found.map_err(io::Error::other)
    };
    let mut roots = rustls::RootCertStore::empty();
    roots.add_parsable_certificates(certificates(&files.ca)?);
    let key = PrivateKeyDer::from_pem_slice(&fs::read(&files.key)?).map_err(io::Error::other)?;
    quorate_tls::client()
        .with_root_certificates(roots)
        .with_client_auth_cert(certificates(&files.cert)?, key)
        .map_err(io::Error::other)
}
