//! Session variables, read from one connection and set on another.

use std::collections::{BTreeMap, BTreeSet};

use mysql_common::constants::StatusFlags;

use super::MysqlServerConnection;
use super::packet::{com, put_command};
use super::server_connection::{ASK_FOR_REPORTS, MysqlLoginSessionState};
use crate::field_cursor::text;
use crate::session_error::Result;

/// Session variables' values as SQL literals, by name. In this alphabetical order, a collation is set after its character set.
pub(super) type MysqlSessionVariables = BTreeMap<String, String>;

/// The variables of `SET NAMES`.
pub(super) const CHARACTER_SET: [&str; 3] = [
    "character_set_client",
    "character_set_results",
    "collation_connection",
];

/// The variables under which a prepared statement was parsed, and that it keeps.
pub(super) const OF_PARSING: [&str; 3] =
    ["character_set_client", "collation_connection", "sql_mode"];

impl MysqlServerConnection {
    /// Reads session variables. The names must have only letters, digits and underscores.
    pub(super) async fn read_variables(
        &mut self,
        names: &BTreeSet<String>,
    ) -> Result<MysqlSessionVariables> {
        // Before 11.1, MariaDB calls the two `transaction_` variables `tx_isolation` and `tx_read_only`.
        let own_name = |name: &String| match name.strip_prefix("transaction_") {
            Some(rest @ ("isolation" | "read_only")) if self.is_mariadb => format!("tx_{rest}"),
            _ => name.clone(),
        };
        let names = Vec::from_iter(names.iter().map(own_name));
        let expressions = Vec::from_iter(names.iter().flat_map(|name| {
            [
                format!("@@session.{name}"),
                format!("CHARSET(@@session.{name})"),
            ]
        }));
        let values = self.select(&expressions).await?;
        let literal = |pair: &[Option<Vec<u8>>]| match pair {
            [Some(value), Some(charset)]
                if charset == b"binary" && text(value).parse::<f64>().is_ok() =>
            {
                text(value)
            }
            [Some(value), _] => format!("_utf8mb4 x'{}'", hex::encode(value)),
            _ => String::from("NULL"),
        };
        Ok(names
            .into_iter()
            .zip(values.chunks(2).map(literal))
            .collect())
    }

    /// The SQL that sets a role, given as `CURRENT_ROLE()` returns it. MySQL's is a list that is quoted already.
    pub(super) fn set_role_to(&self, role: Option<&[u8]>) -> Vec<u8> {
        match role {
            Some(role) if self.is_mariadb => {
                format!("SET ROLE `{}`", text(role).replace('`', "``")).into_bytes()
            }
            Some(roles) => [b"SET ROLE ", roles].concat(),
            None => b"SET ROLE NONE".to_vec(),
        }
    }

    /// Resets a server connection's session state from its last client, and sets that of the next client.
    pub(super) async fn restore(
        &mut self,
        login: &MysqlLoginSessionState,
        variables: &MysqlSessionVariables,
        set_role: Option<&[u8]>,
        status: StatusFlags,
    ) -> Result<()> {
        put_command(&mut self.peer, com::RESET_CONNECTION, b"");
        put_command(
            &mut self.peer,
            com::QUERY,
            set_role.unwrap_or(&login.set_role),
        );
        let mut sent = vec![com::RESET_CONNECTION, com::QUERY];
        if !self.database.is_ascii() {
            put_command(&mut self.peer, com::QUERY, b"SET NAMES utf8mb4");
            sent.push(com::QUERY);
        }
        // A reset keeps the database, but forgets its character set.
        if !self.database.is_empty() {
            put_command(&mut self.peer, com::INIT_DB, &self.database);
            sent.push(com::INIT_DB);
        }
        for command in sent {
            self.response_to(command).await?;
        }
        self.prepared.clear();
        for script in self.scripts.clone() {
            self.run_script(&script).await?;
        }
        let assignments = String::from_iter(
            login
                .variables
                .iter()
                .chain(variables)
                .map(|(name, value)| format!(",@@session.{name}={value}")),
        );
        let autocommit = u8::from(status.contains(StatusFlags::SERVER_STATUS_AUTOCOMMIT));
        let mut sql = format!("SET autocommit={autocommit}{assignments}");
        if self.has_reports {
            sql += &format!(",@@session.{ASK_FOR_REPORTS}=1");
        }
        self.call(com::QUERY, sql.as_bytes()).await?;
        Ok(())
    }
}
