//! Gives a running server its parameters. The server itself says which of them it lacks, refuses, or takes only when it starts.

use std::collections::{BTreeMap, BTreeSet};

use quorate_engines::{EngineError, ParameterApplyResult};

use crate::admin::literal;
use crate::base_settings::default_of;
use crate::config::{EVENT_SCHEDULER, MysqlConfig};
use crate::parameter_translation::{
    HANDSHAKE, INIT_CONNECT, READ_ONLY, TIME_ZONE, fitting, is_of_characters, variable_name,
};
use crate::read_only::{LOCK_WAIT_TIMEOUT, WAIT};
use crate::replication_filters::is_filter;
use crate::running_server::RunningMysql;
use crate::table_name_case::LOWER_CASE;

const DOING: &str = "set a parameter";
const LACKING: &str = "this instance's engine does not have it";
const UNKNOWN_VARIABLE: u16 = 1193;
/// The error codes for a read-only variable, and for one that a startup option locks.
pub(crate) const SET_AT_START: [u16; 2] = [1238, 1290];
/// Dynamic parameters that we still apply only at a restart. Changing them online works only in part, or disturbs clients and
/// backups.
const LEFT_TO_A_START: [&str; 4] = [
    HANDSHAKE,
    "innodb_buffer_pool_size",
    "innodb_log_file_size",
    "tls_version",
];

/// The state of a MySQL or MariaDB server's parameters: which ones need a restart, were refused or have no effect.
#[derive(Debug, Default)]
pub(crate) struct ParameterStatus {
    /// The parameters that the server was started with.
    started_with: BTreeMap<String, String>,
    /// The parameters that turned out to need a restart.
    set_at_start: BTreeSet<String>,
    /// The parameters that were dropped because this engine or version lacks them.
    unfitting: Vec<String>,
    /// The `lower_case_table_names` that the data needs, and whether the group asks for another.
    table_case: Option<&'static str>,
    is_table_case_overruled: bool,
    without_effect: BTreeMap<String, String>,
    refused: BTreeMap<String, String>,
    /// Whether the server is read-only for clients because its storage is full.
    pub(crate) is_full: bool,
}

impl ParameterStatus {
    /// Also returns the configuration with `table_case` in it.
    pub(crate) fn at_start(
        mut config: MysqlConfig,
        unfitting: Vec<String>,
        table_case: Option<&'static str>,
    ) -> (MysqlConfig, ParameterStatus) {
        let mut outcome = ParameterStatus {
            set_at_start: LEFT_TO_A_START.map(String::from).into(),
            unfitting,
            table_case,
            is_full: config.reads_only,
            ..ParameterStatus::default()
        };
        outcome.keep_table_case(&mut config.parameters);
        outcome.started_with.clone_from(&config.parameters);
        (config, outcome)
    }

    fn keep_table_case(&mut self, parameters: &mut BTreeMap<String, String>) {
        if let Some(needed) = self.table_case {
            let requested = parameters.insert(LOWER_CASE.to_owned(), needed.to_owned());
            self.is_table_case_overruled = requested.is_some_and(|value| value != needed);
        }
    }
}

impl RunningMysql {
    /// Applies new parameters to the running MySQL or MariaDB server: dynamic ones at once, the others at its next start. One
    /// refused value does not block the others; see [`RunningMysql::settings_taken`].
    ///
    /// # Errors
    /// [`EngineError::Parameter`], [`EngineError::Io`], [`EngineError::Timeout`]; [`EngineError::Mysql`] when the server does not
    /// answer.
    pub async fn set_parameters(
        &self,
        parameters: BTreeMap<String, String>,
    ) -> Result<(), EngineError> {
        let mut held = self.config.lock().await;
        let (mut parameters, unfitting) = fitting((self.flavour(), self.version()), parameters);
        self.outcome.lock().await.keep_table_case(&mut parameters);
        let wanted = MysqlConfig {
            parameters,
            ..held.clone()
        };
        let text = wanted.render(self.flavour(), self.paths(), &self.additions)?;
        self.outcome.lock().await.unfitting = unfitting;
        let unset = held
            .parameters
            .keys()
            .filter(|name| !wanted.parameters.contains_key(*name));
        for name in unset {
            self.take(&wanted, name).await?;
        }
        self.take_all(&wanted).await?;
        self.take_replica_parameters(&wanted).await?;
        self.account()
            .write_private(&self.paths().config(), &text)?;
        *held = wanted;
        Ok(())
    }

