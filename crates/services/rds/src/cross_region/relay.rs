//! Carries a replica's connections to its source in another region.
//!
//! ```text
//! replica ── TLS of its region ── its node ══ link ══ a node there ── TLS of that region ── primary
//! ```
//! Each engine sees only certificates of its own region. So no key crosses the link, and a revoked link ends all access.

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use quorate_base::Epoch;
use quorate_base::RegionName;
use quorate_control::View;
use quorate_neighbours::NeighbourRegion;
use quorate_postgres::{REPLICATION_ROLE, TLS_RECORD_BYTES_MAX};
use quorate_region::{EngineCertificateIssuer, IssuedCertificate};
use rustls::RootCertStore;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::server::WebPkiClientVerifier;
use tokio::io::{
    AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, DuplexStream, copy_bidirectional_with_sizes,
};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;
use tokio::time::timeout;
use tokio_rustls::{TlsAcceptor, TlsConnector};

use super::EngineCertificateInputs;
use super::messages::OpenReplicaTunnelRequest;
use crate::offerings::EngineProgram;

const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(15);
const BUFFER_BYTES: usize = 64 << 10;
/// The connection limit of a relay. A replica needs three at most: its stream, and two for a fresh copy.
const CONNECTIONS_MAX: usize = 16;
const ACCEPT_PAUSE: Duration = Duration::from_millis(200);

type ReplicationTunnelTlsError = Box<dyn std::error::Error + Send + Sync>;

/// A local port that forwards to the primary of a replica's cross-region source, at one epoch. Its connections end when it is
/// dropped.
pub struct CrossRegionRelay {
    /// The local address that the replica connects to.
    pub address: SocketAddr,
    /// The source's failover epoch.
    pub epoch: Epoch,
    /// The source's region.
    pub region: RegionName,
    _task: JoinSet<()>,
}

impl CrossRegionRelay {
    /// Listens on a free port of `ip`, and forwards its connections to the source.
    pub async fn open(
        (issuer, view): (&EngineCertificateIssuer, &View),
        ip: IpAddr,
        neighbour: NeighbourRegion,
        replica: &str,
        (epoch, program): (Epoch, EngineProgram),
    ) -> io::Result<CrossRegionRelay> {
        let forwarder = Arc::new(RelayConnectionForwarder {
            issuer: issuer.clone(),
            view: view.clone(),
            ip,
            neighbour,
            upstream: OpenReplicaTunnelRequest {
                replica: replica.to_owned(),
                epoch,
            },
            program,
        });
        let listener = TcpListener::bind((ip, 0)).await?;
        Ok(CrossRegionRelay {
            address: listener.local_addr()?,
            region: forwarder.neighbour.region.clone(),
            epoch,
            _task: JoinSet::from_iter([forwarder.listen(listener)]),
        })
    }
}

struct RelayConnectionForwarder {
    issuer: EngineCertificateIssuer,
    view: View,
    ip: IpAddr,
    neighbour: NeighbourRegion,
    upstream: OpenReplicaTunnelRequest,
    program: EngineProgram,
}

impl RelayConnectionForwarder {
    async fn listen(self: Arc<Self>, listener: TcpListener) {
        let mut connections = JoinSet::new();
        loop {
            tokio::select! {
                Some(ended) = connections.join_next() => tracing::debug!(?ended, "a replica's connection has ended"),
                accepted = listener.accept(), if connections.len() < CONNECTIONS_MAX => match accepted {
                    Ok((client, _)) => drop(connections.spawn(self.clone().carry(client))),
                    Err(error) => {
                        tracing::warn!(%error, "a replica's connection cannot be accepted");
                        tokio::time::sleep(ACCEPT_PAUSE).await;
                    }
                },
            }
        }
    }

    async fn carry(self: Arc<Self>, mut client: TcpStream) -> io::Result<()> {
        client.set_nodelay(true)?;
        let trust = EngineCertificateInputs::of(&self.view, &self.upstream.replica)
            .map_err(io::Error::other)?;
        let acceptor = acceptor(&trust.server(&self.issuer, vec![self.ip.to_string()])?)
            .map_err(io::Error::other)?;
        let mut tunnel = self
            .neighbour
            .connect(&self.upstream)
            .await
            .map_err(io::Error::other)?;
        let handshake = async {
            pass_until_tls(self.program, &mut client, &mut tunnel).await?;
            acceptor.accept(client).await
        };
        let mut client = timeout(HANDSHAKE_TIMEOUT, handshake).await??;
        let certificate = client
            .get_ref()
            .1
            .peer_certificates()
            .and_then(<[_]>::first);
        let certificate = certificate.and_then(|der| webpki::EndEntityCert::try_from(der).ok());
        // Check that the client certificate is the replication role's. The region's CA also signs certificates for gateways and
        // other regions.
        if !certificate
            .is_some_and(|certificate| certificate.subject().ends_with(REPLICATION_ROLE.as_bytes()))
        {
            return Err(io::ErrorKind::PermissionDenied.into());
        }
        copy_bidirectional_with_sizes(&mut client, &mut tunnel, BUFFER_BYTES, BUFFER_BYTES)
            .await
            .map(drop)
    }
}

