//! The DNS server's UDP and TCP sockets.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream, UdpSocket};
use tokio::sync::Semaphore;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

use super::answer::answer;
use super::name_table::DnsNameTable;

/// Maximum size of a DNS query. Longer messages are truncated, and do not parse.
const QUESTION_BYTES: usize = 4_096;
/// Read and write timeout of a TCP connection to the DNS server.
const IDLE: Duration = Duration::from_secs(5);
/// Maximum concurrent TCP connections to the DNS server. Few are needed, since our answers fit into UDP.
const CONNECTIONS: usize = 32;

/// Starts the DNS server on one port for UDP and TCP, and returns its address.
pub(super) async fn start(
    names: Arc<DnsNameTable>,
    listen: SocketAddr,
    stop: &CancellationToken,
) -> io::Result<SocketAddr> {
    let datagrams = UdpSocket::bind(listen).await?;
    let at = datagrams.local_addr()?;
    let streams = TcpListener::bind(at).await?;
    let stopped = stop.clone();
    tokio::spawn(async move {
        tokio::select! {
            () = stopped.cancelled() => {}
            () = answer_datagrams(&names, datagrams) => {}
            () = answer_streams(&names, streams) => {}
        }
    });
    Ok(at)
}

async fn answer_datagrams(names: &DnsNameTable, socket: UdpSocket) {
    let mut request = vec![0; QUESTION_BYTES];
    loop {
        match socket.recv_from(&mut request).await {
            Ok((length, from)) => {
                if let Some(response) = answer(names, &request[..length])
                    && let Err(error) = socket.send_to(&response, from).await
                {
                    tracing::debug!(%from, %error, "a DNS answer could not be sent");
                }
            }
            // Receive errors are transient, as when an earlier client has gone away.
            Err(error) => tracing::debug!(%error, "a DNS query could not be received"),
        }
    }
}

async fn answer_streams(names: &Arc<DnsNameTable>, listener: TcpListener) {
    let places = Arc::new(Semaphore::new(CONNECTIONS));
    loop {
        let accepted = listener.accept().await;
        let Ok(place) = places.clone().acquire_owned().await else {
            return;
        };
        match accepted {
            Ok((stream, _)) => {
                let names = names.clone();
                tokio::spawn(async move {
                    let _place = place;
                    if let Err(error) = answer_stream(&names, stream).await {
                        tracing::debug!(%error, "a DNS connection ended");
                    }
                });
            }
            Err(error) => {
                tracing::warn!(%error, "the DNS server could not accept a connection");
                tokio::time::sleep(IDLE / 100).await;
            }
        }
    }
}

/// Serves length-prefixed DNS queries over TCP, until the client closes or times out.
async fn answer_stream(names: &DnsNameTable, mut stream: TcpStream) -> io::Result<()> {
    loop {
        let length = timeout(IDLE, stream.read_u16()).await??;
        let mut request = vec![0; length.into()];
        timeout(IDLE, stream.read_exact(&mut request)).await??;
        let Some(response) = answer(names, &request) else {
            return Ok(());
        };
        let length = u16::try_from(response.len()).map_err(io::Error::other)?;
        let mut framed = length.to_be_bytes().to_vec();
        framed.extend(response);
        timeout(IDLE, stream.write_all(&framed)).await??;
    }
}
