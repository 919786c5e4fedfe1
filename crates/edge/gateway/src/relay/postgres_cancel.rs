//! PostgreSQL's cancel request: a connection of its own whose first and only packet names a backend.
//!
//! A cancel request is not relayed. The database's node decides whether to deliver it: a backend that waits for its standby must
//! not be cancelled.

use std::net::SocketAddr;

use quorate_base::RegionName;
use quorate_control::BoxedFuture;

/// The maximum size of a PostgreSQL cancel request: length, code, process id, and a key of four bytes, or of up to 256 from
/// protocol 3.2 on (PostgreSQL, "Message Formats", `CancelRequest`).
pub(crate) const CANCEL_BYTES_MAX: usize = 268;
const CANCEL_BYTES_MIN: usize = 16;

/// The request code of PostgreSQL's `CancelRequest`: 1234 and 5678, as two 16-bit numbers.
const CANCEL_CODE: [u8; 4] = [0x04, 0xd2, 0x16, 0x2e];

/// Delivers PostgreSQL cancel requests to the node that runs the target database.
pub trait PostgresCancelRouter: Send + Sync {
    /// Hands on a cancel request that came to an endpoint. As in PostgreSQL nothing is answered,
    /// whether it worked or not.
    fn deliver<'a>(
        &'a self,
        endpoint_id: &'a str,
        region: &'a RegionName,
        target: SocketAddr,
        packet: Vec<u8>,
    ) -> BoxedFuture<'a, ()>;
}

/// The classification of a connection's first bytes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum PostgresFirstPacketKind {
    /// Too few bytes have arrived to tell.
    Unclear,
    /// An ordinary database session.
    Session,
    /// The bytes are a complete PostgreSQL cancel request.
    Cancel,
}

/// Classifies a connection's first bytes as a PostgreSQL cancel request or a session. The first byte that fits no cancel request
/// means a session.
pub(crate) fn classify(first: &[u8]) -> PostgresFirstPacketKind {
    let (length, rest) = first.split_at(first.len().min(4));
    let seen = rest.len().min(CANCEL_CODE.len());
    if rest[..seen] != CANCEL_CODE[..seen] {
        return PostgresFirstPacketKind::Session;
    }
    let Some(length) = length.first_chunk::<4>() else {
        // A cancel request is shorter than 65,536 bytes, so its length begins with two zero bytes. A direct TLS handshake, for
        // example, does not.
        let is_short = length.iter().take(2).all(|byte| *byte == 0);
        return if is_short {
            PostgresFirstPacketKind::Unclear
        } else {
            PostgresFirstPacketKind::Session
        };
    };
    let length = u32::from_be_bytes(*length) as usize;
    if !(CANCEL_BYTES_MIN..=CANCEL_BYTES_MAX).contains(&length) || first.len() > length {
        PostgresFirstPacketKind::Session
    } else if first.len() == length {
        PostgresFirstPacketKind::Cancel
    } else {
        PostgresFirstPacketKind::Unclear
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_whole_cancel_request_is_one() {
        assert_eq!(80_877_102, u32::from_be_bytes(CANCEL_CODE));
        // Keys of four bytes, and of 32 and 256 as protocol 3.2 has them.
        for length in [16_usize, 44, CANCEL_BYTES_MAX] {
            let mut packet = u32::try_from(length).unwrap().to_be_bytes().to_vec();
            packet.extend(CANCEL_CODE);
            packet.resize(length, 7);
            assert_eq!(classify(&packet), PostgresFirstPacketKind::Cancel);
            for seen in 0..length {
                assert_eq!(classify(&packet[..seen]), PostgresFirstPacketKind::Unclear);
            }
            packet.push(7);
            assert_eq!(classify(&packet), PostgresFirstPacketKind::Session);
        }
    }

    #[test]
    fn other_openings_are_sessions_as_soon_as_they_differ() {
        let ssl_request = [0, 0, 0, 8, 0x04, 0xd2, 0x16, 0x2f];
        assert_eq!(classify(&ssl_request), PostgresFirstPacketKind::Session);
        assert_eq!(
            classify(&ssl_request[..4]),
            PostgresFirstPacketKind::Session
        );
        let startup = [0, 0, 0, 84, 0, 3, 0, 0];
        assert_eq!(classify(&startup[..4]), PostgresFirstPacketKind::Unclear);
        assert_eq!(classify(&startup[..5]), PostgresFirstPacketKind::Session);
        let direct_tls = [0x16];
        assert_eq!(classify(&direct_tls), PostgresFirstPacketKind::Session);
    }
}
