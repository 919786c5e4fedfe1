//! The I/O of one client's session.

use std::future::poll_fn;
use std::io;
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use bytes::Buf;
use tokio::time::{Instant, sleep, sleep_until, timeout};

use super::PostgresConnection;
use super::client_startup::log_in;
use super::connection::RetainedLoginParameters;
use super::message::{peek, put, put_error};
use super::session::{
    AttachedPostgresSession, BorrowedConnectionProtocolState, PostgresSession, SessionPhase,
    next_request,
};
use crate::buffered_connection::{BACKLOG_BYTES, BufferedConnection, MESSAGE_BYTES_MAX};
use crate::client_registry::ConnectedClient;
use crate::pool::{ConnectionLease, PoolKey, PooledServerAvailability};
use crate::proxy_state::{LOGIN_WITHIN, ProtocolServerConnection, ProxyState};
use crate::server_login_check::ServerLoginOutcome;
use crate::session_error::{Result, SessionError};

/// While a server drains, a pinned session gets this long to unpin. Many pins are short, such as the held cursor of Django's
/// `iterator()`.
const PIN_GRACE: Duration = Duration::from_millis(300);

pub(super) async fn serve(
    shared: &ProxyState<PostgresConnection>,
    client: &ConnectedClient,
    peer: &mut BufferedConnection,
) -> Result<()> {
    let Some((mut login, welcome, mut session)) = Box::pin(greet(shared, client, peer)).await?
    else {
        return Ok(());
    };
    let mut last_lease = 0;
    loop {
        let idle_max = shared.config().idle_client_timeout;
        match next_request(&mut peer.buffers.input)? {
            Some(b'X') => return Ok(()),
            Some(_) => {}
            None => {
                peer.idle(idle_max).await?;
                continue;
            }
        }
        let mut lease = match shared
            .borrow(client, peer, &login, &welcome, last_lease)
            .await
        {
            Err(SessionError::Canceled) => {
                cancel_batch(peer, idle_max).await?;
                continue;
            }
            other => other?,
        };
        if let Some(own) = other_login(&welcome, &login, lease.connection().welcome()).transpose() {
            lease.put_back();
            login = Arc::new(own?);
            continue;
        }
        let is_continued = lease.previous.is_none_or(|previous| previous == last_lease);
        // A server process that has used a temporary table refuses to change `temp_buffers`, even after a reset.
        if !is_continued
            && lease.connection().state.has_temporary_schema
            && session.may_set_temp_buffers(&peer.buffers.input)
        {
            continue;
        }
        last_lease = lease.number;
        client.attach((lease.server.address, lease.connection().cancel_key.clone()));
        let mut progress = BorrowedConnectionProtocolState::default();
        let connection = lease.connection();
        AttachedPostgresSession {
            session: &mut session,
            server: &mut connection.state,
            progress: &mut progress,
        }
        .begin(is_continued, &mut connection.peer.buffers.output);
        let phase = match run(shared, peer, &mut lease, &mut session, &mut progress).await {
            // A cancel request, or the previous client's `statement_timeout`, interrupted the restoring of this client's
            // settings.
            Err(failure)
                if !progress.has_begun
                    && failure.codes().0 == "57014"
                    && lease.previous.is_some() =>
            {
                drop(lease);
                if !client.detach() {
                    cancel_batch(peer, idle_max).await?;
                }
                continue;
            }
            other => other?,
        };
        if client.detach() && phase == SessionPhase::Done && progress.is_reusable() {
            lease.connection().peer.shrink();
            lease.release();
            continue;
        }
        drop(lease);
        match (phase, progress.loss()) {
            (SessionPhase::Closed, _) => return Ok(peer.close().await?),
            (SessionPhase::Done, _) | (_, None) => {}
            (_, Some(failure)) => return fail(peer, &progress, failure, idle_max).await,
        }
    }
}

/// The login with which a client must go on, if a connection of its present one had another welcome than the client.
fn other_login(
    own: &ServerLoginOutcome<RetainedLoginParameters>,
    login: &PoolKey,
    later: &ServerLoginOutcome<RetainedLoginParameters>,
) -> Result<Option<PoolKey>> {
    if later.greeting.identity != own.greeting.identity {
        return Err(SessionError::AccountReplaced);
    }
    if later.account_digest == own.account_digest {
        return Ok(None);
    }
    own.greeting
        .defaults
        .kept_by(login, &later.greeting.defaults)
}

/// Reports the loss of a session's connection. In a transaction, the error is held until the client's next statement, where drivers
/// report it best. Outside one it is sent at once: a LISTEN client may never send any.
async fn fail(
    peer: &mut BufferedConnection,
    progress: &BorrowedConnectionProtocolState,
    failure: SessionError,
    idle_max: Duration,
) -> Result<()> {
    if progress.in_transaction && !progress.is_awaited() && peer.buffers.input.is_empty() {
        peer.idle(idle_max).await?;
    }
    Err(failure)
}

