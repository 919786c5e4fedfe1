//! The one option that there is: MariaDB's audit plugin, which logs connections and queries.

use crate::offerings::EngineProgram;

/// The `OptionName` of the audit plugin in an RDS option group.
pub const AUDIT_OPTION: &str = "MARIADB_AUDIT_PLUGIN";

/// A setting of the audit plugin's option.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct AuditPluginSetting {
    /// As in `SERVER_AUDIT_EVENTS`; the server's variable has the same name in lower case.
    pub name: &'static str,
    /// The audit setting's default value.
    pub default: &'static str,
    /// Whether the audit setting's value is a number.
    pub numeric: bool,
}

const fn setting(name: &'static str, default: &'static str, numeric: bool) -> AuditPluginSetting {
    AuditPluginSetting {
        name,
        default,
        numeric,
    }
}

pub(super) const SETTINGS: [AuditPluginSetting; 7] = [
    setting("SERVER_AUDIT_EVENTS", "CONNECT,QUERY", false),
    setting("SERVER_AUDIT_EXCL_USERS", "", false),
    setting("SERVER_AUDIT_FILE_ROTATE_SIZE", "1000000", true),
    setting("SERVER_AUDIT_FILE_ROTATIONS", "9", true),
    setting("SERVER_AUDIT_INCL_USERS", "", false),
    setting("SERVER_AUDIT_LOGGING", "ON", false),
    setting("SERVER_AUDIT_QUERY_LOG_LIMIT", "1024", true),
];

/// The option's settings, for engines that have it.
#[must_use]
pub fn audit_settings(program: EngineProgram) -> &'static [AuditPluginSetting] {
    program.traits().audit_settings
}
