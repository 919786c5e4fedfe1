//! Servers of PostgreSQL that no client reaches, for restores and upgrades.

use quorate_engines::MemberPaths;
use quorate_engines::token_logins::TokenLoginMode;
use quorate_postgres::{ControlData, PostgresConfig, PostgresServer, PostgresTools};
use quorate_rds::desired_parameters::host_memory_bytes;
use quorate_rds::model::{Instance, MajorUpgrade};

use crate::assignment::MemberAssignment;
use crate::engine_start::limits;
use crate::member_state::LocalMember;
use crate::reconcile_loop::ReconcileError;

impl LocalMember {
    /// A private server for the data in the folder `place`, and that data's control file.
    pub(crate) async fn temporary_postgres(
        &self,
        assignment: &MemberAssignment,
        place: &MemberPaths,
    ) -> Result<(PostgresServer, PostgresConfig, ControlData), ReconcileError> {
        let host = self.postgres(assignment)?;
        let mut wanted = assignment.wanted()?;
        wanted.fit_to_host(host_memory_bytes(), assignment.group.as_ref());
        // Load no libraries, because they would run users' scheduled jobs.
        wanted.settings.remove("shared_preload_libraries");
        let tools = PostgresTools::new(host.clone(), place.clone());
        let control = tools.controldata().await?;
        wanted.raise_to(&control.floors);
        let listen = self.listen_address(None)?;
        let mut config = self.configuration(assignment.instance(), &wanted, listen, None, None);
        config.tls = place.server_tls();
        let server = PostgresServer::new(host, place.clone(), limits(assignment.instance()));
        Ok((server.for_rehearsal(), config, control))
    }

    /// The configuration of the upgrade's target server, while clients cannot reach it.
    pub(crate) fn upgrade_target_postgres(
        &self,
        instance: &Instance,
        wanted: &MajorUpgrade,
        place: &MemberPaths,
    ) -> Result<PostgresConfig, ReconcileError> {
        let (mut parameters, group) = self.upgrade_target_parameters(instance, wanted)?;
        parameters.fit_to_host(host_memory_bytes(), group.as_ref());
        // Use the default buffer size, because the old version's server still holds the memory. Users' jobs wait until the new
        // server serves.
        parameters.settings.remove("shared_buffers");
        let jobs = (String::from("cron.launch_active_jobs"), String::from("off"));
        parameters.settings.extend([jobs]);
        let listen = self.listen_address(None)?;
        let config = self.configuration(instance, &parameters, listen, None, None);
        Ok(PostgresConfig {
            tls: place.server_tls(),
            token_logins: TokenLoginMode::Off,
            ..config
        })
    }
}
