//! The plugins that servers get: one answers the queries of Aurora's drivers, and the other handles token logins. Their sources
//! are `quorate_aurora.c` and `quorate_iam.c` in `module/mariadb` and `module/mysql`. Both also get `quorate_limits.c`, which
//! keeps `SUPER` and `FILE` from users.
//!
//! The compiled plugins are embedded in Quorate. A server loads plugins from only one folder, so ours also has links to the
//! installation's. Each plugin is tested once against each server version: an incompatible one could crash every server at a
//! client's query.

use std::fs;
use std::io;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};

use quorate_engines::quorate_plugin_folder::{is_first_failure, make_folder, write_file};
use quorate_engines::{EngineError, durable_files, fnv1a};

use crate::data_folder_tools::{option, run};
use crate::flavour::Flavour;
use crate::install::MysqlVersion;
use crate::paths::MysqlPaths;
use crate::server::MysqlEnvironment;
use crate::server_extensions::own_folder;

/// One of our server plugins.
struct QuorateServerPlugin {
    /// The file name by which a MySQL or MariaDB server loads the plugin.
    name: &'static str,
    /// The compiled plugin. Empty if Quorate was built without a C compiler.
    built: &'static [u8],
    trial: PluginCompatibilityTest,
    /// The feature that is lost if the plugin is unavailable.
    loss: &'static str,
}

/// How a plugin's compatibility with a server version is tested.
enum PluginCompatibilityTest {
    /// The plugin is tested by having the server run a query on an empty data folder.
    Answer {
        /// The test query. It fails if the plugin was not loaded, and crashes the server if it is incompatible.
        question: &'static str,
        /// The server's command-line option for the plugin's compatibility test.
        option: &'static str,
    },
    /// The server checks the plugin's interface itself, and must export these symbols.
    Names {
        all: &'static [&'static [u8]],
        /// Alternative symbols: if any are listed, the server must export at least one of them.
        one_of: &'static [&'static [u8]],
    },
    /// The plugin is tested by preloading it: it terminates an incompatible server at once.
    Preload,
}

/// The file name of the Aurora plugin, which also provides the function `aurora_version` (see `first_statements`).
pub(crate) const AURORA_FILE: &str = "quorate_aurora.so";
/// The oldest MySQL that gets the Aurora plugin. Older versions lack `CREATE FUNCTION IF NOT EXISTS`.
const AURORA_SINCE: MysqlVersion = MysqlVersion(8, 0, 29);