    /// Applies every parameter whose value differs in the running server. Not every variable can be set in the configuration file.
    pub(crate) async fn take_all(&self, config: &MysqlConfig) -> Result<(), EngineError> {
        // Apply the parameters in two passes, since one variable may limit another's value.
        for name in config.parameters.keys().chain(config.parameters.keys()) {
            self.take(config, name).await?;
        }
        Ok(())
    }

    /// Sets one system variable of the running server to its value in `config`, or to its default if `config` has none.
    pub(crate) async fn take(&self, config: &MysqlConfig, name: &str) -> Result<(), EngineError> {
        let mut outcome = self.outcome.lock().await;
        outcome.refused.remove(name);
        outcome.without_effect.remove(name);
        let requested = config.parameters.get(name).map(String::as_str);
        let follows = config.role.follows();
        if name == "collation_server" && !config.collation_fits() {
            let why = "it is not a collation of character_set_server";
            outcome
                .without_effect
                .insert(name.to_owned(), why.to_owned());
            return Ok(());
        }
        let is_of_role = (name == EVENT_SCHEDULER && follows)
            || (name == READ_ONLY && (follows || outcome.is_full))
            || is_filter(name);
        if is_of_role || LEFT_TO_A_START.contains(&name) {
            return Ok(());
        }
        let set = self
            .set_global(name, requested.or(default_of(self.flavour(), name)))
            .await;
        let is_given = set.as_ref().err().is_none_or(|error| {
            error.mysql_code() == Some(SET_AT_START[0])
                && outcome.started_with.get(name).map(String::as_str) == requested
        });
        if is_given
            && let Some(requested) = requested
            && let Some(present) = self.adjusted(name, requested).await?
        {
            outcome.without_effect.insert(
                name.to_owned(),
                format!("the engine uses {present} instead"),
            );
        }
        let Err(error) = set else {
            return Ok(());
        };
        match error.mysql_code() {
            Some(code) if SET_AT_START.contains(&code) => {
                outcome.set_at_start.insert(name.to_owned());
            }
            Some(LOCK_WAIT_TIMEOUT) | None => return Err(error),
            Some(_) if requested.is_none() => {
                tracing::debug!(name, %error, "a parameter that is no longer set has no default")
            }
            Some(UNKNOWN_VARIABLE) if name != INIT_CONNECT => {
                outcome
                    .without_effect
                    .insert(name.to_owned(), LACKING.to_owned());
            }
            Some(_) => {
                outcome.refused.insert(name.to_owned(), error.to_string());
            }
        }
        Ok(())
    }

    async fn present(&self, name: &str) -> Result<Option<String>, EngineError> {
        let variable = variable_name(self.flavour(), name);
        let rows = self
            .ask(DOING, &format!("SELECT CAST(@@GLOBAL.{variable} AS CHAR)"))
            .await?;
        Ok(rows.first().and_then(|row| row.get(0)).flatten())
    }

    /// A variable's actual value, if the server adjusted the requested one; otherwise none.
    async fn adjusted(&self, name: &str, requested: &str) -> Result<Option<String>, EngineError> {
        // Character sets and collations have aliases, so a different name does not mean a different value.
        if is_of_characters(name) {
            return Ok(None);
        }
        let present = self.present(name).await?;
        Ok(present.filter(|present| is_another(present, requested)))
    }

