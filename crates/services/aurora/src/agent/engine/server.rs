//! A member's server, whichever of the engines it is: each operation hands on to one of them.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use quorate_engines::mysql::{
    has_logged_unrepeatable, keep_configuration, keep_external_source, keep_logs, keep_up,
    stand_alone,
};
use quorate_engines::postgres::{RunningPostgres, keep_password_users};
use quorate_engines::{EngineError, EngineProcess, Limits};
use quorate_rds::agent::{StepError, TakenVersion};
use quorate_rds::catalogue::{Program, find_class};
use quorate_rds::clusters::parameters::MemberParameters;

use super::mysql::{self, ClusterMysql};
use super::postgres;
use crate::agent::look::Look;
use crate::agent::member::Member;

/// The running engine of a member.
pub(in crate::agent) struct Engine {
    pub(in crate::agent) server: Server,
    /// What it was started for.
    pub(in crate::agent) part: Part,
    /// Digest of the parameters that it was last given.
    pub(in crate::agent) digest: String,
    /// What it was last told of its cluster's members.
    pub(in crate::agent) members: String,
    pub(in crate::agent) version: TakenVersion,
}

/// A server process.
#[derive(Clone)]
pub(in crate::agent) enum Server {
    Postgres(Arc<RunningPostgres>),
    Mysql(Arc<ClusterMysql>),
}

/// How an engine ends.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::agent) enum Stop {
    /// It ends its connections and writes what it has to.
    InOrder,
    /// As if it had crashed.
    AtOnce,
}

/// What an engine is to be started with.
pub(super) struct Launch {
    pub(super) listen: SocketAddr,
    pub(super) parameters: MemberParameters,
    pub(super) part: Part,
}

/// What an engine is there for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::agent) enum Part {
    /// It takes writes.
    Writes,
    /// It writes the volume with what the writer of another cluster logs, where one is known, and takes no writes.
    Replicates(Option<SocketAddr>),
    /// It reads, and follows the writer where one is known.
    Reads(Option<SocketAddr>),
}

/// How an engine that reads stands.
pub(in crate::agent) struct Following {
    /// Whether it receives the writer's log at this moment.
    pub(in crate::agent) streams: bool,
    /// Whether it applies nothing of what it receives.
    pub(in crate::agent) paused: bool,
    /// How far it is behind, in milliseconds; none when that is unknown.
    pub(in crate::agent) lag_ms: Option<u64>,
    /// What keeps it from following.
    pub(in crate::agent) trouble: Option<String>,
}

impl Server {
    pub(in crate::agent) fn process(&self) -> &EngineProcess {
        match self {
            Server::Postgres(server) => server.process(),
            Server::Mysql(server) => server.running.process(),
        }
    }

    /// Where it listens.
    pub(in crate::agent) async fn address(&self) -> SocketAddr {
        match self {
            Server::Postgres(server) => server.config().await.listen,
            Server::Mysql(server) => server.running.config().await.listen,
        }
    }

    pub(in crate::agent) async fn wait_ready(&self, within: Duration) -> Result<(), EngineError> {
        match self {
            Server::Postgres(server) => server.wait_ready(within).await,
            Server::Mysql(server) => server.running.wait_ready(within).await,
        }
    }

    /// Ends it; false when it has not ended `within`.
    pub(in crate::agent) async fn stop(&self, how: Stop, within: Duration) -> bool {
        let stopping = async {
            match self {
                Server::Postgres(server) => postgres::stop(server, how, within).await,
                Server::Mysql(server) => mysql::stop(server, how, within).await,
            }
        };
        matches!(tokio::time::timeout(within, stopping).await, Ok(Ok(_)))
    }

    /// How it follows.
    pub(in crate::agent) async fn following(&self) -> Result<Following, EngineError> {
        match self {
            Server::Postgres(server) => postgres::following(server).await,
            Server::Mysql(server) => mysql::following(server).await,
        }
    }

    /// Has it forget whom it followed.
    pub(in crate::agent) async fn stand_alone(&self) -> Result<(), EngineError> {
        match self {
            // Its configuration says whom it follows.
            Server::Postgres(_) => Ok(()),
            Server::Mysql(server) => stand_alone(&server.running).await,
        }
    }

    /// Brings one that takes writes to what this version wants, as an earlier one may have made it.
    pub(in crate::agent) async fn keep_up(&self, master_user: &str) -> Result<(), EngineError> {
        match self {
            Server::Postgres(server) => postgres::keep_up_with_functions(server).await,
            Server::Mysql(server) => keep_up(&server.running, master_user).await,
        }
    }

    /// Whether a writer has logged a statement that no reader can repeat, since the last call.
    pub(in crate::agent) async fn has_logged_unrepeatable(&self) -> Result<bool, EngineError> {
        match self {
            Server::Postgres(_) => Ok(false),
            Server::Mysql(server) => has_logged_unrepeatable(&server.running).await,
        }
    }

    /// Has a writer remove the binary logs that no follower needs. A cluster's backups are its volume's.
    pub(in crate::agent) async fn keep_logs(&self) -> Result<(), EngineError> {
        match self {
            Server::Postgres(_) => Ok(()),
            Server::Mysql(server) => keep_logs(&server.running, None).await,
        }
    }

