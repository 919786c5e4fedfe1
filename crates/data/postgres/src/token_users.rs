//! Decides which PostgreSQL users log in with an IAM token. Members of `rds_iam` do, unless they are members only because they
//! administer a role that has it.
//!
//! From PostgreSQL 16 on whoever makes a role becomes its member, without its privileges. A rule for the members of `rds_iam`
//! then also holds for the master user, as soon as that has given the role to a user that it made. Such users have rules of their
//! own above that one. They are polled, as any statement about roles may change who they are.

use std::collections::BTreeSet;

use quorate_engines::EngineError;
use quorate_engines::token_logins::{BEFORE_MEMBER, BEFORE_USER, TokenLoginMode};
use tokio_postgres::Client;

use crate::TOKEN_ROLE;
use crate::error_conversion::sql_error;
use crate::running_server::RunningPostgres;

/// The lines of `pg_hba.conf`. Members of the token role log in only with a token, and only over TLS, because it is sent in clear
/// text. `method` is how passwords are asked for.
pub(crate) fn token_rules(logins: &TokenLoginMode, force_ssl: bool, method: &str) -> Vec<String> {
    let refused = format!("host    all         +{TOKEN_ROLE}  all reject");
    match logins {
        TokenLoginMode::Off => Vec::new(),
        TokenLoginMode::Refused => vec![refused],
        TokenLoginMode::Delegated {
            login_server,
            password_users,
        } => {
            let over = if force_ssl { "hostssl" } else { "host   " };
            let own = |user: &String| {
                format!(
                    "{over} all         \"{}\"  all {method}",
                    user.replace('"', "\"\"")
                )
            };
            let mut rules: Vec<String> = password_users
                .iter()
                .filter(|user| can_be_named(user))
                .map(own)
                .collect();
            let port = login_server.port;
            let member = &login_server.member;
            rules.push(format!(
                "hostssl all         +{TOKEN_ROLE}  all ldap ldapserver=127.0.0.1 ldapport={port} \
                 ldapprefix=\"{BEFORE_USER}\" ldapsuffix=\"{BEFORE_MEMBER}{member}\""
            ));
            rules.push(refused);
            rules
        }
    }
}

/// Whether a user name can be written literally in `pg_hba.conf`. A leading slash starts a regular expression even within quotes,
/// and a line break ends the rule.
fn can_be_named(user: &str) -> bool {
    !user.starts_with('/') && !user.contains(['\n', '\r'])
}

/// Keeps password logins for users that are members of `rds_iam` only to administer it, without its privileges.
///
/// A user that has such a rule in `pg_hba.conf` keeps it until it gets those privileges. The master user's rule exists before it
/// grants the role, so that none of its logins is refused.
///
/// # Errors
/// [`EngineError::Sql`]; those of [`RunningPostgres::reload`].
pub async fn keep_password_users(server: &RunningPostgres) -> Result<(), EngineError> {
    let mut config = server.config().await;
    let TokenLoginMode::Delegated { password_users, .. } = &mut config.token_logins else {
        return Ok(());
    };
    let found = administrators(&*server.admin().await?, password_users).await?;
    if *password_users == found {
        return Ok(());
    }
    *password_users = found;
    server.reload(config).await
}

async fn administrators(
    admin: &Client,
    known: &BTreeSet<String>,
) -> Result<BTreeSet<String>, EngineError> {
    // Before PostgreSQL 16 this query finds no user. There, a role cannot be a member of another only to administer it, and the
    // `SET` privilege does not exist.
    const QUERY: &str = "SELECT r.rolname::text FROM pg_roles r, pg_roles g
         WHERE g.rolname = $1 AND r.rolcanlogin AND NOT r.rolsuper
           AND CASE WHEN current_setting('server_version_num')::int < 160000 THEN false
                    ELSE (pg_has_role(r.oid, g.oid, 'MEMBER') OR r.rolname::text = ANY ($2))
                         AND NOT pg_has_role(r.oid, g.oid, 'USAGE') AND NOT pg_has_role(r.oid, g.oid, 'SET') END";
    let known: Vec<&str> = known.iter().map(String::as_str).collect();
    let rows = admin.query(QUERY, &[&TOKEN_ROLE, &known]).await;
    let rows = rows.map_err(sql_error("ask who administers users with tokens"))?;
    Ok(rows.iter().map(|row| row.get(0)).collect())
}

#[cfg(test)]
mod tests {
    use quorate_engines::token_logins::LoginServerAddress;

    use super::*;

    const REFUSED: &str = "host    all         +rds_iam  all reject";

    #[test]
    fn members_of_rds_iam_come_in_with_a_token_or_not_at_all() {
        assert!(token_rules(&TokenLoginMode::Off, false, "md5").is_empty());
        assert_eq!(
            token_rules(&TokenLoginMode::Refused, false, "md5"),
            [REFUSED]
        );
        let rules = |force_ssl| {
            let logins = TokenLoginMode::Delegated {
                login_server: LoginServerAddress {
                    port: 4_321,
                    member: String::from("db-A"),
                },
                password_users: ["app", "it\"s", "/all", "two\nlines"]
                    .map(String::from)
                    .into(),
            };
            token_rules(&logins, force_ssl, "scram-sha-256")
        };
        let directory =
            "ldapserver=127.0.0.1 ldapport=4321 ldapprefix=\"uid=\" ldapsuffix=\",ou=db-A\"";
        let expected = [
            "hostssl all         \"app\"  all scram-sha-256",
            "hostssl all         \"it\"\"s\"  all scram-sha-256",
            &format!("hostssl all         +rds_iam  all ldap {directory}"),
            REFUSED,
        ];
        assert_eq!(rules(true), expected);
        assert!(rules(false)[0].starts_with("host    all"));
    }
}
