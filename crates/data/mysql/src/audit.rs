//! The server's audit plugin, which writes `ROOT/log/audit.log`.

use quorate_engines::EngineError;
use quorate_engines::logs::EngineLogKind;

use crate::admin::literal;
use crate::flavour::Flavour;
use crate::running_server::RunningMysql;

const DOING: &str = "set the audit plugin";

/// Enables audit logging with these variables, or disables it if there are none.
///
/// # Errors
/// [`EngineError::Mysql`], also where the host lacks the plugin; [`EngineError::Parameter`], [`EngineError::Timeout`].
pub async fn set_audit(
    server: &RunningMysql,
    variables: Option<&[(String, String)]>,
) -> Result<(), EngineError> {
    if server.flavour() == Flavour::Mysql {
        // MySQL has no `server_audit` plugin, and no option group offers it.
        return Ok(());
    }
    let Some(variables) = variables else {
        // The audit plugin may not be installed. With `IF EXISTS`, uninstalling it then gives a warning instead of an error.
        return server
            .run(DOING, "UNINSTALL PLUGIN IF EXISTS server_audit")
            .await;
    };
    let install = "INSTALL PLUGIN IF NOT EXISTS server_audit SONAME 'server_audit'";
    server.run(DOING, install).await?;
    let file = EngineLogKind::Audit.below(server.paths().home());
    let file = literal(&file.to_string_lossy())?;
    server
        .run(
            DOING,
            &format!("SET GLOBAL server_audit_file_path = {file}"),
        )
        .await?;
    for (name, value) in variables {
        let value = match value.parse::<u32>() {
            Ok(number) => number.to_string(),
            Err(_) => literal(value)?,
        };
        server
            .run(DOING, &format!("SET GLOBAL {name} = {value}"))
            .await?;
    }
    Ok(())
}
