//! The settings that a running server has, and those that it has refused.

use std::collections::BTreeMap;

use quorate_engines::{
    EngineError, EngineParameterInfo, EngineParameterType, ParameterApplyResult, ParameterApplyTime,
};
use tokio_postgres::{Client, Row};

use crate::error_conversion::sql_error;
use crate::running_server::RunningPostgres;

/// Every built-in setting, by name.
///
/// # Errors
/// [`EngineError::Sql`].
pub async fn describe_settings(client: &Client) -> Result<Vec<EngineParameterInfo>, EngineError> {
    // Report developer options as unmodifiable, since they disable checks or stop the server; the two that force parallel plans are
    // exempt. As at AWS, a description begins with the setting's unit.
    const QUERY: &str = "
        SELECT name, CASE WHEN category = 'Developer Options' AND name NOT LIKE '%parallel%' THEN 'internal' ELSE context END,
               vartype, min_val, max_val, coalesce(enumvals, '{}'), concat_ws(' ', '(' || unit || ')', short_desc, extra_desc)
        FROM pg_settings WHERE category <> 'Customized Options' ORDER BY name";
    let doing = || sql_error("ask for the settings");
    let rows = client.query(QUERY, &[]).await.map_err(doing())?;
    rows.iter()
        .map(read)
        .collect::<Result<_, _>>()
        .map_err(doing())
}

fn read(row: &Row) -> Result<EngineParameterInfo, tokio_postgres::Error> {
    Ok(EngineParameterInfo {
        name: row.try_get(0)?,
        context: match row.try_get(1)? {
            "internal" => ParameterApplyTime::Fixed,
            "postmaster" => ParameterApplyTime::Start,
            _ => ParameterApplyTime::Reload,
        },
        kind: match row.try_get(2)? {
            "bool" => EngineParameterType::Bool,
            "enum" => EngineParameterType::Enum,
            "integer" => EngineParameterType::Integer,
            "real" => EngineParameterType::Real,
            _ => EngineParameterType::String,
        },
        range: row.try_get::<_, Option<String>>(3)?.zip(row.try_get(4)?),
        words: row.try_get(5)?,
        description: row.try_get(6)?,
    })
}

impl RunningPostgres {
    /// Reports which settings are pending a restart, refused, or without effect.
    ///
    /// # Errors
    /// [`EngineError::Sql`].
    pub async fn settings_taken(&self) -> Result<ParameterApplyResult, EngineError> {
        let pending = self.pending_settings().await?;
        let mut refused = self.refused.lock().await.clone();
        refused.retain(|name, _| !pending.iter().any(|waits| waits.eq_ignore_ascii_case(name)));
        Ok(ParameterApplyResult {
            pending_restart: !pending.is_empty(),
            refused,
            ..ParameterApplyResult::default()
        })
    }

    /// Whether any of a follower's running settings is below these minimums. Its configuration file may have higher values for
    /// the next start.
    ///
    /// # Errors
    /// [`EngineError::Sql`].
    pub async fn falls_short(&self, floors: &BTreeMap<String, u64>) -> Result<bool, EngineError> {
        Ok(self.floors_met(floors).await? != *floors)
    }

    /// Caps each minimum setting at the value that the server is running with, so that applying the result needs no restart.
    ///
    /// # Errors
    /// [`EngineError::Sql`].
    pub async fn floors_met(
        &self,
        floors: &BTreeMap<String, u64>,
    ) -> Result<BTreeMap<String, u64>, EngineError> {
        let doing = || sql_error("ask for the server's limits");
        let admin = self.admin().await?;
        let mut met = floors.clone();
        for (name, floor) in &mut met {
            let row = admin
                .query_one("SELECT current_setting($1)::int8", &[name])
                .await;
            let in_force: i64 = row.and_then(|row| row.try_get(0)).map_err(doing())?;
            *floor = in_force.unsigned_abs().min(*floor);
        }
        Ok(met)
    }

    /// Notes which lines of its configuration a server has rejected in a reload. PostgreSQL itself only logs them.
    pub(crate) async fn note_refused(&self, admin: &Client) -> Result<(), EngineError> {
        const QUERY: &str =
            "SELECT lower(name), format('%L: %s', setting, error) FROM pg_file_settings
            WHERE error IS NOT NULL AND name IS NOT NULL";
        let doing = || sql_error("ask for settings that were refused");
        let rows = admin.query(QUERY, &[]).await.map_err(doing())?;
        let refused = rows
            .iter()
            .map(|row| Ok((row.try_get(0)?, row.try_get(1)?)));
        *self.refused.lock().await = refused.collect::<Result<_, _>>().map_err(doing())?;
        Ok(())
    }
}
