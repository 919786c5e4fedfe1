//! Probes whether a listening PostgreSQL server is ready to accept sessions.
//!
//! A recovering server already listens but refuses all clients, which makes poolers back off. Its refusal is usually encrypted,
//! so the relay sends a probe of its own: a connection with only a startup message. It probes after a target has refused or
//! closed a connection, and when the cached result has expired.

use std::collections::HashMap;
use std::io;
use std::net::SocketAddr;
use std::sync::Mutex;
use std::time::Duration;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::Instant;

/// How long a probe's result is cached. A node and its server can be killed and listen again within half a second.
const HOLDS: Duration = Duration::from_millis(100);
/// The probe's startup message: protocol 3.0, and a user that does not exist. `pg_hba.conf` lets it reach the password prompt, so
/// the server logs nothing.
pub(crate) const GREETING: &[u8] = b"\0\0\0\x29\0\x03\0\0user\0rdsprobe\0database\0rdsadmin\0\0";
/// The error field with SQLSTATE `cannot_connect_now`, which a server sends while it starts, stops or recovers.
const NOT_NOW: &[u8] = b"C57P03\0";
const ANSWER_BYTES_MAX: usize = 1024;

/// When servers were last known to let clients in.
#[derive(Default)]
pub(crate) struct PostgresReadinessCache {
    known: Mutex<HashMap<SocketAddr, Instant>>,
}

impl PostgresReadinessCache {
    fn known(&self) -> std::sync::MutexGuard<'_, HashMap<SocketAddr, Instant>> {
        self.known.lock().expect("no holder of the lock panics")
    }

    /// Invalidates a database server's cached readiness, because it may have stopped or restarted.
    pub(crate) fn invalidate(&self, target: SocketAddr) {
        self.known().remove(&target);
    }

    /// Whether the target accepts sessions. Probes it unless a recent success is cached.
    pub(crate) async fn accepts_sessions(&self, target: SocketAddr) -> io::Result<bool> {
        let known = self.known().get(&target).copied();
        if known.is_some_and(|at| at.elapsed() < HOLDS) {
            return Ok(true);
        }
        let lets_in = probe_server(target).await?;
        if lets_in {
            self.known().insert(target, Instant::now());
        }
        Ok(lets_in)
    }
}

/// Probes a server. Any response other than "cannot connect now" means that it is up.
async fn probe_server(target: SocketAddr) -> io::Result<bool> {
    let mut stream = TcpStream::connect(target).await?;
    stream.write_all(GREETING).await?;
    let mut answer = Vec::with_capacity(ANSWER_BYTES_MAX);
    while answer.len() < ANSWER_BYTES_MAX {
        if answer.first().is_some_and(|kind| *kind != b'E') || is_complete(&answer) {
            return Ok(!answer.windows(NOT_NOW.len()).any(|part| part == NOT_NOW));
        }
        if stream.read_buf(&mut answer).await? == 0 {
            return Ok(false);
        }
    }
    Ok(true)
}

/// Whether a server's message is complete, according to its length field.
fn is_complete(answer: &[u8]) -> bool {
    let length = answer.get(1..5).and_then(|bytes| bytes.try_into().ok());
    length.is_some_and(|bytes| answer.len() > u32::from_be_bytes(bytes) as usize)
}

#[cfg(test)]
mod tests {
    use tokio::net::TcpListener;

    use super::*;

    #[test]
    fn the_greeting_says_its_own_length() {
        assert_eq!(
            GREETING[..4],
            u32::try_from(GREETING.len()).unwrap().to_be_bytes()
        );
    }

    /// A server that gives each connection one of these answers in turn.
    async fn server(answers: Vec<&'static [u8]>) -> SocketAddr {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        tokio::spawn(async move {
            for answer in answers {
                let (mut stream, _) = listener.accept().await.unwrap();
                let mut greeting = vec![0; GREETING.len()];
                stream.read_exact(&mut greeting).await.unwrap();
                stream.write_all(answer).await.unwrap();
            }
        });
        address
    }

    #[tokio::test]
    async fn a_server_that_recovers_lets_nobody_in_until_it_asks_for_a_password() {
        let starting = b"E\0\0\0\x24SFATAL\0VFATAL\0C57P03\0Mstarting\0\0";
        let refuses = b"E\0\0\0\x1eSFATAL\0VFATAL\0C28000\0Mno\0\0";
        let address = server(vec![starting, b"", b"R\0\0\0\x17", refuses]).await;
        let readiness = PostgresReadinessCache::default();
        assert!(
            !readiness.accepts_sessions(address).await.unwrap(),
            "it starts"
        );
        assert!(
            !readiness.accepts_sessions(address).await.unwrap(),
            "it hung up"
        );
        assert!(readiness.accepts_sessions(address).await.unwrap());
        assert!(
            readiness.accepts_sessions(address).await.unwrap(),
            "known, and not asked again"
        );
        readiness.invalidate(address);
        assert!(
            readiness.accepts_sessions(address).await.unwrap(),
            "a refusal is for the client"
        );
    }
}