    async fn set_global(&self, name: &str, value: Option<&str>) -> Result<(), EngineError> {
        let variable = variable_name(self.flavour(), name);
        let Some(value) = value else {
            return self
                .run(DOING, &format!("SET GLOBAL {variable} = DEFAULT"))
                .await;
        };
        let present = self.present(name).await?;
        if present.is_some_and(|present| is_same(&present, value)) {
            return Ok(());
        }
        let is_number = value.parse::<f64>().is_ok_and(f64::is_finite);
        let set = match value {
            _ if is_number || ["true", "false"].contains(&value.to_lowercase().as_str()) => {
                value.to_owned()
            }
            _ => literal(value)?,
        };
        let set = format!("SET GLOBAL {variable} = {set}");
        match name {
            // Test the `init_connect` statements first. If they failed at login, they would lock out all clients and replicas.
            INIT_CONNECT if !value.is_empty() => self.ask_apart(DOING, &[value, &set]).await,
            READ_ONLY => self.ask_apart(DOING, &[WAIT, &set]).await,
            _ => self.run(DOING, &set).await,
        }
    }

    /// Sets the running server's `time_zone`. The server may not have known the zone's name when it started.
    pub(crate) async fn take_time_zone(&self) -> Result<(), EngineError> {
        let config = self.config().await;
        if config.parameters.contains_key(TIME_ZONE) {
            self.take(&config, TIME_ZONE).await?;
        }
        Ok(())
    }

    /// Reports which parameters are pending a restart, refused, or without effect.
    pub async fn settings_taken(&self) -> ParameterApplyResult {
        let held = self.config.lock().await;
        let [mut refused, mut without_effect] = self.ignored_replica_parameters(&held).await;
        let outcome = self.outcome.lock().await;
        let differs = |name: &String| held.parameters.get(name) != outcome.started_with.get(name);
        let unfitting = outcome
            .unfitting
            .iter()
            .map(|name| (name.clone(), LACKING.to_owned()));
        refused.extend(outcome.refused.clone());
        without_effect.extend(unfitting.chain(outcome.without_effect.clone()));
        if outcome.is_table_case_overruled {
            let why = "the names of the existing tables need the other value";
            without_effect.insert(LOWER_CASE.to_owned(), why.to_owned());
        }
        ParameterApplyResult {
            pending_restart: outcome.set_at_start.iter().any(differs),
            refused,
            without_effect,
        }
    }
}

/// Whether a variable's current value, `present`, is equivalent to `value`.
fn is_same(present: &str, value: &str) -> bool {
    present.eq_ignore_ascii_case(value)
        || number(present).is_some_and(|present| Some(present) == number(value))
}

/// Whether a variable's current value, `present`, certainly differs from `value`. Servers round numbers to block sizes, and
/// reformat lists.
fn is_another(present: &str, value: &str) -> bool {
    let is_word =
        |text: &str| !text.is_empty() && text.chars().all(|c| c.is_ascii_alphabetic() || c == '_');
    match (number(present), number(value)) {
        (Some(present), Some(value)) => (present - value).abs() > value.abs() / 10.0,
        (None, None) => is_word(present) && is_word(value) && !present.eq_ignore_ascii_case(value),
        _ => false,
    }
}

fn number(text: &str) -> Option<f64> {
    match text.to_lowercase().as_str() {
        "on" | "true" => Some(1.0),
        "off" | "false" => Some(0.0),
        other => other.parse().ok(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_word_that_is_not_kept_and_a_far_number_are_other_values() {
        for (present, requested) in [("DEFAULT", "INSTANT"), ("1024", "4096"), ("OFF", "1")] {
            assert!(is_another(present, requested), "{present} for {requested}");
        }
    }

    #[test]
    fn another_spelling_and_a_rounded_number_are_not() {
        for (present, requested) in [
            ("ROW", "row"),
            ("ON", "true"),
            ("999424", "1000000"),
            ("FILE,TABLE", "TABLE,FILE"),
            ("READ-COMMITTED", "1"),
        ] {
            assert!(!is_another(present, requested), "{present} for {requested}");
        }
    }
}