/// Serves the source region's end of a cross-region tunnel, by relaying it to the primary.
pub(super) async fn to_primary(
    certificate: IssuedCertificate,
    program: EngineProgram,
    primary: SocketAddr,
    mut tunnel: DuplexStream,
) -> io::Result<()> {
    let handshake = async {
        let mut server = TcpStream::connect(primary).await?;
        server.set_nodelay(true)?;
        pass_until_tls(program, &mut tunnel, &mut server).await?;
        connector(&certificate)
            .map_err(io::Error::other)?
            .connect(primary.ip().into(), server)
            .await
    };
    let mut server = timeout(HANDSHAKE_TIMEOUT, handshake).await??;
    copy_bidirectional_with_sizes(&mut tunnel, &mut server, BUFFER_BYTES, BUFFER_BYTES)
        .await
        .map(drop)
}

trait RelayStream: AsyncRead + AsyncWrite + Unpin {}

impl<S: AsyncRead + AsyncWrite + Unpin> RelayStream for S {}

/// Passes on the messages with which client and server agree on TLS, and not a byte more.
async fn pass_until_tls(
    program: EngineProgram,
    client: &mut impl RelayStream,
    server: &mut impl RelayStream,
) -> io::Result<()> {
    if !program.traits().greets_first {
        // PostgreSQL's SSLRequest, and the one letter that answers it.
        pass(client, server, 8).await?;
        return pass(server, client, 1).await.map(drop);
    }
    // MySQL's greeting, and the SSLRequest, whose length is fixed.
    let head = pass(server, client, 4).await?;
    pass(
        server,
        client,
        u16::from_le_bytes([head[0], head[1]]).into(),
    )
    .await?;
    pass(client, server, 36).await.map(drop)
}

async fn pass(
    from: &mut impl RelayStream,
    to: &mut impl RelayStream,
    length: usize,
) -> io::Result<Vec<u8>> {
    let mut bytes = vec![0; length];
    from.read_exact(&mut bytes).await?;
    to.write_all(&bytes).await?;
    Ok(bytes)
}

type ReplicationTunnelCredentials = (
    Arc<RootCertStore>,
    Vec<CertificateDer<'static>>,
    PrivateKeyDer<'static>,
);

fn parts(
    issued: &IssuedCertificate,
) -> Result<ReplicationTunnelCredentials, ReplicationTunnelTlsError> {
    let mut roots = RootCertStore::empty();
    for root in CertificateDer::pem_slice_iter(issued.root_pem.as_bytes()) {
        roots.add(root?)?;
    }
    let chain =
        CertificateDer::pem_slice_iter(issued.chain_pem.as_bytes()).collect::<Result<_, _>>()?;
    Ok((
        Arc::new(roots),
        chain,
        PrivateKeyDer::from_pem_slice(issued.key_pem.as_bytes())?,
    ))
}

fn acceptor(issued: &IssuedCertificate) -> Result<TlsAcceptor, ReplicationTunnelTlsError> {
    let (roots, chain, key) = parts(issued)?;
    let verifier =
        WebPkiClientVerifier::builder_with_provider(roots, quorate_tls::provider()).build()?;
    let mut config = quorate_tls::server()
        .with_client_cert_verifier(verifier)
        .with_single_cert(chain, key)?;
    config.max_fragment_size = Some(TLS_RECORD_BYTES_MAX);
    Ok(Arc::new(config).into())
}

fn connector(issued: &IssuedCertificate) -> Result<TlsConnector, ReplicationTunnelTlsError> {
    let (roots, chain, key) = parts(issued)?;
    let config = quorate_tls::client();
    Ok(Arc::new(
        config
            .with_root_certificates(roots)
            .with_client_auth_cert(chain, key)?,
    )
    .into())
}
