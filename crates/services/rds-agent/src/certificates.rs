//! The certificates in a member's folder.

use std::io;

use quorate_base::Revision;
use quorate_control::{DIRECTORY_ID, certificate_names};
use quorate_engines::{EngineError, MemberPaths, SqlServer, TlsPemBundle};
use quorate_rds::cross_region::EngineCertificateInputs;
use quorate_region::{AddressAndRevocationRecord, IssuedCertificate};

use crate::agent_context::NodeAgentContext;
use crate::reconcile_loop::ReconcileError;

const DOING: &str = "make a certificate";

/// Keeps a member's certificates up to date while replicas come and go.
#[derive(Default)]
pub struct MemberCertificateRefresher {
    /// The inputs from which the server's TLS certificates were made at the last poll. The certificate files, and any server
    /// started since, reflect at least these.
    current: Option<EngineCertificateInputs>,
    /// The revision of the region's host directory at the last poll. A new host adds a name to the certificates.
    directory: Option<Revision>,
}

impl MemberCertificateRefresher {
    /// Refreshes the certificates. Call it at each poll, before a server may start. A failure is logged and tried again: it must
    /// not hold up a failover.
    pub async fn keep(
        &mut self,
        host: &NodeAgentContext,
        paths: &MemberPaths,
        resource_id: &str,
        server: Option<&dyn SqlServer>,
    ) {
        let directory = host
            .catalog
            .view()
            .revision_of::<AddressAndRevocationRecord>(DIRECTORY_ID);
        let has_new_names = std::mem::replace(&mut self.directory, directory) != directory;
        let renewed = async {
            let trust = EngineCertificateInputs::of(host.catalog.view(), resource_id)?;
            if (has_new_names || self.current.as_ref() != Some(&trust))
                && paths.server_tls().cert.exists()
            {
                write_server(host, paths, &trust)?;
                // Rewrite the client certificate only if it must change: a backup tool may be reading its files.
                if !self
                    .current
                    .as_ref()
                    .is_some_and(|current| current.has_same_client(&trust))
                {
                    write_client(host, paths, &trust)?;
                }
                if let Some(server) = server {
                    server.reload_certificates().await?;
                }
            }
            Ok::<_, ReconcileError>(trust)
        };
        let complain =
            |error| tracing::warn!(resource = resource_id, %error, "certificates were not renewed");
        self.current = renewed.await.map_err(complain).ok();
    }
}

/// Makes an engine's folder ready, with fresh certificates of the instance or cluster with this resource id.
pub fn prepare_folder(
    host: &NodeAgentContext,
    paths: &MemberPaths,
    resource_id: &str,
) -> Result<(), EngineError> {
    paths.prepare(&host.account)?;
    let trust =
        EngineCertificateInputs::of(host.catalog.view(), resource_id).map_err(io::Error::other);
    let trust = trust.map_err(EngineError::io(DOING))?;
    write_server(host, paths, &trust)?;
    write_client(host, paths, &trust)
}

fn write_server(
    host: &NodeAgentContext,
    paths: &MemberPaths,
    trust: &EngineCertificateInputs,
) -> Result<(), EngineError> {
    let names = certificate_names(
        host.catalog.view(),
        &host.config.endpoint_names,
        host.config.engine_ip,
    );
    let names = names
        .map_err(io::Error::other)
        .map_err(EngineError::io(DOING))?;
    let server = trust
        .server(&host.issuer, names)
        .map_err(EngineError::io(DOING))?;
    paths.write_server_tls(&host.account, &pem(server))
}

fn write_client(
    host: &NodeAgentContext,
    paths: &MemberPaths,
    trust: &EngineCertificateInputs,
) -> Result<(), EngineError> {
    let client = trust.client(&host.issuer).map_err(EngineError::io(DOING))?;
    paths.write_client_tls(&host.account, &pem(client))
}

pub(crate) fn pem(issued: IssuedCertificate) -> TlsPemBundle {
    TlsPemBundle {
        cert: issued.chain_pem,
        key: issued.key_pem,
        ca: issued.root_pem,
    }
}
