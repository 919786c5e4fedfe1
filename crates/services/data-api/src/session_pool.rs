//! The sessions of one gateway: idle ones for the next call, and those of open transactions.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::{Instant, timeout};

use crate::error::DataApiError;
use crate::request::DataApiRequest;
use crate::service_lookups::Dialect;
use crate::session::{DatabaseLogin, DatabaseSession, IDLE_S, SessionControlCommand};
use crate::{mysql, postgres};

const SESSIONS_MAX: usize = 500;
/// The connect timeout. It outlasts a failover, and leaves time for the statement within the gateway's one-minute limit.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(8);
const STEP_TIMEOUT: Duration = Duration::from_secs(1);
/// How long an idle session stays in the pool: shorter than the five seconds for which DROP DATABASE waits for other sessions.
const IDLE_KEPT: Duration = Duration::from_secs(3);
/// The maximum age of a reused session, which bounds how long a changed password or default takes to reach all sessions.
const REUSED_FOR: Duration = Duration::from_secs(30);
const TRANSACTION_MAX: Duration = Duration::from_secs(24 * 3_600);

pub(crate) struct PooledSession {
    pub(crate) session: Box<dyn DatabaseSession>,
    pub(crate) login: DatabaseLogin,
    opened: Instant,
    used: Instant,
    _place: OwnedSemaphorePermit,
}

struct OpenTransaction {
    /// The ARNs of the cluster and the secret that the transaction was begun with.
    owner: [String; 2],
    /// The transaction's session; none while a call uses it.
    held: Option<PooledSession>,
}

#[derive(Default)]
struct SessionPoolState {
    idle: Vec<PooledSession>,
    transactions: HashMap<String, OpenTransaction>,
}

pub(crate) struct SessionPool {
    state: Mutex<SessionPoolState>,
    places: Arc<Semaphore>,
}

impl PooledSession {
    /// Whether a session control command succeeds within a short timeout. On failure the session is simply not reused.
    async fn passes(&mut self, step: SessionControlCommand) -> bool {
        timeout(STEP_TIMEOUT, self.session.step(step)).await == Ok(Ok(()))
    }

    pub(crate) async fn abort(self) {
        let aborted = timeout(CONNECT_TIMEOUT, self.session.abort(&self.login)).await;
        if aborted != Ok(Ok(())) {
            tracing::warn!(?aborted, "a statement of the Data API may still run");
        }
    }
}

fn owner(request: &DataApiRequest) -> [String; 2] {
    [request.resource_arn.clone(), request.secret_arn.clone()]
}

impl SessionPool {
    pub(crate) fn start() -> Arc<SessionPool> {
        let sessions = Arc::new(SessionPool {
            state: Mutex::default(),
            places: Arc::new(Semaphore::new(SESSIONS_MAX)),
        });
        let weak = Arc::downgrade(&sessions);
        tokio::spawn(async move {
            while let Some(sessions) = weak.upgrade() {
                sessions.sweep();
                tokio::time::sleep(Duration::from_secs(1)).await;
            }
        });
        sessions
    }

    fn state(&self) -> MutexGuard<'_, SessionPoolState> {
        self.state.lock().expect("no holder panics")
    }

    /// Closes the Data API's expired database sessions. The database rolls back a closed session's open transaction.
    fn sweep(&self) {
        let mut state = self.state();
        state.idle.retain(|held| held.used.elapsed() < IDLE_KEPT);
        let is_alive = |held: &PooledSession| {
            held.used.elapsed().as_secs() < IDLE_S && held.opened.elapsed() < TRANSACTION_MAX
        };
        state
            .transactions
            .retain(|_, it| it.held.as_ref().is_none_or(is_alive));
    }

    fn take_idle(&self, login: &DatabaseLogin) -> Option<PooledSession> {
        let idle = &mut self.state().idle;
        let at = idle.iter().rposition(|held| held.login == *login)?;
        Some(idle.remove(at))
    }

    pub(crate) async fn open(&self, login: DatabaseLogin) -> Result<PooledSession, DataApiError> {
        // Test an idle session before reuse: after a failover, a statement on an old session would fail without saying whether it
        // has run.
        if let Some(mut held) = self.take_idle(&login)
            && held.passes(SessionControlCommand::Ping).await
        {
            return Ok(held);
        }
        let place = self.places.clone().try_acquire_owned().map_err(|_| {
            DataApiError::Unavailable(format!(
                "This gateway has {SESSIONS_MAX} statements and transactions open."
            ))
        })?;
        let connected = match login.writer.dialect {
            Dialect::Postgres => timeout(CONNECT_TIMEOUT, postgres::connect(&login)).await,
            Dialect::Mysql => timeout(CONNECT_TIMEOUT, mysql::connect(&login)).await,
        };
        let session = connected.map_err(|_| {
            DataApiError::Unavailable(String::from("The cluster's writer does not answer."))
        })??;
        let now = Instant::now();
        Ok(PooledSession {
            session,
            login,
            opened: now,
            used: now,
            _place: place,
        })
    }

    /// Returns a session to the pool for reuse.
    pub(crate) async fn release(&self, mut held: PooledSession) {
        if held.opened.elapsed() < REUSED_FOR && held.passes(SessionControlCommand::Reset).await {
            held.used = Instant::now();
            self.state().idle.push(held);
        }
    }

    /// Keeps a session for the next call of its transaction.
    pub(crate) fn suspend(&self, id: &str, request: &DataApiRequest, mut held: PooledSession) {
        held.used = Instant::now();
        let transaction = OpenTransaction {
            owner: owner(request),
            held: Some(held),
        };
        self.state().transactions.insert(id.to_owned(), transaction);
    }

    /// Takes the session of the request's open transaction. The caller must then `suspend` or `forget` that transaction.
    pub(crate) fn resume(&self, request: &DataApiRequest) -> Result<PooledSession, DataApiError> {
        let id = &request.transaction_id;
        let mut state = self.state();
        let found = state
            .transactions
            .get_mut(id)
            .filter(|it| it.owner == owner(request));
        let held = found
            .ok_or_else(|| DataApiError::NoTransaction(id.clone()))?
            .held
            .take();
        held.ok_or_else(|| {
            DataApiError::Database(String::from("Transaction is still running a query"))
        })
    }

    pub(crate) fn forget(&self, id: &str) {
        self.state().transactions.remove(id);
    }
}

#[cfg(test)]
pub(crate) mod tests;
