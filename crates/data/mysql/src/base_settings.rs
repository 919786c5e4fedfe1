//! The server settings that Quorate fixes, and its default settings, for MySQL and for MariaDB.

use crate::config::EVENT_SCHEDULER;
use crate::flavour::Flavour;
use crate::semi_sync::{FOREVER_MS, MYSQL_FOREVER_MS};

/// Bytes of InnoDB's pages.
const PAGE_BYTES: &str = "16384";
pub(crate) const CHARACTER_SET: &str = "utf8mb4";

/// The server option that lists the plugins to load. Each plugin in its value is followed by a semicolon.
pub(crate) const LOADED: &str = "plugin_load_add";
/// The stock plugins that MySQL loads: semi-synchronous replication, which MariaDB has built in, and the clone plugin for
/// snapshots.
const OF_MYSQL_LOADED: &str = "semisync_source.so;semisync_replica.so;mysql_clone.so;";

type QuorateServerSettings = &'static [(&'static str, &'static str)];

/// Settings that parameters cannot override.
const OWNED: QuorateServerSettings = &[
    // Small binlog files keep crash recovery fast, since it scans the last file for transactions to commit or roll back.
    ("max_binlog_size", "64M"),
    ("innodb_page_size", PAGE_BYTES),
    // Start without binlog expiry, or a server that was off for long would purge needed logs. `binlog_retention` sets the age once
    // it runs.
    ("binlog_expire_logs_seconds", "0"),
    ("log_bin", "binlog"),
    ("log_bin_index", "binlog.index"),
    ("relay_log", "relay"),
    ("relay_log_index", "relay.index"),
    ("skip_name_resolve", "ON"),
    // Keep the temporary tablespace outside the data folder, since it need not be preserved.
    ("innodb_temp_data_file_path", "../tmp/ibtmp1:12M:autoextend"),
];

const OF_MARIADB: QuorateServerSettings = &[
    ("binlog_format", "ROW"),
    ("gtid_domain_id", "0"),
    ("gtid_strict_mode", "ON"),
    ("innodb_checksum_algorithm", "full_crc32"),
    ("plugin_maturity", "stable"),
    ("skip_slave_start", "ON"),
    // With this timeout, semi-synchronous replication never falls back to asynchronous mode by itself. See the module `standby`.
    ("rpl_semi_sync_master_timeout", FOREVER_MS),
    ("rpl_semi_sync_master_wait_no_slave", "ON"),
    ("rpl_semi_sync_master_wait_point", "AFTER_SYNC"),
    // Bound the time that a promoted standby spends closing its session on the old primary, which may be paused. 0 would wait
    // forever.
    ("rpl_semi_sync_slave_kill_conn_timeout", "1"),
    // A follower reconnects after this many seconds of silence.
    ("slave_net_timeout", "10"),
    ("symbolic_links", "OFF"),
    ("log_warnings", "2"),
    // Keep replicated statements out of the general log: they contain password hashes, the master user's too.
    ("log_disabled_statements", "slave,sp"),
    ("log_slow_disabled_statements", "slave,sp"),
    ("feedback", "OFF"),
    ("old_passwords", "0"),
    // Quorate sets passwords by their hashes. A password validation plugin that a user has installed cannot check those, and must
    // not reject them.
    ("strict_password_validation", "OFF"),
    // From 11.4 on, MariaDB purges no binlog until a replica has connected, which never happens in a cluster without readers. Older
    // versions ignore the unknown `loose` option.
    ("loose_slave_connections_needed_for_purge", "0"),
];

const OF_MYSQL: QuorateServerSettings = &[
    ("gtid_mode", "ON"),
    ("enforce_gtid_consistency", "ON"),
    ("skip_replica_start", "ON"),
    (LOADED, OF_MYSQL_LOADED),
    ("rpl_semi_sync_source_timeout", MYSQL_FOREVER_MS),
    ("rpl_semi_sync_source_wait_no_replica", "ON"),
    ("rpl_semi_sync_source_wait_point", "AFTER_SYNC"),
    ("replica_net_timeout", "10"),
    // Disable the X plugin, which would listen on a port of its own.
    ("mysqlx", "OFF"),
    // Enable native password authentication for older clients. On 8.0, accounts use it, as at AWS. 8.4 has the plugin, but does
    // not load it by default.
    (
        "loose_default_authentication_plugin",
        "mysql_native_password",
    ),
    ("loose_mysql_native_password", "ON"),
];

/// Defaults that parameters can override.
const DEFAULTS: QuorateServerSettings = &[
    ("character_set_server", CHARACTER_SET),
    // Enable the event scheduler, as MySQL does by default.
    (EVENT_SCHEDULER, "ON"),
    ("innodb_buffer_pool_size", "134217728"),
    // Lets users without `SUPER` create functions and triggers. It is safe with row-based logging, even for non-deterministic
    // functions.
    ("log_bin_trust_function_creators", "ON"),
];

const DEFAULTS_OF_MYSQL: QuorateServerSettings = &[
    // Allow `LOAD DATA LOCAL`, as MariaDB does by default.
    ("local_infile", "ON"),
    // Keep foreign keys in InnoDB, as before 9.6. Otherwise 9.7 does not cascade the deletion in a REPLACE while its followers
    // do, and so they lose rows.
    ("loose_innodb_native_foreign_keys", "ON"),
    // The Performance Schema is off, as at AWS. It would take some 200 MB.
    ("performance_schema", "OFF"),
];

/// The stock plugins that a server of this flavour loads.
pub(crate) fn loaded(flavour: Flavour) -> &'static str {
    match flavour {
        Flavour::Mariadb => "",
        Flavour::Mysql => OF_MYSQL_LOADED,
    }
}

/// The settings that parameters cannot override.
pub(crate) fn owned(flavour: Flavour) -> impl Iterator<Item = (&'static str, &'static str)> {
    let own = match flavour {
        Flavour::Mariadb => OF_MARIADB,
        Flavour::Mysql => OF_MYSQL,
    };
    OWNED.iter().chain(own).copied()
}

/// The defaults that parameters can override.
pub(crate) fn defaults(flavour: Flavour) -> impl Iterator<Item = (&'static str, &'static str)> {
    let own = match flavour {
        Flavour::Mariadb => &[][..],
        Flavour::Mysql => DEFAULTS_OF_MYSQL,
    };
    DEFAULTS.iter().chain(own).copied()
}

/// Our default for a parameter that is reset; none if the server's own default applies.
pub(crate) fn default_of(flavour: Flavour, name: &str) -> Option<&'static str> {
    let mut all = defaults(flavour);
    all.find(|(known, _)| *known == name)
        .map(|(_, value)| value)
}