static AURORA: QuorateServerPlugin = QuorateServerPlugin {
    name: AURORA_FILE,
    built: include_bytes!(concat!(env!("OUT_DIR"), "/mariadb/quorate_aurora.so")),
    trial: PluginCompatibilityTest::Answer {
        question: "SELECT server_id, session_id, last_update_timestamp FROM information_schema.replica_host_status;\n",
        option: "--loose-aurora-members=one 1,two 2",
    },
    loss: "information_schema.replica_host_status, aurora_version and aurora_server_id",
};
static AURORA_OF_MYSQL: QuorateServerPlugin = QuorateServerPlugin {
    built: include_bytes!(concat!(env!("OUT_DIR"), "/mysql/quorate_aurora.so")),
    trial: PluginCompatibilityTest::Names {
        all: &[
            b"_Z25schema_table_store_recordP3THDP5TABLE\0",
            b"_ZN15Field_varstring5storeEPKcmPK12CHARSET_INFO\0",
            b"_ZN33Field_temporal_with_date_and_time15store_timestampEPK10my_timeval\0",
            b"_ZN12Field_double5storeEPKcmPK12CHARSET_INFO\0",
            b"_ZN22mysql_udf_metadata_imp10result_setEP8UDF_INITPKcPv\0",
            b"builtin_innobase_plugin\0",
            b"system_charset_info\0",
            b"server_version\0",
        ],
        one_of: &[],
    },
    ..AURORA
};
static TOKENS: QuorateServerPlugin = QuorateServerPlugin {
    name: "quorate_iam.so",
    built: include_bytes!(concat!(env!("OUT_DIR"), "/mariadb/quorate_iam.so")),
    trial: PluginCompatibilityTest::Answer {
        question: "BEGIN NOT ATOMIC IF NOT EXISTS (SELECT 1 FROM information_schema.plugins WHERE plugin_name = \
                   'AWSAuthenticationPlugin') THEN SIGNAL SQLSTATE '45000'; END IF; END;\n",
        option: "--loose-awsauthenticationplugin-desk=1 one",
    },
    loss: "AWSAuthenticationPlugin",
};
static TOKENS_OF_MYSQL: QuorateServerPlugin = QuorateServerPlugin {
    built: include_bytes!(concat!(env!("OUT_DIR"), "/mysql/quorate_iam.so")),
    trial: PluginCompatibilityTest::Names {
        all: &[
            b"_Z19thd_get_current_thdv\0",
            b"_ZN16Protocol_classic7get_vioEv\0",
            b"_Z8vio_typePK3Vio\0",
            b"_Z19is_secure_transporti\0",
            b"_Z21my_plugin_log_messagePPv16plugin_log_levelPKcz\0",
        ],
        one_of: &[
            b"_ZN3THD20get_protocol_classicEv\0",
            b"_ZNK3THD12get_vio_typeEv\0",
        ],
    },
    ..TOKENS
};

/// The feature that users lose if a server does not load the plugin [`LIMITS`].
pub(crate) const LIMITS_LOSS: &str = "the plugin that keeps SUPER and FILE from the master user";

static LIMITS: QuorateServerPlugin = QuorateServerPlugin {
    name: "quorate_limits.so",
    built: include_bytes!(concat!(env!("OUT_DIR"), "/mariadb/quorate_limits.so")),
    trial: PluginCompatibilityTest::Answer {
        question: "BEGIN NOT ATOMIC DECLARE EXIT HANDLER FOR 1227 DO 0; SET GLOBAL general_log = 0; \
                   SIGNAL SQLSTATE '45000'; END;\n",
        option: "--rds-limits=FORCE",
    },
    loss: LIMITS_LOSS,
};

static LIMITS_OF_MYSQL: QuorateServerPlugin = QuorateServerPlugin {
    built: include_bytes!(concat!(env!("OUT_DIR"), "/mysql/quorate_limits.so")),
    trial: PluginCompatibilityTest::Preload,
    ..LIMITS
};

/// Our plugins that are available to a server, and their folder.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct AvailableQuoratePlugins {
    flavour: Flavour,
    /// The plugin folder, which also has the installation's plugins.
    pub(crate) folder: PathBuf,
    /// Whether the plugin that answers Aurora drivers' queries is available.
    pub(crate) aurora: bool,
    /// Whether the plugin for logins with IAM tokens is available.
    pub(crate) tokens: bool,
    /// Whether the plugin that withholds `SUPER` and `FILE` from users is available.
    pub(crate) limits: bool,
}

impl AvailableQuoratePlugins {
    /// The list of plugin files, as the server's configuration takes it.
    pub(crate) fn files(&self) -> String {
        let files = self.all().map(|plugin| plugin.name);
        files.collect::<Vec<_>>().join(";")
    }

