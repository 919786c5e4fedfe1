//! Temporary MySQL or MariaDB servers for restores and upgrades, which clients cannot reach.

use std::collections::BTreeMap;

use quorate_engines::MemberPaths;
use quorate_mysql::{
    MysqlConfig, MysqlPaths, MysqlRole, MysqlServer, MysqlUpgrade, Pair, PasswordHash,
    REPLAY_PARAMETERS, server_id,
};
use quorate_rds::effective::effective_parameters;
use quorate_rds::model::{Instance, MajorUpgrade, ParameterGroup, RestoreLog, Snapshot};

use crate::assignment::Assignment;
use crate::driver::StepError;
use crate::member::Member;
use crate::starts::limits;

impl Member {
    pub(crate) fn aside_mysql(
        &self,
        assignment: &Assignment,
        place: &MemberPaths,
    ) -> Result<(MysqlServer, MysqlConfig), StepError> {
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
                pair: Pair::Apart,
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
        assignment: &Assignment,
        log: &RestoreLog,
    ) -> Result<BTreeMap<String, String>, StepError> {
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
                .map_err(|error| StepError::Configuration(error.to_string()))?;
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
    pub(crate) fn later_mysql(
        &self,
        instance: &Instance,
        wanted: &MajorUpgrade,
        place: &MemberPaths,
    ) -> Result<MysqlUpgrade, StepError> {
        let config = MysqlConfig {
            listen: self.listen_address(None)?,
            server_id: server_id(&self.resource_id),
            parameters: self.later_parameters(instance, wanted)?.0.settings,
            role: MysqlRole::Writer {
                doublewrite: true,
                in_order: false,
                replicates: false,
                pair: Pair::Apart,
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
    fn first_source(&self, instance: &Instance) -> Result<Instance, StepError> {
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
