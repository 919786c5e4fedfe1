//! The engines that this host has, and whether it can mount Aurora's volumes.

use quorate_engines::{
    AddedEngineVersion, EngineError, EngineVersionStore, RedisFlavour, find_memcached, find_redis,
};
use quorate_installation::config::InstallationConfig;
use quorate_installation::layout::DataFolder;
use quorate_mysql::{Flavour, find_mysql};
use quorate_postgres::find_postgres;
use quorate_volume_fs::fuse::{MountUnsupportedReason, supported};

use super::DoctorFinding;

/// A database engine, as `quorate doctor` reports it.
struct DoctorEngineReport {
    title: &'static str,
    /// The engine's name in `quorate engine list`.
    name: &'static str,
    /// The Debian 12 package that installs the engine, if there is one, and a container image that contains the engine.
    sources: (Option<&'static str>, &'static str),
    /// The engine's versions that are installed on the host itself, rather than added from images.
    own: Result<Vec<String>, EngineError>,
}

impl DoctorEngineReport {
    fn versions(&self, added: &[AddedEngineVersion]) -> Vec<String> {
        let added = added.iter().filter(|one| one.engine == self.name);
        let own = self.own.iter().flatten().cloned();
        own.chain(added.map(|one| format!("{} (added)", one.version)))
            .collect()
    }

    /// Checks whether this engine is installed on the host. `twin` is a compatible engine that Quorate runs in its place if it is
    /// not.
    fn finding(
        &self,
        twin: Option<&DoctorEngineReport>,
        added: &[AddedEngineVersion],
    ) -> DoctorFinding {
        let (title, (package, image)) = (self.title, self.sources);
        let versions = self.versions(added);
        if !versions.is_empty() {
            return DoctorFinding::ok(title, versions.join(", "));
        }
        if let Some(twin) = twin.filter(|twin| !twin.versions(added).is_empty()) {
            let found = format!(
                "{} stands in for it. `quorate engine add {image}` brings {title} itself.",
                twin.title
            );
            return DoctorFinding::ok(title, found);
        }
        let found = match &self.own {
            Ok(_) | Err(EngineError::NotInstalled { .. } | EngineError::ServerMissing { .. }) => {
                format!("{title} is not installed.")
            }
            Err(error) => format!("{title} cannot be used: {error}."),
        };
        let add = format!("`quorate engine add {image}`");
        let remedy = match package {
            Some(package) => {
                format!("Run `sudo apt-get install {package}` and restart Quorate, or run {add}.")
            }
            None => format!("Run {add} if you need it."),
        };
        DoctorFinding::warning(title, found, remedy)
    }
}

