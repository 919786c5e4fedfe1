//! Carries subscriptions on through an upgrade. From a version before 17, `pg_upgrade` disables them, and forgets their tables and
//! their position. One that a user then enables skips the publisher's changes without an error.

use quorate_engines::EngineError;

use crate::admin_connection::CommitWaitMode;
use crate::bootstrap_roles::run;
use crate::error_conversion::sql_error;
use crate::running_server::RunningPostgres;

const DOING: &str = "carry the subscriptions over";
/// The first version whose subscriptions `pg_upgrade` keeps whole.
pub(super) const KEPT_SINCE: u32 = 17;

/// For each subscription its database, and the statements that give it its state there. Tables keep their ids in an upgrade, and
/// subscriptions do not.
const STATES: &str = "
    SELECT datname::text, concat_ws('; ',
        (SELECT string_agg(format('INSERT INTO pg_subscription_rel SELECT %s, %s, %L, %L', own, srrelid, srsubstate, srsublsn), '; ')
           FROM pg_subscription_rel WHERE srsubid = s.oid),
        (SELECT format('SELECT pg_replication_origin_advance(''pg_'' || %s, %L)', own, remote_lsn)
           FROM pg_replication_origin_status WHERE external_id = 'pg_' || s.oid),
        CASE WHEN subenabled THEN format('ALTER SUBSCRIPTION %I ENABLE', subname) END),
        EXISTS (SELECT FROM pg_subscription_rel WHERE srsubid = s.oid AND srsubstate NOT IN ('i', 'r')), subname::text
      FROM pg_subscription s JOIN pg_database d ON d.oid = subdbid,
           format('(SELECT s.oid FROM pg_subscription s JOIN pg_database d ON d.oid = subdbid WHERE subname = %L AND datname = %L)',
                  subname, datname) own
     WHERE datname = current_database()";
const DATABASES: &str = "SELECT datname::text FROM pg_database WHERE datallowconn AND oid IN (SELECT subdbid FROM pg_subscription)";

/// The state of a server's subscriptions: databases, each with SQL to run in it.
pub(super) struct SubscriptionRestoreSql(Vec<(String, String)>);

impl SubscriptionRestoreSql {
    /// Fails for a subscription that is in the middle of copying a table, as `pg_upgrade` does from 17 on.
    pub(super) async fn read(
        server: &RunningPostgres,
    ) -> Result<SubscriptionRestoreSql, EngineError> {
        let databases = server.admin().await?.query(DATABASES, &[]).await;
        let mut states = Vec::new();
        for database in databases.map_err(sql_error(DOING))? {
            let client = server
                .admin
                .connect(database.get(0), CommitWaitMode::Local)
                .await;
            let rows = client.map_err(sql_error(DOING))?.query(STATES, &[]).await;
            for row in rows.map_err(sql_error(DOING))? {
                if row.get(2) {
                    let name: &str = row.get(3);
                    return Err(EngineError::Tool {
                        tool: "pg_upgrade",
                        exit: format!("the subscription {name} is still copying tables"),
                        detail: String::from("wait until all of them are ready"),
                    });
                }
                states.push((row.get(0), row.get(1)));
            }
        }
        Ok(SubscriptionRestoreSql(states))
    }

    /// Gives the upgraded copy that state. Its server must run no subscription.
    pub(super) async fn restore(&self, server: &RunningPostgres) -> Result<(), EngineError> {
        for (database, sql) in &self.0 {
            let client = server.admin.connect(database, CommitWaitMode::Local).await;
            run(&client.map_err(sql_error(DOING))?, DOING, sql).await?;
        }
        Ok(())
    }
}