    fn all(&self) -> impl Iterator<Item = &'static QuorateServerPlugin> {
        let (aurora, tokens, limits) = match self.flavour {
            Flavour::Mariadb => (&AURORA, &TOKENS, &LIMITS),
            Flavour::Mysql => (&AURORA_OF_MYSQL, &TOKENS_OF_MYSQL, &LIMITS_OF_MYSQL),
        };
        let all = [
            (self.aurora, aurora),
            (self.tokens, tokens),
            (self.limits, limits),
        ];
        all.into_iter()
            .filter_map(|(has, plugin)| has.then_some(plugin))
    }

    /// Sets the plugin folder's path, which is named after the server's version and the plugins in it.
    fn place(self, host: &MysqlEnvironment) -> AvailableQuoratePlugins {
        let built: Vec<u8> = self
            .all()
            .flat_map(|plugin| plugin.built)
            .copied()
            .collect();
        let server = match self.flavour {
            Flavour::Mariadb => "mariadb",
            Flavour::Mysql => "mysql",
        };
        let name = format!("{server}-{}-{:016x}", host.install.version, fnv1a(&built));
        let folder = host.modules.join(name);
        AvailableQuoratePlugins { folder, ..self }
    }
}

/// Why users of a server cannot log in with tokens; none where they can. Runs the server's loader, but starts no server.
#[must_use]
pub fn lacks_tokens(host: &MysqlEnvironment) -> Option<String> {
    let plugin = match host.install.flavour {
        Flavour::Mariadb => &TOKENS,
        Flavour::Mysql => &TOKENS_OF_MYSQL,
    };
    plugin
        .check(host)
        .err()
        .map(|why| plugin.warning(host, &why))
}

impl MysqlEnvironment {
    /// Why Aurora cluster members cannot answer the queries of AWS's Aurora client drivers; none if they can. Like
    /// [`lacks_tokens`], it starts no server.
    #[must_use]
    pub fn lacks_aurora_tables(&self) -> Option<String> {
        let plugin = match self.install.flavour {
            Flavour::Mariadb => &AURORA,
            Flavour::Mysql if self.install.version >= AURORA_SINCE => &AURORA_OF_MYSQL,
            Flavour::Mysql => {
                return Some(AURORA.warning(self, &format!("they need MySQL {AURORA_SINCE}")));
            }
        };
        plugin
            .check(self)
            .err()
            .map(|why| plugin.warning(self, &why))
    }
}

impl QuorateServerPlugin {
    /// Runs the plugin's compatibility checks that need no running server.
    fn check(&self, host: &MysqlEnvironment) -> Result<(), String> {
        if self.built.is_empty() {
            return Err(String::from(
                "Quorate was built without a C compiler. Build it where `cc` is installed",
            ));
        }
        if let PluginCompatibilityTest::Names { all, one_of } = self.trial {
            let program = read_server(host)?;
            all.iter().try_for_each(|name| has_name(&program, name))?;
            let found = one_of.iter().map(|name| has_name(&program, name));
            found.reduce(Result::or).unwrap_or(Ok(()))?;
        }
        let file = host
            .modules
            .join(format!("trial-{:08x}-{}", rand::random::<u32>(), self.name));
        let tried = || {
            make_folder(&host.modules)?;
            write_file(&file, self.built)?;
            let unmet = unmet_need(host, &file);
            fs::remove_file(&file).and(unmet)
        };
        match tried().map_err(|e| format!("{}: {e}", file.display()))? {
            Some(need) => Err(format!("its libraries cannot load the plugin: {need}")),
            None => Ok(()),
        }
    }

    fn warning(&self, host: &MysqlEnvironment, why: &str) -> String {
        format!(
            "{} {} runs without {}: {why}.",
            host.install.flavour, host.install.version, self.loss
        )
    }
}

/// A plugin's unmet dynamic dependency, as `ldd` would report it: the server's C library may be older than ours. A server that is
/// given such a plugin starts without it.
fn unmet_need(host: &MysqlEnvironment, plugin: &Path) -> io::Result<Option<String>> {
    let install = &host.install;
    let plugin = plugin.to_string_lossy();
    let preload = format!("LD_PRELOAD={plugin}");
    let server = install.server.to_string_lossy();
    // `--version` makes the command harmless if the loader ignores `LD_TRACE_LOADED_OBJECTS` and executes the server.
    let args = [
        "LD_TRACE_LOADED_OBJECTS=1",
        &preload,
        &server,
        "--no-defaults",
        "--version",
    ];
    let said = install
        .place
        .command(Path::new("/usr/bin/env"), &args, &[&host.modules])
        .output()?;
    let said = String::from_utf8_lossy(&[said.stdout, said.stderr].concat()).into_owned();
    let end = format!(" (required by {plugin})");
    let unmet = said.lines().find_map(|line| line.strip_suffix(&end));
    Ok(unmet.map(|line| line.rsplit(": ").next().unwrap_or(line).to_owned()))
}