/// Fails the client's next batch of messages as cancelled, as a server would. No server has seen the batch.
async fn cancel_batch(peer: &mut BufferedConnection, idle_max: Duration) -> Result<()> {
    put_error(&mut peer.buffers.output, "ERROR", &SessionError::Canceled);
    loop {
        let Some(message) = peek(&peer.buffers.input, MESSAGE_BYTES_MAX)? else {
            peer.idle(idle_max).await?;
            continue;
        };
        let is_last = matches!(message.tag, b'Q' | b'S' | b'F');
        peer.buffers.input.advance(message.whole.len());
        if is_last {
            put(&mut peer.buffers.output, b'Z', &[b"I"]);
            return Ok(());
        }
    }
}

async fn greet(
    shared: &ProxyState<PostgresConnection>,
    client: &ConnectedClient,
    peer: &mut BufferedConnection,
) -> Result<
    Option<(
        Arc<PoolKey>,
        Arc<ServerLoginOutcome<RetainedLoginParameters>>,
        PostgresSession,
    )>,
> {
    let Some(startup) = timeout(LOGIN_WITHIN, log_in(shared, peer))
        .await
        .map_err(io::Error::from)??
    else {
        return Ok(None);
    };
    let login = Arc::new(startup.login);
    let welcome = shared.admit(client.role, peer, &login).await?;
    let output = &mut peer.buffers.output;
    output.extend_from_slice(&welcome.greeting.parameters);
    put(
        output,
        b'S',
        &[b"application_name\0", startup.application.as_bytes(), b"\0"],
    );
    put(
        output,
        b'K',
        &[&client.id.to_be_bytes(), &client.secret.to_be_bytes()],
    );
    put(output, b'Z', &[b"I"]);
    Ok(Some((
        login,
        welcome,
        PostgresSession::new(&startup.application),
    )))
}

/// Relays messages while the client borrows one server connection. Any final phase but `Done` and `Closed` means that the server
/// connection was lost.
async fn run(
    shared: &ProxyState<PostgresConnection>,
    client: &mut BufferedConnection,
    lease: &mut ConnectionLease<PostgresConnection>,
    session: &mut PostgresSession,
    progress: &mut BorrowedConnectionProtocolState,
) -> Result<SessionPhase> {
    let mut server = lease.server.clone();
    let idle_max = shared.config().idle_client_timeout;
    let mut pin_deadline = None;
    loop {
        let standing = server.standing();
        let connection = lease.connection();
        if standing == PooledServerAvailability::Gone {
            return Ok(SessionPhase::Running);
        }
        let is_leaving = standing != PooledServerAvailability::Target;
        let mut attached = AttachedPostgresSession {
            session,
            server: &mut connection.state,
            progress,
        };
        let phase = attached.step(
            &mut client.buffers,
            &mut connection.peer.buffers,
            is_leaving,
        )?;
        let reads_client = attached.takes_requests(is_leaving);
        announce_changes(shared, progress, phase);
        if matches!(phase, SessionPhase::Done | SessionPhase::Closed) {
            return Ok(phase);
        }
        lease.set_pin(progress.pin());
        let ends = async {
            if phase == SessionPhase::Pinned {
                server.falls_to(PooledServerAvailability::Draining).await;
                sleep_until(*pin_deadline.get_or_insert_with(|| Instant::now() + PIN_GRACE)).await;
            } else {
                server.falls_to(PooledServerAvailability::Gone).await;
            }
        };
        let awaits_client =
            phase != SessionPhase::Running || client.buffers.output.len() >= BACKLOG_BYTES;
        tokio::select! {
            biased;
            is_alive = transfer(client, &mut lease.connection().peer, reads_client) => if !is_alive? { return Ok(phase) },
            () = ends => return Ok(phase),
            () = async { sleep(idle_max).await }, if awaits_client => return Err(SessionError::IdleTimeout),
        }
    }
}

/// Applies a session's pool-wide effects, such as having all pooled connections replaced.
fn announce_changes(
    shared: &ProxyState<PostgresConnection>,
    progress: &mut BorrowedConnectionProtocolState,
    phase: SessionPhase,
) {
    let has_ended = matches!(phase, SessionPhase::Done | SessionPhase::Pinned);
    if std::mem::take(&mut progress.renews_pool)
        || (has_ended && std::mem::take(&mut progress.renews_pool_at_end))
    {
        shared.renew();
    }
}

/// Sends to both sides until either has more input. False if the server's connection has ended; errors are the client's.
async fn transfer(
    client: &mut BufferedConnection,
    server: &mut BufferedConnection,
    reads_client: bool,
) -> io::Result<bool> {
    poll_fn(|context| {
        let is_broken = matches!(server.poll_flush(context), Poll::Ready(Err(_)));
        let _sent = client.poll_flush(context)?;
        if client.buffers.output.len() < BACKLOG_BYTES
            && let Poll::Ready(read) = server.poll_fill(context)
        {
            return Poll::Ready(Ok(read
                .inspect_err(|error| tracing::debug!(%error, "a database connection ended"))
                .is_ok()));
        }
        if is_broken {
            Poll::Ready(Ok(false))
        } else if reads_client && server.buffers.output.len() < BACKLOG_BYTES {
            client.poll_fill(context).map_ok(|()| true)
        } else {
            Poll::Pending
        }
    })
    .await
}
