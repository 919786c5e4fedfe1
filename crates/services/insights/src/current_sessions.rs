//! A DB instance's current sessions, fetched from its node.

use std::sync::Arc;
use std::time::Duration;

use quorate_control::NodeRecord;
use quorate_engines::{SessionAdminConnection, SessionWaitEvent, UserSession};
use quorate_rds::monitored_instances::InsightsOrLogExportInstance;
use quorate_rds_agent::NodeAgentContext;
use quorate_region::transport::RpcRouter;
use quorate_sql_lexer::Dialect;
use quorate_wire::framework::ApiHandlerError;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::history_quorum_client::InsightsRegionDependencies;
use crate::statement_redaction::without_literals;

const LIST: &str = "insights.sessions";
const END: &str = "insights.end-session";
const TIMEOUT: Duration = Duration::from_secs(5);
/// The most database sessions listed for one DB instance. If there are more, the oldest are listed.
const LISTED_MAX: usize = 1_000;

pub(crate) const CPU: &str = "CPU";
pub(crate) const IDLE: &str = "Client:IdleInTransaction";
pub(crate) const STANDBY: &str = "Replication:Standby";
pub(crate) const QUORUM: &str = "Volume:WriteQuorum";
pub(crate) const BACKUP: &str = "Archive:Backup";

/// A `UserSession` without its statement's literals, so that it can be sent to other nodes.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct RedactedSession {
    pub id: u64,
    pub user: String,
    pub host: String,
    pub database: String,
    pub application: String,
    pub kind: String,
    pub statement: String,
    pub wait: String,
    pub seconds: f64,
    pub blocked_by: Vec<u64>,
}

impl RedactedSession {
    pub(crate) fn of(
        session: UserSession,
        instance: &InsightsOrLogExportInstance,
    ) -> RedactedSession {
        let dialect = if instance.program.traits().greets_first {
            Dialect::Mysql
        } else {
            Dialect::Postgres
        };
        let wait = match &session.wait {
            SessionWaitEvent::Cpu => CPU,
            SessionWaitEvent::Idle => IDLE,
            SessionWaitEvent::Standby => STANDBY,
            SessionWaitEvent::Backup => BACKUP,
            SessionWaitEvent::LogSync(_) if instance.is_aurora => QUORUM,
            SessionWaitEvent::LogSync(name) | SessionWaitEvent::Other(name) => name,
        };
        RedactedSession {
            id: session.id,
            statement: without_literals(&session.statement, dialect),
            wait: wait.to_owned(),
            user: session.user,
            host: session.host,
            database: session.database,
            application: session.application,
            kind: session.kind,
            seconds: session.age_s,
            blocked_by: session.blocked_by,
        }
    }
}

pub(crate) async fn connect(
    host: &NodeAgentContext,
    instance: &InsightsOrLogExportInstance,
) -> Result<Box<dyn SessionAdminConnection>, String> {
    host.server_of(&instance.server)
        .ok_or("its engine is not running")?
        .monitor_sessions()
        .await
        .map_err(|error| error.to_string())
}

fn find(host: &NodeAgentContext, resource: &str) -> Result<InsightsOrLogExportInstance, String> {
    let all =
        InsightsOrLogExportInstance::all(host.catalog.view()).map_err(|error| error.to_string())?;
    all.into_iter()
        .find(|it| it.resource_id == resource)
        .ok_or_else(|| String::from("it is not on this node"))
}

/// Registers the RPC handlers for the sessions of this node's engines.
pub fn route_sessions(host: &Arc<NodeAgentContext>, router: &mut RpcRouter) {
    let own = host.clone();
    router.on(LIST, move |_, (resource, ()): (String, ())| {
        let host = own.clone();
        async move {
            let instance = find(&host, &resource)?;
            let mut sessions = connect(&host, &instance)
                .await?
                .sessions(true)
                .await
                .map_err(|error| error.to_string())?;
            sessions.sort_by(|a, b| b.age_s.total_cmp(&a.age_s));
            Ok(Vec::from_iter(
                sessions
                    .into_iter()
                    .take(LISTED_MAX)
                    .map(|it| RedactedSession::of(it, &instance)),
            ))
        }
    });
    let own = host.clone();
    router.on(END, move |_, (resource, id): (String, u64)| {
        let host = own.clone();
        async move {
            connect(&host, &find(&host, &resource)?)
                .await?
                .end(id)
                .await
                .map_err(|error| error.to_string())
        }
    });
}

impl InsightsRegionDependencies {
    async fn ask_node<A: DeserializeOwned>(
        &self,
        instance: &InsightsOrLogExportInstance,
        method: &'static str,
        question: impl Serialize,
    ) -> Result<A, ApiHandlerError> {
        let away = |why: String| {
            ApiHandlerError::Unavailable(format!(
                "The sessions of {} cannot be reached: {why}.",
                instance.name
            ))
        };
        let node = instance
            .node
            .as_ref()
            .ok_or_else(|| away("it has no node".into()))?;
        let address = self
            .catalog
            .view()
            .read::<NodeRecord>(node.as_str())?
            .ok_or_else(|| away("its node is not registered".into()))?
            .record
            .address;
        self.caller
            .call(
                node,
                address,
                method,
                &(&instance.resource_id, question),
                TIMEOUT,
            )
            .await
            .map_err(|error| away(error.to_string()))
    }

    pub(crate) async fn sessions(
        &self,
        instance: &InsightsOrLogExportInstance,
    ) -> Result<Vec<RedactedSession>, ApiHandlerError> {
        self.ask_node(instance, LIST, ()).await
    }

    /// Ends a user's session. `seen_on` is the node that listed it: after a failover, its id may be another session's.
    pub async fn end_session(
        &self,
        instance: &InsightsOrLogExportInstance,
        id: u64,
        seen_on: Option<&str>,
    ) -> Result<(), ApiHandlerError> {
        let is_same_node = seen_on.is_none_or(|seen| {
            instance
                .node
                .as_ref()
                .is_some_and(|node| node.as_str() == seen)
        });
        if is_same_node && self.ask_node(instance, END, id).await? {
            return Ok(());
        }
        Err(ApiHandlerError::Invalid(format!(
            "{} has no user's session {id}.",
            instance.name
        )))
    }
}
