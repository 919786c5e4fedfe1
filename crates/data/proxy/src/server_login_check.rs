//! A client's login at the database server. Pooled connections outlive a lock, an expiry or a revoked right, so the server is asked
//! for each client: on an idle connection if that can tell, or else by a new login.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, Weak};
use std::time::{Duration, Instant};

use tokio::time::timeout;

use crate::buffered_connection::BufferedConnection;
use crate::config::EndpointRole;
use crate::pool::{ConnectionLease, PoolKey, PooledServerAvailability};
use crate::proxy_state::{ProtocolServerConnection, ProxyState, RETRY_AWAY};
use crate::session_error::{Result, SessionError};

/// Maximum concurrent logins outside the pools. They use the connections that the pools leave free.
const LOGINS_MAX: usize = 2;
const WAKE_EVERY: Duration = Duration::from_secs(1);

/// The outcome of a connection's login at a server.
pub(crate) struct ServerLoginOutcome<G> {
    /// When the login began.
    pub(crate) began: Instant,
    /// A digest of what the server reads only at a login, such as the role's settings or the account's global privileges.
    pub(crate) account_digest: Vec<u8>,
    /// The server's greeting, which a client gets at its own login.
    pub(crate) greeting: G,
}

impl<G> ServerLoginOutcome<G> {
    /// Whether a connection with this welcome has what the account had at a client's login, or something newer.
    pub(crate) fn suits(&self, client: &ServerLoginOutcome<G>) -> bool {
        self.account_digest == client.account_digest || self.began >= client.began
    }
}

/// The last login of a group of waiting clients: when it began, and its outcome.
type SharedLoginAttempt<G> =
    tokio::sync::Mutex<Option<(Instant, Result<Arc<ServerLoginOutcome<G>>>)>>;

/// Each group's last login, for as long as a client waits for it.
type SharedLoginVerifications<G> = HashMap<(EndpointRole, PoolKey), Weak<SharedLoginAttempt<G>>>;

/// The logins in progress. Clients with the same login that arrive during one share the next.
pub(crate) struct ServerLoginCoalescer<G> {
    queues: Mutex<SharedLoginVerifications<G>>,
    permits: tokio::sync::Semaphore,
}

impl<G> ServerLoginCoalescer<G> {
    pub(crate) fn new() -> Self {
        ServerLoginCoalescer {
            queues: Mutex::default(),
            permits: tokio::sync::Semaphore::new(LOGINS_MAX),
        }
    }

    /// The outcome of a login that begins after this call: the caller's own, or another caller's.
    async fn share(
        &self,
        key: (EndpointRole, PoolKey),
        log_in: impl Future<Output = Result<Arc<ServerLoginOutcome<G>>>>,
    ) -> Result<Arc<ServerLoginOutcome<G>>> {
        let arrived = Instant::now();
        let queue = {
            let mut queues = self.queues.lock().expect("no holder of the lock panics");
            queues.retain(|_, queue| queue.strong_count() > 0);
            let queue = queues.get(&key).and_then(Weak::upgrade).unwrap_or_default();
            queues.insert(key, Arc::downgrade(&queue));
            queue
        };
        let mut last = queue.lock().await;
        match &*last {
            Some((began, Ok(welcome))) if *began > arrived => return Ok(welcome.clone()),
            Some((began, Err(failure)))
                if *began > arrived
                    && let Some(refusal) = failure.copy_of_refusal() =>
            {
                return Err(refusal);
            }
            _ => {}
        }
        let began = Instant::now();
        let outcome = log_in.await;
        *last = match &outcome {
            Ok(welcome) => Some((began, Ok(welcome.clone()))),
            Err(failure) => failure
                .copy_of_refusal()
                .map(|refusal| (began, Err(refusal))),
        };
        outcome
    }
}

impl<S: ProtocolServerConnection> ProxyState<S> {
    /// Lets the server decide on a client whose password the proxy has accepted. Waits through failovers.
    pub(crate) async fn admit(
        &self,
        role: EndpointRole,
        peer: &mut BufferedConnection,
        login: &Arc<PoolKey>,
    ) -> Result<Arc<ServerLoginOutcome<S::Greeting>>> {
        let key = (role, PoolKey::clone(login));
        let admitting = self.logins.share(key, self.log_in_anew(role, login));
        tokio::select! {
            biased;
            outcome = timeout(self.config().borrow_timeout, Box::pin(admitting)) => outcome.map_err(|_| SessionError::BorrowTimeout)?,
            failure = peer.closed() => Err(failure),
        }
    }

