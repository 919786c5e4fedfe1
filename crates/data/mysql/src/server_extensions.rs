//! Our additions to a server's installation: plugins, a collation, and a preloaded module that hardens semi-synchronous
//! replication.

use std::path::PathBuf;

use quorate_engines::{EngineError, output_of};

use crate::flavour::Flavour;
use crate::paths::MysqlPaths;
use crate::running_server::RunningMysql;
use crate::server::MysqlEnvironment;
use crate::server_plugins::AvailableQuoratePlugins;
use crate::{mysql8_collation_backport, semi_sync_preload_modules, server_plugins};

/// The plugins, collation and preloaded module that Quorate can add to a server.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct AddedServerExtensions {
    /// The installation's plugins and ours.
    pub(crate) plugins: Option<AvailableQuoratePlugins>,
    /// The folder with the installation's collations and MySQL 8's default one.
    pub(crate) collations: Option<PathBuf>,
    /// The preloaded library that keeps a commit's wait for the standby from ending early.
    pub(crate) in_step: Option<PathBuf>,
}

impl AddedServerExtensions {
    /// Returns our plugins, collation and preloaded module for the installed server version, and creates missing ones.
    pub(crate) async fn provide(
        host: &MysqlEnvironment,
        paths: &MysqlPaths,
        is_clusters: bool,
    ) -> AddedServerExtensions {
        if host.install.flavour == Flavour::Mysql {
            return AddedServerExtensions {
                plugins: server_plugins::provide(host, paths, is_clusters).await,
                collations: None,
                in_step: semi_sync_preload_modules::provide(host),
            };
        }
        AddedServerExtensions {
            plugins: server_plugins::provide(host, paths, is_clusters).await,
            collations: mysql8_collation_backport::provide(host),
            in_step: semi_sync_preload_modules::provide(host).filter(|_| !is_clusters),
        }
    }
}

impl MysqlEnvironment {
    /// Describes those of our plugins and modules that this installation's servers lack, one sentence each. No server may run on
    /// `paths`, where they are tested.
    pub(crate) async fn missing_features(&self, paths: &MysqlPaths) -> Vec<String> {
        let flavour = self.install.flavour;
        let version = self.install.version;
        let plugins = server_plugins::provide(self, paths, true).await;
        let has_limits = plugins.as_ref().is_some_and(|found| found.limits);
        let (aurora, tokens) = plugins.map_or((false, false), |found| (found.aurora, found.tokens));
        let without = |what: &str| format!("{flavour} {version} runs without {what}.");
        let in_step = "Quorate's module for commits that wait for a standby";
        let losses = [
            (!has_limits).then(|| without(server_plugins::LIMITS_LOSS)),
            (!tokens).then(|| {
                server_plugins::lacks_tokens(self).unwrap_or_else(|| without("IAM logins"))
            }),
            (!aurora).then(|| {
                self.lacks_aurora_tables()
                    .unwrap_or_else(|| without("the tables that Aurora's drivers read"))
            }),
            semi_sync_preload_modules::provide(self)
                .is_none()
                .then(|| without(in_step)),
        ];
        losses.into_iter().flatten().collect()
    }
}

impl RunningMysql {
    /// Creates the database `trial`, with which a smoke test checks replication.
    pub(crate) async fn write_trial_mark(&self) -> Result<(), EngineError> {
        self.run("write to the server", "CREATE DATABASE trial")
            .await
    }

    /// Whether the smoke test's database `trial` has replicated to this server.
    pub(crate) async fn has_trial_mark(&self) -> Result<bool, EngineError> {
        let rows = self
            .ask("query the follower", "SHOW DATABASES LIKE 'trial'")
            .await?;
        Ok(!rows.is_empty())
    }
}

/// Reads the default folder for an option from the server's help output, such as `plugin-dir  /usr/lib/mysql/plugin/`.
pub(crate) fn own_folder(
    host: &MysqlEnvironment,
    option: &str,
) -> std::io::Result<Option<PathBuf>> {
    let options = host.install.options();
    let options = options.iter().filter_map(|option| option.to_str());
    let arguments: Vec<&str> = std::iter::once("--no-defaults")
        .chain(options)
        .chain(["--verbose", "--help"])
        .collect();
    let install = &host.install;
    let help = output_of(&mut install.place.command(&install.server, &arguments, &[]))?;
    Ok(folder_of_option(&help, option))
}

fn folder_of_option(help: &str, option: &str) -> Option<PathBuf> {
    let mut lines = help.lines();
    let folder = lines.find_map(|line| line.strip_prefix(option)?.strip_prefix(' '))?;
    Some(PathBuf::from(folder.trim()))
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;

    #[test]
    fn the_servers_own_folder_is_read_from_its_help() {
        let help = "plugin-load \nplugin-dir        /usr/lib/mysql/plugin/\nport  0\n";
        let found = folder_of_option(help, "plugin-dir").unwrap();
        assert_eq!(found, Path::new("/usr/lib/mysql/plugin"));
        assert_eq!(folder_of_option("port 0\n", "plugin-dir"), None);
    }
}
