//! Forwards a client's cancel request, unless that could acknowledge a commit that the standby lacks.
//!
//! A backend that is cancelled while it waits for the synchronous standby tells its client that the commit succeeded, with a
//! warning, although the standby may not have it (`SyncRepWaitForLSN`). So a request is dropped while its backend waits for the
//! standby or writes the log before that. It is then as if the request had come slightly too late, which clients must expect
//! anyway.
//!
//! A server with the module that guards commits (see `commit_guard`) itself keeps a cancel from ending the wait for the standby,
//! whichever way a cancel comes. Without it two gaps are left: the backend may enter its commit between the check and the signal,
//! and a cancel inside TLS is not seen here.

use std::time::Duration;

use quorate_engines::{EngineError, millis};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use crate::running_server::RunningPostgres;
use crate::status_queries;

/// Valid sizes of a cancel request. It has length, code and process id, four bytes each, most significant byte first; then the
/// key: four bytes, up to 256 from protocol 3.2 on (PostgreSQL 18, "Message Formats", CancelRequest).
const PACKET_BYTES: std::ops::RangeInclusive<usize> = 16..=268;
const CANCEL_CODE: u32 = 80_877_102;
/// How long the server may take to read a request and close the connection.
const DELIVER_WAIT: Duration = Duration::from_secs(2);

/// The outcome of a cancel request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CancelRequestOutcome {
    /// The request was forwarded to the server.
    Delivered,
    /// The cancel request was not forwarded to PostgreSQL: the backend process that it names is committing or gone, or the packet
    /// is invalid.
    Dropped,
}

impl RunningPostgres {
    /// Forwards one cancel request to the server, exactly as the client sent it.
    ///
    /// # Errors
    /// [`EngineError::Sql`] when the backend could not be checked, [`EngineError::Io`] or [`EngineError::Timeout`] when the server
    /// could not be reached. The request is then not repeated.
    pub async fn deliver_cancel(&self, packet: &[u8]) -> Result<CancelRequestOutcome, EngineError> {
        let Some(pid) = backend_of(packet) else {
            return Ok(CancelRequestOutcome::Dropped);
        };
        let listen = self.config.lock().await.listen;
        let admin = self.admin().await?;
        if status_queries::is_committing(&admin, pid)
            .await?
            .unwrap_or(true)
        {
            return Ok(CancelRequestOutcome::Dropped);
        }
        let deliver = async {
            let mut server = TcpStream::connect(listen).await?;
            server.write_all(packet).await?;
            // PostgreSQL closes the connection once it has signalled the backend to cancel its query.
            server.read(&mut [0; 1]).await
        };
        match tokio::time::timeout(DELIVER_WAIT, deliver).await {
            Ok(Ok(_)) => Ok(CancelRequestOutcome::Delivered),
            Ok(Err(error)) => Err(EngineError::io("forward a cancel request")(error)),
            Err(_) => Err(EngineError::Timeout {
                doing: String::from("forward a cancel request"),
                waited_ms: millis(DELIVER_WAIT),
            }),
        }
    }
}

fn backend_of(packet: &[u8]) -> Option<i32> {
    let word = |at: usize| {
        let bytes = packet.get(at..at + 4)?;
        bytes.try_into().map(u32::from_be_bytes).ok()
    };
    let is_complete = word(0)? as usize == packet.len() && PACKET_BYTES.contains(&packet.len());
    if !is_complete || word(4)? != CANCEL_CODE {
        return None;
    }
    word(8).and_then(|pid| i32::try_from(pid).ok())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_cancel_request_names_a_backend() {
        let mut packet = Vec::new();
        for word in [16_u32, CANCEL_CODE, 4711, 99] {
            packet.extend(word.to_be_bytes());
        }
        assert_eq!(backend_of(&packet), Some(4711));
        assert_eq!(backend_of(&packet[..15]), None);
        // Test a cancel request with a 32-byte secret key, as PostgreSQL 18 issues.
        let mut long = packet.clone();
        long.extend([7; 28]);
        assert_eq!(backend_of(&long), None);
        long[3] = 44;
        assert_eq!(backend_of(&long), Some(4711));
        packet[7] ^= 1;
        assert_eq!(backend_of(&packet), None);
        assert_eq!(backend_of(&[]), None);
    }
}
