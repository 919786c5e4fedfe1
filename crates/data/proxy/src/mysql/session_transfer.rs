//! Saves a MySQL client's session state before its connection goes to another client, and restores it on the next one.

use std::sync::Arc;

use bytes::Bytes;

use super::command_execution::BorrowedMysqlConnection;
use super::query_effects::MysqlQueryEffects;
use super::serve::MysqlSession;
use super::variables::OF_PARSING;
use crate::pool::{PoolKey, PooledServerAvailability};
use crate::proxy_state::ProtocolServerConnection;
use crate::session_error::{Result, SessionError};

const HAS_PACKAGES: &str =
    "EXISTS (SELECT 1 FROM information_schema.ROUTINES WHERE ROUTINE_TYPE = 'PACKAGE BODY')";

impl MysqlSession<'_> {
    /// Notes the role before a reset of the session, which keeps it.
    pub(super) async fn keep_role(&mut self) -> Result<()> {
        let may_have_role =
            |held: &&mut BorrowedMysqlConnection| held.pin.is_some() || held.has_reported_state;
        if let Some(held) = self.held.as_mut().filter(may_have_role) {
            let connection = held.lease.connection();
            let role = connection
                .select(&["CURRENT_ROLE()"])
                .await?
                .pop()
                .flatten();
            let set_role = connection.set_role_to(role.as_deref());
            self.set_role = (set_role != self.welcome.greeting.set_role).then_some(set_role);
        }
        Ok(())
    }

    /// Returns the server connection to the pool, unless the client still needs it.
    pub(super) async fn release(&mut self) {
        let Some(mut held) = self
            .held
            .take_if(|held| !held.is_busy() && held.pin.is_none())
        else {
            return;
        };
        let mut server = held.lease.server.clone();
        let saved = tokio::select! {
            biased;
            saved = self.save_state(&mut held) => saved,
            () = server.falls_to(PooledServerAvailability::Gone) => Err(SessionError::StateLost),
        };
        match saved {
            Ok(()) if held.pin.is_some() => self.held = Some(held),
            Ok(()) => {
                held.lease.connection().peer.shrink();
                if self.client.detach() {
                    held.lease.release();
                }
            }
            Err(failure @ SessionError::Server { .. }) if !failure.is_server_away() => {
                held.pin = Some("its variables could not be read");
                self.held = Some(held);
            }
            Err(_) => {
                self.held = Some(held);
                self.lose();
            }
        }
    }

    async fn save_state(&mut self, held: &mut BorrowedMysqlConnection) -> Result<()> {
        let has_warnings = std::mem::take(&mut held.has_warnings);
        if has_warnings {
            self.diagnostics.warnings = held.lease.connection().packets_of("SHOW WARNINGS").await?;
        }
        self.left_diagnostics = held.has_own_diagnostics
            && !has_warnings
            && held.changed_variables.is_empty()
            && !held.has_reported_state
            && !held.may_have_package
            && !held.has_changed_database;
        // No report tells of a package's variables, and no SQL lists the packages that a session has used.
        if std::mem::take(&mut held.may_have_package) {
            let found = held.lease.connection().select(&[HAS_PACKAGES]).await?;
            if found != [Some(b"0".to_vec())] {
                held.pin = Some("the variables of a package");
            }
        }
        if held.has_reported_state {
            self.read_report(held).await?;
        }
        if !held.changed_variables.is_empty() {
            let connection = held.lease.connection();
            let read = connection.read_variables(&held.changed_variables).await?;
            let before = |name| {
                self.variables
                    .get(name)
                    .or(self.welcome.greeting.variables.get(name))
            };
            let has_changed = |name| read.get(name).is_some_and(|now| Some(now) != before(name));
            if self.statements.depend_on_parsing() && OF_PARSING.into_iter().any(has_changed) {
                held.pin = Some("prepared statements of another sql_mode or character set");
            }
            self.variables.extend(read);
        }
        if held.has_changed_database {
            let login = database_of(held).await?;
            if login != self.login && !self.statements.is_empty() {
                held.pin = Some("prepared statements of another database");
            }
            if login != self.login && self.set_role.is_some() {
                held.pin = Some("a database that may be open only to its role");
            }
            (self.login, held.lease.login) = (login.clone(), login);
        }
        Ok(())
    }

    /// Asks the server what stored code has left in the session.
    async fn read_report(&mut self, held: &mut BorrowedMysqlConnection) -> Result<()> {
        const IMMOVABLE: &[u8] = b"!";
        let connection = held.lease.connection();
        let found = connection
            .select(&["@@rds_limits_session_state", "CURRENT_ROLE()"])
            .await?;
        let [Some(report), role] = &found[..] else {
            return Err(SessionError::Protocol(
                "the server's response was not expected",
            ));
        };
        let effects = MysqlQueryEffects::of(report);
        if effects.changes_role {
            self.set_role = Some(connection.set_role_to(role.as_deref()));
        }
        // The server reads the role's name in the character set of the login.
        let is_role_movable = self.set_role.as_ref().is_none_or(|sql| sql.is_ascii());
        if report == IMMOVABLE
            || effects.pin.is_some()
            || effects.prepares_transaction
            || !is_role_movable
        {
            held.pin = Some("state that a routine, trigger or view has made");
        }
        held.changed_variables.extend(effects.variables);
        // Only a reset ends the report.
        self.last_lease = 0;
        Ok(())
    }

    /// Borrows a server connection, and restores the client's session state on it.
    pub(super) async fn borrow(&mut self) -> Result<BorrowedMysqlConnection> {
        loop {
            let mut lease = self
                .shared
                .borrow(
                    self.client,
                    self.peer,
                    &self.login,
                    &self.welcome,
                    self.last_lease,
                )
                .await?;
            let is_continued =
                lease.previous == Some(std::mem::replace(&mut self.last_lease, lease.number));
            let mut server = lease.server.clone();
            let connection = lease.connection();
            let (own, later) = (&self.welcome.greeting, &connection.welcome().greeting);
            if self.account != later.account && own.account != later.account {
                if !self.account.may_become(&later.account) {
                    return Err(SessionError::AccountReplaced);
                }
                self.account = later.account.clone();
            }
            let differs = own.variables != later.variables || own.set_role != later.set_role;
            self.connections += u64::from(!is_continued);
            if !is_continued
                && (std::mem::replace(&mut connection.is_used, true)
                    || !self.variables.is_empty()
                    || self.set_role.is_some()
                    || differs
                    || connection.status != self.status)
            {
                tokio::select! {
                    restored = connection.restore(own, &self.variables, self.set_role.as_deref(), self.status) => match restored {
                        Err(failure) if failure.is_server_away() => continue,
                        other => other?,
                    },
                    () = server.falls_to(PooledServerAvailability::Gone) => continue,
                }
            }
            self.client.attach((
                server.address,
                Bytes::from(connection.thread_id.to_string()),
            ));
            return Ok(BorrowedMysqlConnection::new(
                lease,
                is_continued && self.left_diagnostics,
            ));
        }
    }
}

/// The borrowed connection's login, updated with its current database.
pub(super) async fn database_of(held: &mut BorrowedMysqlConnection) -> Result<Arc<PoolKey>> {
    let connection = held.lease.connection();
    connection.read_database().await?;
    let database = connection.database.clone();
    Ok(Arc::new(PoolKey {
        database,
        ..PoolKey::clone(&held.lease.login)
    }))
}

/// Whether a query reads a last value that this connection lacks. An earlier connection may have had it, and no SQL carries it
/// over.
pub(super) async fn lacks_last_value(
    held: &mut BorrowedMysqlConnection,
    effects: &MysqlQueryEffects,
) -> bool {
    if effects.last_values.is_empty() {
        return false;
    }
    // The client's own query meets the same error, and reports it.
    let values = held.lease.connection().select(&effects.last_values).await;
    values.is_ok_and(|values| values.contains(&None))
}
