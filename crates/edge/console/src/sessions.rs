//! One-time tickets, and the sessions that they open.
//!
//! Invariants
//! - A ticket opens one session at most.
//! - Only digests are kept, so the time of a look-up tells nothing about a token.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use sha2::{Digest, Sha256};

use crate::error::ConsoleRequestRejection;

pub(crate) const TICKET_TTL: Duration = Duration::from_secs(300);
const SESSION_TTL: Duration = Duration::from_secs(12 * 3_600);
/// Maximum tickets, and maximum sessions. Beyond it the oldest is evicted.
const GRANTS_MAX: usize = 256;

/// Token digests, each with its expiration time and its access key.
#[derive(Default)]
struct ExpiringTokenTable<K>(BTreeMap<[u8; 32], (Instant, K)>);

impl<K> ExpiringTokenTable<K> {
    fn grant(&mut self, access_key: K, until: Instant) -> String {
        if self.0.len() >= GRANTS_MAX {
            let oldest = self.0.iter().min_by_key(|(_, (until, _))| *until);
            let oldest = *oldest.expect("the map is full").0;
            self.0.remove(&oldest);
        }
        let token = hex::encode(rand::random::<[u8; 32]>());
        self.0.insert(digest(&token), (until, access_key));
        token
    }
}

fn digest(token: &str) -> [u8; 32] {
    Sha256::digest(token).into()
}

/// All tickets and sessions of one gateway. They are kept in memory only.
#[derive(Default)]
pub(crate) struct LoginSessions<K> {
    tickets: ExpiringTokenTable<K>,
    sessions: ExpiringTokenTable<K>,
}

impl<K: Clone> LoginSessions<K> {
    /// Issues a one-time console login ticket for the holder of an access key.
    pub(crate) fn issue(&mut self, access_key: K, now: Instant) -> String {
        self.tickets.grant(access_key, now + TICKET_TTL)
    }

    /// Redeems a one-time ticket for a session token.
    pub(crate) fn open(
        &mut self,
        ticket: &str,
        now: Instant,
    ) -> Result<String, ConsoleRequestRejection> {
        match self.tickets.0.remove(&digest(ticket)) {
            Some((until, key)) if now < until => Ok(self.sessions.grant(key, now + SESSION_TTL)),
            _ => Err(ConsoleRequestRejection::TicketExpired),
        }
    }

    /// The access key that a session acts with.
    pub(crate) fn access_key(
        &self,
        token: &str,
        now: Instant,
    ) -> Result<K, ConsoleRequestRejection> {
        match self.sessions.0.get(&digest(token)) {
            Some((until, key)) if now < *until => Ok(key.clone()),
            _ => Err(ConsoleRequestRejection::NoSession),
        }
    }

    pub(crate) fn close(&mut self, token: &str) {
        self.sessions.0.remove(&digest(token));
    }

    pub(crate) fn is_any_open(&self, now: Instant) -> bool {
        self.sessions.0.values().any(|(until, _)| now < *until)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_ticket_opens_one_session_and_both_expire() {
        let mut all = LoginSessions::<String>::default();
        let now = Instant::now();
        let ticket = all.issue("key".into(), now);
        let late = all.issue("key".into(), now);
        assert_eq!(
            all.access_key(&ticket, now),
            Err(ConsoleRequestRejection::NoSession)
        );
        let session = all.open(&ticket, now).unwrap();
        assert_eq!(
            all.open(&ticket, now),
            Err(ConsoleRequestRejection::TicketExpired)
        );
        assert_eq!(
            all.open(&late, now + TICKET_TTL),
            Err(ConsoleRequestRejection::TicketExpired)
        );
        assert_eq!(all.access_key(&session, now).unwrap(), "key");
        assert!(all.access_key(&session, now + SESSION_TTL).is_err());
        assert!(all.is_any_open(now));
        all.close(&session);
        assert!(all.access_key(&session, now).is_err() && !all.is_any_open(now));
    }

    #[test]
    fn the_oldest_ticket_makes_space() {
        let mut all = LoginSessions::<String>::default();
        let now = Instant::now();
        let after = |ms: usize| now + Duration::from_millis(ms as u64);
        let tickets: Vec<String> = (0..=GRANTS_MAX)
            .map(|ms| all.issue("key".into(), after(ms)))
            .collect();
        assert!(all.open(&tickets[0], now).is_err());
        assert!(all.open(&tickets[1], now).is_ok());
    }
}
