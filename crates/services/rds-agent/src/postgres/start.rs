//! Starts the PostgreSQL server of an instance's member.

use std::collections::BTreeSet;
use std::sync::Arc;

use quorate_postgres::{PostgresNodeContext, PostgresServer, PostgresTools};
use quorate_rds::desired_parameters::host_memory_bytes;

use crate::assignment::MemberAssignment;
use crate::engine_start::{EngineStartOptions, START_TIMEOUT, limits};
use crate::lease_fencing::deadline;
use crate::member_state::{LocalMember, RunningEngine};
use crate::primary::try_update_internal_objects;
use crate::reconcile_loop::ReconcileError;
use crate::version_selection::RecordedVersionCorrection;

impl LocalMember {
    pub(crate) async fn launch_postgres(
        &self,
        assignment: &MemberAssignment,
        start: &EngineStartOptions,
        without: &BTreeSet<String>,
    ) -> Result<RunningEngine, ReconcileError> {
        let instance = assignment.instance();
        // The digest covers the requested parameters, so that omitted ones are not retried.
        let digest = assignment.wanted()?.digest();
        let mut wanted = assignment.wanted_without(without)?;
        wanted.fit_to_host(host_memory_bytes(), assignment.group.as_ref());
        let leads = start.upstream.is_none();
        let control = self.tools(assignment)?.controldata().await?;
        wanted.raise_to(&match leads {
            true => control.floors_of_primary(&self.paths),
            false => control.floors,
        });
        let mut config = self.configuration(
            instance,
            &wanted,
            start.listen,
            start.upstream.clone(),
            start.waits_for.clone(),
        );
        self.data.restrict(&mut config.parameters);
        let recorded = &instance.settings.engine_version;
        let host = self.host.postgres_now(recorded).await?;
        let version = RecordedVersionCorrection::new(recorded, &host.install.version().to_string());
        let server = PostgresServer::new(host, self.paths.clone(), limits(instance));
        let lease = &self.host.lease;
        let until = start.fenced.then(|| deadline(*lease.watch().borrow()));
        let running = server.launch(config, until).await?;
        let server = Arc::new(running);
        let mut engine = RunningEngine::new(
            server,
            leads,
            digest,
            version,
            &instance.settings.class,
            start.fenced,
            self,
        );
        engine.reads_only = self.data.reads_only();
        if let Err(e) = engine.server.wait_ready(START_TIMEOUT).await {
            engine.server.process().kill().await;
            return Err(e.into());
        }
        // Update the engine's internal SQL objects at every start: the C library may have changed, also after a stop or a minor
        // upgrade.
        if leads && instance.credentials_applied.is_some() {
            try_update_internal_objects(engine.server.as_ref(), assignment).await;
        }
        Ok(engine)
    }

    pub(crate) fn postgres(
        &self,
        assignment: &MemberAssignment,
    ) -> Result<PostgresNodeContext, ReconcileError> {
        self.host
            .postgres(&assignment.instance().settings.engine_version)
    }

    pub(crate) fn tools(
        &self,
        assignment: &MemberAssignment,
    ) -> Result<PostgresTools, ReconcileError> {
        Ok(PostgresTools::new(
            self.postgres(assignment)?,
            self.paths.clone(),
        ))
    }
}
