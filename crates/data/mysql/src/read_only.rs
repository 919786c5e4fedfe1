//! Makes a primary read-only for clients.
//!
//! The master user can activate a role that bypasses `read_only`, in order to delete data. The role is not replicated, and a
//! restart removes it.

use quorate_engines::EngineError;

use crate::admin::identifier;
use crate::flavour::Flavour;
use crate::parameter_translation::READ_ONLY;
use crate::running_server::RunningMysql;
use crate::{ADMIN_USER, REPLICATION_USER};

/// The role that lets the master user write despite `read_only`, in order to free storage.
pub const FREE_STORAGE_ROLE: &str = "rds_free_storage";

/// Limits how long making the server read-only waits for clients' running writes, which are then killed. New writes are blocked
/// during the wait.
pub(crate) const WAIT: &str = "SET SESSION lock_wait_timeout = 1";
/// Keeps a session's statements out of the binary log.
pub(crate) const UNLOGGED: &str = "SET SESSION sql_log_bin = 0";
/// MySQL's error code for a lock wait timeout.
pub(crate) const LOCK_WAIT_TIMEOUT: u16 = 1205;

impl RunningMysql {
    /// Makes clients read-only, except a master user with the bypass role. False while running writes are being killed: call it
    /// again.
    ///
    /// # Errors
    /// [`EngineError::Mysql`], [`EngineError::Timeout`].
    pub async fn stop_writes(&self, master_user: &str) -> Result<bool, EngineError> {
        const DOING: &str = "make clients read-only";
        let privilege = match self.flavour() {
            Flavour::Mariadb => "READ_ONLY ADMIN",
            Flavour::Mysql => "CONNECTION_ADMIN",
        };
        self.outcome.lock().await.is_full = true;
        let set = self.ask_apart(DOING, &[WAIT, "SET GLOBAL read_only = 1"]);
        match set.await {
            Err(error) if error.mysql_code() == Some(LOCK_WAIT_TIMEOUT) => {
                self.end_writes().await?;
                return Ok(false);
            }
            set => set?,
        }
        let master = format!("{}@'%'", identifier(master_user));
        let role = [
            UNLOGGED,
            &format!("CREATE ROLE IF NOT EXISTS {FREE_STORAGE_ROLE}"),
            &format!("GRANT {privilege} ON *.* TO {FREE_STORAGE_ROLE}"),
            &format!("GRANT {FREE_STORAGE_ROLE} TO {master}"),
        ];
        if let Err(error) = self.ask_apart(DOING, &role).await {
            // Users may have dropped the master user. Then nobody can delete data, and only more storage helps.
            tracing::warn!(%error, "no user is able to write to free storage");
        }
        Ok(true)
    }

    /// Whether the server was started, or last told, to refuse writes for lack of storage.
    pub async fn is_full(&self) -> bool {
        self.outcome.lock().await.is_full
    }

    /// Lets clients write again.
    ///
    /// # Errors
    /// [`EngineError::Mysql`], [`EngineError::Timeout`].
    pub async fn allow_writes(&self) -> Result<(), EngineError> {
        self.outcome.lock().await.is_full = false;
        self.take(&self.config().await, READ_ONLY).await?;
        self.drop_free_storage_role().await
    }

    pub(crate) async fn drop_free_storage_role(&self) -> Result<(), EngineError> {
        const DOING: &str = "drop the role that frees storage";
        let drop_role = format!("DROP ROLE IF EXISTS {FREE_STORAGE_ROLE}");
        self.ask_apart(DOING, &[UNLOGGED, &drop_role]).await
    }

    /// Ends the statements of clients whose transactions have written something. A commit that waits for its standby goes on.
    async fn end_writes(&self) -> Result<(), EngineError> {
        const DOING: &str = "end the clients' writes";
        let writers = format!(
            "SELECT p.id FROM information_schema.processlist p
               JOIN information_schema.innodb_trx t ON t.trx_mysql_thread_id = p.id
              WHERE t.trx_rows_modified > 0 AND p.command IN ('Query', 'Execute')
                AND p.state NOT LIKE 'Waiting for semi-sync%' AND p.user NOT IN ('{ADMIN_USER}', '{REPLICATION_USER}')"
        );
        for row in self.ask(DOING, &writers).await? {
            let (id,): (u64,) = mysql_async::from_row(row);
            if let Err(error) = self.run(DOING, &format!("KILL QUERY {id}")).await {
                tracing::debug!(%error, id, "a connection has ended by itself");
            }
        }
        Ok(())
    }
}