    /// Has one that takes writes do what its users configured by procedure.
    pub(in crate::agent) async fn keep_configuration(
        &self,
        cluster: &str,
    ) -> Result<(), EngineError> {
        match self {
            Server::Postgres(_) => Ok(()),
            Server::Mysql(server) => {
                keep_configuration(&server.running).await?;
                keep_external_source(&server.running, cluster).await
            }
        }
    }

    /// Has it know who keeps a password while others come in with tokens.
    pub(in crate::agent) async fn keep_password_users(&self) -> Result<(), EngineError> {
        match self {
            Server::Postgres(server) => keep_password_users(server).await,
            // There a user is made for one or the other.
            Server::Mysql(_) => Ok(()),
        }
    }

    /// Whether parameters wait for its next start.
    pub(in crate::agent) async fn pending_restart(&self) -> Result<bool, EngineError> {
        match self {
            Server::Postgres(server) => postgres::pending(server).await,
            Server::Mysql(server) => Ok(server.running.pending_restart().await),
        }
    }
}

impl Member {
    /// Makes an empty database over the mount.
    pub(in crate::agent) async fn make_files(&self, look: &Look) -> Result<(), StepError> {
        match program(look) {
            Program::Postgres => self.make_postgres_files(look).await,
            Program::Mariadb | Program::Mysql => self.make_mysql_files(look).await,
        }
    }

    /// Starts a server over the mount. It may still recover.
    pub(in crate::agent) async fn launch(
        &self,
        look: &Look,
        listen: SocketAddr,
        part: Part,
    ) -> Result<Engine, StepError> {
        let parameters = look.parameters()?;
        let digest = parameters.digest.clone();
        let launch = Launch {
            listen,
            parameters,
            part,
        };
        let recorded = &look.cluster().settings.engine_version;
        let (runs, server) = match program(look) {
            Program::Postgres => {
                let host = self.host.base.postgres_now(recorded).await?;
                let version = host.install.version().to_string();
                let server = self.launch_postgres(look, host, launch).await?;
                (version, Server::Postgres(server))
            }
            Program::Mariadb | Program::Mysql => {
                let host = self.host.base.mysql_now(recorded).await?;
                let version = host.install.version.to_string();
                let server = self.launch_mysql(look, host, launch).await?;
                (version, Server::Mysql(server))
            }
        };
        Ok(Engine {
            server,
            part,
            digest,
            members: look.members_told(),
            version: TakenVersion::new(recorded, &runs),
        })
    }

    /// Makes a new cluster's accounts and its first database. Can be run again.
    pub(in crate::agent) async fn make_accounts(
        &self,
        look: &Look,
        server: &Server,
    ) -> Result<(), StepError> {
        match server {
            Server::Postgres(server) => self.make_postgres_roles(look, server).await,
            Server::Mysql(server) => mysql::make_accounts(look, server).await,
        }
    }

    /// Gives the master user the password that the record has.
    pub(in crate::agent) async fn set_password(
        &self,
        look: &Look,
        server: &Server,
    ) -> Result<(), StepError> {
        match server {
            Server::Postgres(server) => postgres::set_password(look, server).await,
            Server::Mysql(server) => mysql::set_password(look, server).await,
        }
    }

    /// Gives a running server other parameters.
    pub(in crate::agent) async fn give_parameters(
        &self,
        look: &Look,
        server: &Server,
        wanted: MemberParameters,
    ) -> Result<(), StepError> {
        match server {
            Server::Postgres(server) => self.give_postgres_parameters(look, server, wanted).await,
            Server::Mysql(server) => {
                let data = self.paths.data();
                let settings = mysql::with_table_names(&data, wanted.settings)?;
                server.running.set_parameters(settings).await?;
                Ok(server.running.tell_members(&look.members_told()).await?)
            }
        }
    }

    /// Whether a server that reads cannot go on, as its writer has been given more of something than it has. Started again
    /// it has as much.
    pub(in crate::agent) async fn is_outgrown(
        &self,
        look: &Look,
        server: &Server,
    ) -> Result<bool, StepError> {
        match server {
            Server::Postgres(server) => self.is_postgres_outgrown(look, server).await,
            Server::Mysql(_) => Ok(false),
        }
    }

    /// Points a server that reads at the writer. True when it had another one, or none.
    pub(in crate::agent) async fn keep_source(
        &self,
        server: &Server,
        writer: SocketAddr,
    ) -> Result<bool, StepError> {
        match server {
            Server::Postgres(server) => self.keep_postgres_upstream(server, writer).await,
            Server::Mysql(server) => Ok(mysql::keep_source(server, writer).await?),
        }
    }
}

/// What the cluster runs.
fn program(look: &Look) -> Program {
    Program::of_version(&look.cluster().settings.engine_version)
}

pub(super) fn limits(look: &Look) -> Limits {
    let class = find_class(&look.member().class);
    Limits {
        cpu: class.as_ref().map(|class| f64::from(class.vcpus)),
        memory_bytes: class.map(|class| class.memory_bytes),
    }
}