    async fn log_in_anew(
        &self,
        role: EndpointRole,
        login: &Arc<PoolKey>,
    ) -> Result<Arc<ServerLoginOutcome<S::Greeting>>> {
        let pool = self.pool(role);
        let mut routes = pool.route.subscribe();
        let mut first_refusal = None;
        loop {
            if let Some(why) = routes.borrow_and_update().refusal {
                return Err(SessionError::NoTarget(why));
            }
            let Some(mut server) = pool.best_server() else {
                self.host.wake(role);
                let _changed_or_not = timeout(WAKE_EVERY, routes.changed()).await;
                continue;
            };
            let address = server.address;
            let lease = match pool.try_lend(login, 0) {
                None if pool.has_room(address) => Some(
                    self.wait_for_connection(role, login, self.config().borrow_timeout)
                        .await?,
                ),
                idle => idle,
            };
            if let Some(lease) = lease
                && let Some(welcome) = pooled_login_outcome(lease).await
            {
                return Ok(welcome);
            }
            let connecting = async {
                let _permit = self.logins.permits.acquire().await;
                self.connect(address, login).await
            };
            let outcome = tokio::select! {
                outcome = connecting => outcome,
                () = server.falls_to(PooledServerAvailability::Retiring) => continue,
            };
            match outcome {
                Ok(connection) => return Ok(connection.welcome().clone()),
                // The pool may hold all the connections that this user is allowed, so give one up.
                Err(failure) if failure.is_server_full() => {
                    let mut lease = self
                        .wait_for_connection(role, login, self.config().borrow_timeout)
                        .await?;
                    if lease.previous.is_none() {
                        let welcome = lease.connection().welcome().clone();
                        lease.release();
                        return Ok(welcome);
                    }
                    drop(lease);
                    tokio::time::sleep(RETRY_AWAY).await;
                }
                Err(failure) => {
                    self.back_off(pool, address, failure, &mut first_refusal)
                        .await?
                }
            }
        }
    }
}

/// The welcome of a pooled connection that is new, or whose login the server would repeat.
async fn pooled_login_outcome<S: ProtocolServerConnection>(
    mut lease: ConnectionLease<S>,
) -> Option<Arc<ServerLoginOutcome<S::Greeting>>> {
    let (began, mut server) = (Instant::now(), lease.server.clone());
    let welcome = lease.connection().welcome().clone();
    if lease.previous.is_none() {
        lease.release();
        return Some(welcome);
    }
    let answer = tokio::select! {
        answer = lease.connection().is_login_repeatable() => answer,
        () = server.falls_to(PooledServerAvailability::Gone) => return None,
    };
    let is_repeatable = answer
        .inspect_err(|failure| tracing::debug!(%failure, "a login could not be checked"))
        .ok()?;
    lease.put_back();
    is_repeatable.then(|| {
        Arc::new(ServerLoginOutcome {
            began,
            account_digest: welcome.account_digest.clone(),
            greeting: welcome.greeting.clone(),
        })
    })
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use super::*;

    fn welcome(account: u8) -> Arc<ServerLoginOutcome<()>> {
        Arc::new(ServerLoginOutcome {
            began: Instant::now(),
            account_digest: vec![account],
            greeting: (),
        })
    }

    #[tokio::test]
    async fn clients_share_only_a_login_that_began_after_they_came() {
        let (logins, count) = (ServerLoginCoalescer::new(), Cell::new(0));
        let client = async || {
            let log_in = async {
                count.set(count.get() + 1);
                tokio::task::yield_now().await;
                Ok(welcome(count.get()))
            };
            let key = (EndpointRole::Writer, PoolKey::default());
            logins.share(key, log_in).await.unwrap().account_digest[0]
        };
        assert_eq!(
            tokio::join!(biased; client(), client(), client()),
            (1, 2, 2)
        );
        assert_eq!(client().await, 3);
    }

    #[test]
    fn a_connection_from_before_a_change_of_the_account_suits_no_later_client() {
        let earlier = |account| ServerLoginOutcome {
            began: Instant::now() - Duration::from_secs(1),
            account_digest: vec![account],
            greeting: (),
        };
        assert!(earlier(1).suits(&welcome(1)) && welcome(2).suits(&earlier(1)));
        assert!(!earlier(1).suits(&welcome(2)));
    }
}