/// Serializes plugin installation and tests, since servers that start together use the same folder.
static TRYING: tokio::sync::Mutex<()> = tokio::sync::Mutex::const_new(());

/// The Quorate plugins that are available for the host's MySQL or MariaDB version, if any. Only members of Aurora clusters get all
/// of them. Each unavailable plugin is logged once.
pub(crate) async fn provide(
    host: &MysqlEnvironment,
    paths: &MysqlPaths,
    is_clusters: bool,
) -> Option<AvailableQuoratePlugins> {
    let _one = TRYING.lock().await;
    let flavour = host.install.flavour;
    let with = |aurora: bool, tokens: bool, limits: bool| AvailableQuoratePlugins {
        limits,
        flavour,
        folder: PathBuf::new(),
        aurora,
        tokens,
    };
    let found = with(
        is_clusters
            && (flavour == Flavour::Mariadb || host.install.version >= AURORA_SINCE)
            && provide_one(host, paths, with(true, false, false)).await,
        provide_one(host, paths, with(false, true, false)).await,
        provide_one(host, paths, with(false, false, true)).await,
    );
    let found = found.place(host);
    if found.all().count() == 0 {
        return None;
    }
    // The folder that combines all plugins needs no compatibility test: each plugin has passed its own.
    if !found.folder.is_dir()
        && let Err(error) = fill_completely(host, &found)
    {
        tracing::warn!(%error, "a server starts without Quorate's plugins");
        return None;
    }
    Some(found)
}

/// Whether a plugin is available. If so, its folder exists afterwards.
async fn provide_one(
    host: &MysqlEnvironment,
    paths: &MysqlPaths,
    alone: AvailableQuoratePlugins,
) -> bool {
    let alone = alone.place(host);
    if alone.folder.is_dir() {
        return true;
    }
    let Err(why) = make(host, paths, &alone).await else {
        return true;
    };
    if is_first_failure(&alone.folder) {
        let loss: Vec<_> = alone.all().map(|plugin| plugin.loss).collect();
        tracing::warn!(
            "{} {} runs without {}: {why}",
            host.install.flavour,
            host.install.version,
            loss.concat()
        );
    }
    false
}

async fn make(
    host: &MysqlEnvironment,
    paths: &MysqlPaths,
    plugins: &AvailableQuoratePlugins,
) -> Result<(), String> {
    plugins.all().try_for_each(|plugin| plugin.check(host))?;
    let trial = trial_of(plugins);
    let failed = |e: io::Error| format!("{}: {e}", trial.display());
    fill(host, &trial, plugins).map_err(failed)?;
    for plugin in plugins.all() {
        let fits = match plugin.trial {
            PluginCompatibilityTest::Answer { question, option } => {
                let answered = answers(host, paths, &trial, (plugin.name, question, option)).await;
                answered.map_err(|e| e.to_string())
            }
            PluginCompatibilityTest::Names { .. } => Ok(()),
            PluginCompatibilityTest::Preload => preloads(host, paths, &trial.join(plugin.name))
                .await
                .map_err(|e| e.to_string()),
        };
        if fits.is_err() {
            fs::remove_dir_all(&trial).map_err(failed)?;
            return fits;
        }
    }
    keep(&trial, &plugins.folder).map_err(failed)
}

fn fill_completely(host: &MysqlEnvironment, plugins: &AvailableQuoratePlugins) -> io::Result<()> {
    let trial = trial_of(plugins);
    fill(host, &trial, plugins)?;
    keep(&trial, &plugins.folder)
}

