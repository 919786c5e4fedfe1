//! Finds the host's PostgreSQL installation that can run a given version's data.

use quorate_postgres::PostgresNodeContext;
use quorate_rds::offerings::EngineProgram;

use crate::agent_context::NodeAgentContext;
use crate::reconcile_loop::ReconcileError;
use crate::version_selection::{choose, polled_at};

impl NodeAgentContext {
    /// The PostgreSQL installation that can run this version's data, with its OS user and supervisor program (guard).
    pub fn postgres(&self, engine_version: &str) -> Result<PostgresNodeContext, ReconcileError> {
        let installs = self.installs();
        let install = choose(
            EngineProgram::Postgres,
            engine_version,
            &installs.postgres,
            |install| install.version().to_string(),
        )?;
        Ok(PostgresNodeContext {
            modules: install.modules(&self.config.folder.with_file_name("modules")),
            install: install.clone(),
            account: self.account.clone(),
            guard: self.guard.clone(),
        })
    }

    /// The PostgreSQL installation for this version, with its version read again from the binaries, which may have been replaced.
    pub async fn postgres_now(
        &self,
        engine_version: &str,
    ) -> Result<PostgresNodeContext, ReconcileError> {
        let host = self.postgres(engine_version)?;
        let old = host.install.clone();
        let install = polled_at(move || old.poll_again()).await?;
        let present = [install];
        let install = choose(
            EngineProgram::Postgres,
            engine_version,
            &present,
            |install| install.version().to_string(),
        )?;
        Ok(PostgresNodeContext {
            install: install.clone(),
            ..host
        })
    }
}
