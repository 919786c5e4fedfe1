//! Temporary MySQL or MariaDB servers for restores and upgrades, which clients cannot reach.

use std::collections::BTreeMap;

use quorate_engines::MemberPaths;
use quorate_mysql::{
    MysqlConfig, MysqlPaths, MysqlRole, MysqlServer, MysqlUpgrade, PasswordHash, REPLAY_PARAMETERS,
    SemiSyncRole, server_id,
};
use quorate_rds::effective_parameters::effective_parameters;
use quorate_rds::model::{Instance, LogToReplay, MajorUpgrade, ParameterGroup, Snapshot};

use crate::assignment::MemberAssignment;
use crate::engine_start::limits;
use crate::member_state::LocalMember;
use crate::reconcile_loop::ReconcileError;

impl LocalMember {
    pub(crate) fn aside_mysql(
        &self,
        assignment: &MemberAssignment,
        place: &MemberPaths,
    ) -> Result<(MysqlServer, MysqlConfig), ReconcileError> {
        let host = self
            .host
            .mysql(&assignment.instance().settings.engine_version)?;
        let config = MysqlConfig {
            listen: self.listen_address(None)?,
            server_id: server_id(&self.resource_id),
            parameters: assignment.wanted()?.settings,
            role: MysqlRole::Writer {
                doublewrite: true,
                in_order: false,
                replicates: false,
                pair: SemiSyncRole::Apart,
            },
            reads_only: false,
            aurora: None,
            // The replayed log may create accounts that use IAM tokens.
            token_server: self.host.token_server(&self.resource_id),
        };
        let paths = MysqlPaths::new(place.root(), &self.host.account)?;
        let server = MysqlServer::new(host, paths, limits(assignment.instance()));
        Ok((server.for_rehearsal(), config))
    }

    /// The source's values of the parameters that a replay of its log depends on, unless this instance's group sets them.
    pub(super) fn parameters_of_log(
        &self,
        assignment: &MemberAssignment,
        log: &LogToReplay,
    ) -> Result<BTreeMap<String, String>, ReconcileError> {
        let view = self.host.catalog.view();
        let source = view.find(|it: &Instance| it.resource_id == log.of)?;
        let (settings, failed) = match source.map(|it| it.record) {
            Some(source) => (source.settings, source.parameters_applied.failed),
            None => match view.find(|it: &Snapshot| it.instance_resource_id == log.of)? {
                Some(snapshot) => (snapshot.record.settings, BTreeMap::new()),
                None => return Ok(BTreeMap::new()),
            },
        };
        let group = view.read::<ParameterGroup>(&settings.parameter_group)?;
        let group = group.map(|it| it.record);
        let mut parameters =
            effective_parameters(&settings.engine_version, &settings.class, group.as_ref())
                .map_err(|error| ReconcileError::Configuration(error.to_string()))?;
        let sets = |group: &Option<ParameterGroup>, name: &String| {
            group.iter().any(|it| it.settings.contains_key(name))
        };
        parameters.retain(|name, _| {
            REPLAY_PARAMETERS.contains(&name.as_str())
                && sets(&group, name)
                && !sets(&assignment.group, name)
                && !failed.contains_key(name)
        });
        Ok(parameters)
    }

    /// A server of the upgrade's target version, on a copy that clients cannot reach.
    pub(crate) fn upgrade_target_mysql(
        &self,
        instance: &Instance,
        wanted: &MajorUpgrade,
        place: &MemberPaths,
    ) -> Result<MysqlUpgrade, ReconcileError> {
        let config = MysqlConfig {
            listen: self.listen_address(None)?,
            server_id: server_id(&self.resource_id),
            parameters: self.upgrade_target_parameters(instance, wanted)?.0.settings,
            role: MysqlRole::Writer {
                doublewrite: true,
                in_order: false,
                replicates: false,
                pair: SemiSyncRole::Apart,
            },
            aurora: None,
            token_server: None,
            reads_only: false,
        };
        let paths = MysqlPaths::new(place.root(), &self.host.account)?;
        let later = MysqlServer::new(self.host.mysql(&wanted.to)?, paths, limits(instance));
        let leads = self.first_source(instance)?;
        let hash = PasswordHash::parse(leads.settings.master_verifier.expose())?;
        let master = (leads.settings.master_username, hash);
        Ok(MysqlUpgrade::new(
            self.mysql_paths()?,
            later,
            config,
            master,
        ))
    }

    /// The instance at the root of a replication chain, whose password all its replicas share. For a non-replica, the instance
    /// itself.
    fn first_source(&self, instance: &Instance) -> Result<Instance, ReconcileError> {
        let mut first = instance.clone();
        while let Some(id) = &first.source {
            match self.host.catalog.view().read::<Instance>(id)? {
                Some(source) => first = source.record,
                None => break,
            }
        }
        Ok(first)
    }
}