fn trial_of(plugins: &AvailableQuoratePlugins) -> PathBuf {
    plugins
        .folder
        .with_extension(std::process::id().to_string())
}

fn keep(trial: &Path, folder: &Path) -> io::Result<()> {
    fs::rename(trial, folder)?;
    durable_files::sync_parent(folder)
}

/// Fills a plugin folder with our plugins, and with symlinks to the installation's.
fn fill(
    host: &MysqlEnvironment,
    folder: &Path,
    plugins: &AvailableQuoratePlugins,
) -> io::Result<()> {
    make_folder(&host.modules)?;
    if folder.exists() {
        fs::remove_dir_all(folder)?;
    }
    make_folder(folder)?;
    let own = own_folder(host, "plugin-dir")?;
    if let Some(own) = own {
        for plugin in host.install.place.names(&own) {
            symlink(own.join(&plugin), folder.join(&plugin))?;
        }
    }
    for plugin in plugins.all() {
        write_file(&folder.join(plugin.name), plugin.built)?;
    }
    Ok(())
}

/// Whether the server's executable exports these symbols.
pub(crate) fn has_names(host: &MysqlEnvironment, names: &[&[u8]]) -> Result<(), String> {
    let program = read_server(host)?;
    names.iter().try_for_each(|name| has_name(&program, name))
}

fn read_server(host: &MysqlEnvironment) -> Result<Vec<u8>, String> {
    let program = host.install.place.read(&host.install.server);
    program.map_err(|e| e.to_string())
}

fn has_name(program: &[u8], name: &[u8]) -> Result<(), String> {
    if memchr::memmem::find(program, name).is_some() {
        return Ok(());
    }
    let name = String::from_utf8_lossy(name);
    Err(format!(
        "its program has no {}",
        name.trim_end_matches('\0')
    ))
}

/// Tests a plugin by having the server's executable load it, in the usual sandbox.
async fn preloads(
    host: &MysqlEnvironment,
    paths: &MysqlPaths,
    plugin: &Path,
) -> Result<(), EngineError> {
    let preload = format!("LD_PRELOAD={}", plugin.display());
    let mut command = ["/usr/bin/env", "LD_BIND_NOW=1", &preload]
        .map(Into::into)
        .to_vec();
    command.extend([
        host.install.server.clone().into(),
        "--no-defaults".into(),
        "--version".into(),
    ]);
    run(host, paths, "mysqld-plugin-trial", command).await
}

/// Tests a plugin by having the server's executable run a query on an empty data folder.
async fn answers(
    host: &MysqlEnvironment,
    paths: &MysqlPaths,
    plugins: &Path,
    (name, question, trial_option): (&str, &str, &str),
) -> Result<(), EngineError> {
    let trial = paths.tmp().join("trial");
    paths.empty_tmp(&host.account)?;
    for folder in [trial.clone(), trial.join("mysql")] {
        host.account.make_private_dir(&folder)?;
    }
    let requested = trial.join("question.sql");
    host.account.write_private(&requested, question)?;
    let mut command = ["/bin/sh", "-c", "exec \"$@\" <\"$0\""]
        .map(Into::into)
        .to_vec();
    command.push(requested.into());
    command.push(host.install.server.clone().into());
    command.push("--no-defaults".into());
    command.extend(host.install.options());
    command.extend(
        [
            "--bootstrap",
            "--skip-grant-tables",
            "--innodb=OFF",
            "--default-storage-engine=Aria",
            "--plugin-maturity=stable",
            trial_option,
        ]
        .map(Into::into),
    );
    command.push(format!("--plugin-load-add={}", name).into());
    command.push(option("plugin-dir", plugins));
    command.push(option("datadir", &trial));
    command.push(option("tmpdir", &trial));
    run(host, paths, "mariadbd-plugin-trial", command).await
}
