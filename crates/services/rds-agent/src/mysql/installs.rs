//! Finds the host's MySQL or MariaDB installation that can run a given version's data.

use std::any::Any;
use std::sync::Arc;

use quorate_mysql::{MysqlEnvironment, MysqlInstall, RunningMysql};
use quorate_rds::offerings::EngineProgram;

use crate::agent_context::NodeAgentContext;
use crate::reconcile_loop::ReconcileError;
use crate::version_selection::{choose, polled_at};

impl NodeAgentContext {
    /// Finds the MySQL or MariaDB installation that can run data of `engine_version`. The result includes its OS user and
    /// supervisor program (guard).
    pub fn mysql(&self, engine_version: &str) -> Result<MysqlEnvironment, ReconcileError> {
        let installs = self.installs();
        let program = EngineProgram::of_version(engine_version);
        let own = installs.mysql.iter();
        let own: Vec<&MysqlInstall> = own
            .filter(|i| EngineProgram::from(i.flavour) == program)
            .collect();
        let install = *choose(program, engine_version, &own, |install| {
            install.version.to_string()
        })?;
        Ok(self.mysql_host(install))
    }

    pub(crate) fn mysql_host(&self, install: &MysqlInstall) -> MysqlEnvironment {
        MysqlEnvironment {
            modules: install.modules(&self.config.folder.with_file_name("modules")),
            install: install.clone(),
            account: self.account.clone(),
            guard: self.guard.clone(),
        }
    }

    /// The MySQL or MariaDB installation for this version, with its version read again from the binary, which may have been
    /// replaced.
    pub async fn mysql_now(
        &self,
        engine_version: &str,
    ) -> Result<MysqlEnvironment, ReconcileError> {
        let host = self.mysql(engine_version)?;
        let old = host.install.clone();
        let present = [polled_at(move || MysqlInstall::poll_again(&old)).await?];
        let program = EngineProgram::of_version(engine_version);
        let install = choose(program, engine_version, &present, |install| {
            install.version.to_string()
        })?;
        Ok(MysqlEnvironment {
            install: install.clone(),
            ..host
        })
    }

    /// The server that runs here for an instance of MySQL or MariaDB.
    pub(super) fn mysql_server(&self, resource_id: &str) -> Option<Arc<RunningMysql>> {
        let server: Arc<dyn Any + Send + Sync> = self.server_of(resource_id)?;
        server.downcast().ok()
    }
}