/// Checks that each engine is installed, and whether CPU and memory limits can be enforced.
pub fn engines(layout: &DataFolder, config: &InstallationConfig) -> Vec<DoctorFinding> {
    let engine = |title, name, sources, own| DoctorEngineReport {
        title,
        name,
        sources,
        own,
    };
    let of_mysql = |flavour, folders| {
        find_mysql(flavour, folders).map(|all| all.iter().map(|i| i.version.to_string()).collect())
    };
    let of_redis = |flavour: RedisFlavour| {
        let all = find_redis(&config.cache_bin_dirs)?.into_iter();
        Ok(all
            .filter(|i| i.flavour == flavour)
            .map(|i| i.version)
            .collect())
    };
    let postgres = find_postgres(&config.postgres_bin_dirs)
        .map(|all| all.iter().map(|i| i.version().to_string()).collect());
    let memcached = find_memcached(&config.cache_bin_dirs)
        .map(|all| all.into_iter().map(|i| i.version).collect());
    let mariadb = of_mysql(Flavour::Mariadb, &config.mariadb_bin_dirs);
    let mysql = of_mysql(Flavour::Mysql, &config.mysql_bin_dirs);
    let redis = of_redis(RedisFlavour::Redis);
    let valkey = of_redis(RedisFlavour::Valkey);

    let postgres = engine(
        "PostgreSQL",
        "postgres",
        (Some("postgresql"), "postgres:17"),
        postgres,
    );
    let mariadb = engine(
        "MariaDB",
        "mariadb",
        (Some("mariadb-server"), "mariadb:11.4"),
        mariadb,
    );
    let mysql = engine("MySQL", "mysql", (None, "mysql:8.4"), mysql);
    let redis = engine("Redis", "redis", (Some("redis-server"), "redis:7"), redis);
    let valkey = engine("Valkey", "valkey", (None, "valkey/valkey:8.1"), valkey);
    let memcached = engine(
        "Memcached",
        "memcached",
        (Some("memcached"), "memcached:1.6"),
        memcached,
    );

    let (added, unreadable) = match EngineVersionStore::new(layout.engines()).list() {
        Ok(added) => (added, None),
        Err(error) => {
            let found = format!("The list of added engines cannot be read: {error}.");
            let remedy = "Run this command as the owner of the data folder.";
            (
                Vec::new(),
                Some(DoctorFinding::warning("added engines", found, remedy)),
            )
        }
    };
    let pairs = [
        (&postgres, None),
        (&mariadb, None),
        (&mysql, Some(&mariadb)),
        (&redis, None),
        (&valkey, None),
        (&memcached, None),
    ];
    let findings = pairs.map(|(engine, twin)| engine.finding(twin, &added));
    findings
        .into_iter()
        .chain(unreadable)
        .chain(class_limits(layout))
        .collect()
}

/// Whether the limits of instance classes apply, as this host's nodes found at their last start. None before the first one.
fn class_limits(layout: &DataFolder) -> Option<DoctorFinding> {
    const REMEDY: &str = "Use a host with cgroup v2. Run Quorate as the package's service, in a privileged container, \
                          or with `sudo systemd-run --scope -p Delegate=yes`.";
    let nodes = layout
        .regions()
        .into_iter()
        .flat_map(|region| layout.nodes(&region));
    // Ignore unreadable files here: another check reports a data folder that cannot be read.
    let notes = nodes.filter_map(|node| {
        std::fs::read_to_string(DataFolder::limits_note(&layout.node(&node))).ok()
    });
    let why = notes.max_by_key(String::len)?;
    Some(if why.is_empty() {
        DoctorFinding::ok(
            DoctorFinding::CLASS_LIMITS,
            "Instance classes limit CPU and memory.",
        )
    } else {
        let found = format!("Instance classes do not limit CPU and memory, because {why}.");
        DoctorFinding::warning(DoctorFinding::CLASS_LIMITS, found, REMEDY)
    })
}

/// Whether Aurora's volumes can be mounted.
pub fn aurora() -> DoctorFinding {
    const IN_CONTAINER: &str = "A container needs `--device /dev/fuse --cap-add SYS_ADMIN`.";
    let (why, remedy) = match supported() {
        Ok(()) => return DoctorFinding::ok("Aurora", "Volumes can be mounted through /dev/fuse."),
        Err(MountUnsupportedReason::NoDevice) => (
            "/dev/fuse is missing",
            format!("Run `sudo modprobe fuse`. {IN_CONTAINER}"),
        ),
        Err(MountUnsupportedReason::DeviceForbidden(_)) => (
            "this user may not open /dev/fuse",
            format!("Run `sudo chmod 666 /dev/fuse`, its usual mode. {IN_CONTAINER}"),
        ),
        Err(MountUnsupportedReason::MayNotMount) => {
            ("this process may not mount", IN_CONTAINER.to_owned())
        }
        Err(MountUnsupportedReason::NoFusermount) => (
            "fusermount3 is missing",
            String::from("Run `sudo apt-get install fuse3`."),
        ),
    };
    DoctorFinding::warning("Aurora", format!("Aurora cannot run: {why}."), remedy)
}
