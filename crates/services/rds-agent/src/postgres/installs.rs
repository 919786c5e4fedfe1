//! Finds the host's PostgreSQL installation that can run a given version's data.

use quorate_postgres::PostgresHost;
use quorate_rds::offerings::Program;

use crate::driver::StepError;
use crate::host::AgentHost;
use crate::versions::{choose, polled_at};

impl AgentHost {
    /// The PostgreSQL installation that can run this version's data, with its OS user and supervisor program (guard).
    pub fn postgres(&self, engine_version: &str) -> Result<PostgresHost, StepError> {
        let installs = self.installs();
        let install = choose(
            Program::Postgres,
            engine_version,
            &installs.postgres,
            |install| install.version().to_string(),
        )?;
        Ok(PostgresHost {
            modules: install.modules(&self.config.folder.with_file_name("modules")),
            install: install.clone(),
            account: self.account.clone(),
            guard: self.guard.clone(),
        })
    }

    /// The PostgreSQL installation for this version, with its version read again from the binaries, which may have been replaced.
    pub async fn postgres_now(&self, engine_version: &str) -> Result<PostgresHost, StepError> {
        let host = self.postgres(engine_version)?;
        let old = host.install.clone();
        let install = polled_at(move || old.poll_again()).await?;
        let present = [install];
        let install = choose(Program::Postgres, engine_version, &present, |install| {
            install.version().to_string()
        })?;
        Ok(PostgresHost {
            install: install.clone(),
            ..host
        })
    }
}
