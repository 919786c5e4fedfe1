//! RDS's stored procedures for external replication. They only record the settings, and the node acts on them.

use super::settings_tables::{PROGRESS, SOURCE};
use crate::flavour::Flavour;
use crate::procedures::{FOLLOWS, refuse};
use crate::replication::stop_point::end_run_first;

const ACCOUNT: &str = "IN host_name VARCHAR(255), IN host_port INT, IN user_name TEXT CHARSET utf8mb4, \
    IN user_password TEXT CHARSET utf8mb4";
const AT: &str = "IN log_name VARCHAR(512), IN log_position BIGINT";
const TLS: &str = "IN ssl_encryption BOOL";
const DELAY: &str = "IN delay_seconds INT";
/// Maximum polls, at ten a second, while `rds_start_replication` waits for the node's first attempt to replicate.
const START_POLLS_MAX: u32 = 150;

/// The signatures and bodies of the stored procedures for external replication. AWS renamed `master` to `source` with MySQL 8.4:
/// both names exist.
pub(crate) fn procedures(flavour: Flavour) -> Vec<(String, String)> {
    let bad_place = refuse(
        "(log_name <> '' AND log_position BETWEEN 4 AND 4294967295) IS NOT TRUE",
        "Name a binary log file of the source, and a position of 4 or more",
    );
    let at = |delay| {
        set_source(
            &bad_place,
            delay,
            "file = log_name, position = log_position, by_gtid = 0",
        )
    };
    let mut named = vec![
        (
            format!("rds_set_external_*({ACCOUNT}, {AT}, {TLS})"),
            at("0"),
        ),
        (
            format!("rds_set_external_*_with_delay({ACCOUNT}, {AT}, {TLS}, {DELAY})"),
            at("delay_seconds"),
        ),
        (String::from("rds_reset_external_*()"), reset()),
    ];
    named.extend(by_gtid(flavour));
    let twice = named.into_iter().flat_map(|(signature, body)| {
        ["master", "source"].map(|word| (signature.replace('*', word), body.clone()))
    });
    let no_error = refuse(
        &format!("NOT EXISTS (SELECT 1 FROM {PROGRESS} WHERE state = 'stopped' AND errno <> 0)"),
        "Replication has not stopped at an error: there is nothing to skip",
    );
    let stop = order("", "state = 'stopped', behind = NULL") + &say("Replication is stopped.");
    let resume = end_run_first() + " START REPLICA;";
    let others = [
        (
            "rds_start_replication()",
            unless_replica(&resume, "Replication is started.", &start("", false)),
        ),
        ("rds_skip_repl_error()", start(&no_error, true)),
        (
            "rds_stop_replication()",
            unless_replica("STOP REPLICA;", "Replication is stopped.", &stop),
        ),
        ("rds_replica_status()", status(flavour)),
    ];
    let all = twice.chain(others.map(|(signature, body)| (signature.to_owned(), body)));
    // An error must not leave the replication progress row locked: the node would wait for the user's session.
    let begin = "BEGIN DECLARE looks INT DEFAULT 0; \
        DECLARE EXIT HANDLER FOR SQLEXCEPTION BEGIN ROLLBACK; RESIGNAL; END;";
    all.map(|(signature, body)| (signature, format!("{begin} {body} END")))
        .collect()
}

/// Builds SQL that starts or stops native replication on a read replica, and runs `otherwise` on a primary. `rds_limits` refuses
/// that on other followers.
fn unless_replica(native: &str, message: &str, otherwise: &str) -> String {
    format!(
        "IF {FOLLOWS} THEN {native} {} ELSE {otherwise} END IF;",
        say(message)
    )
}

fn by_gtid(flavour: Flavour) -> Vec<(String, String)> {
    let place = "file = NULL, position = NULL, by_gtid = 1";
    if flavour == Flavour::Mariadb {
        let bad = refuse(
            "(gtid REGEXP '^([0-9]+-[0-9]+-[0-9]+(, *[0-9]+-[0-9]+-[0-9]+)*)?$') IS NOT TRUE",
            "The GTID must be of the form 0-1-100",
        );
        let signature = format!("rds_set_external_*_gtid({ACCOUNT}, IN gtid TEXT, {TLS})");
        return vec![(
            signature,
            set_source(&bad, "0", &format!("{place}, gtids = gtid")),
        )];
    }
    let bad = refuse(
        "(IS_UUID(server_uuid) AND start_pos BETWEEN 1 AND end_pos) IS NOT TRUE",
        "Name the UUID of a server, and the first and last of its transactions in the dump",
    );
    let purged = "gtids = CONCAT_WS(',', NULLIF(gtids, ''), CONCAT(LOWER(server_uuid), ':', start_pos, '-', end_pos))";
    vec![
        (
            format!("rds_set_external_*_with_auto_position({ACCOUNT}, {TLS}, {DELAY})"),
            set_source("", "delay_seconds", place),
        ),
        (
            String::from(
                "rds_set_external_*_gtid_purged(IN server_uuid VARCHAR(36), IN start_pos BIGINT, IN end_pos BIGINT)",
            ),
            order(&(bad + &refuse_running()), purged),
        ),
    ]
}

fn set_source(checks: &str, delay: &str, place: &str) -> String {
    let before = [
        checks,
        &refuse_running(),
        &refuse(
            "(host_name <> '' AND host_port BETWEEN 1 AND 65535 AND user_name <> '') IS NOT TRUE",
            "Name the host of the source, its port and a user",
        ),
        &refuse(
            &format!("({delay} BETWEEN 0 AND 86400) IS NOT TRUE"),
            "The delay must be 0 to 86400 seconds",
        ),
        &format!(
            "REPLACE INTO {SOURCE} VALUES (1, host_name, host_port, user_name, COALESCE(user_password, ''), \
             ssl_encryption IS TRUE, {delay});"
        ),
    ];
    order(
        &before.concat(),
        &format!("{place}, in_doubt = NULL, errno = 0, error = NULL"),
    )
}

fn reset() -> String {
    let forget = "state = 'stopped', file = NULL, position = NULL, gtids = NULL, in_doubt = NULL, errno = 0, error = NULL";
    order(&format!("DELETE FROM {SOURCE};"), forget) + &say("The external source was removed.")
}

fn start(checks: &str, skips: bool) -> String {
    let none = refuse(
        &format!("NOT EXISTS (SELECT 1 FROM {SOURCE})"),
        "There is no external source: CALL mysql.rds_set_external_source first",
    );
    // Forget a replicated statement of unknown outcome only if replication had stopped with an error, so that the user has seen it.
    let changes = format!(
        "in_doubt = IF(state = 'stopped' AND errno <> 0, NULL, in_doubt), state = 'starting', owner = NULL, \
         skip_one = {skips}, errno = 0, error = NULL"
    );
    format!(
        "{} WHILE looks < {START_POLLS_MAX} DO \
           SELECT IF(MAX(state = 'starting'), looks + 1, {START_POLLS_MAX}) INTO looks FROM {PROGRESS}; COMMIT; DO SLEEP(0.1); \
         END WHILE; \
         SELECT CONCAT('Replication is ', state, '. ', COALESCE(CONCAT(error, '. '), ''), \
           'CALL mysql.rds_replica_status shows how it stands.') AS Message FROM {PROGRESS}; COMMIT;",
        order(&(none + checks), &changes)
    )
}

/// Builds the SQL that reports external replication status, with the column names of `SHOW REPLICA STATUS`.
fn status(flavour: Flavour) -> String {
    let (source, replica, gtids) = match flavour {
        Flavour::Mariadb => ("Master", "Slave", "Gtid_Slave_Pos"),
        Flavour::Mysql => ("Source", "Replica", "Executed_Gtid_Set"),
    };
    format!(
        "SELECT host AS {source}_Host, user AS {source}_User, port AS {source}_Port, \
         CASE state WHEN 'running' THEN 'Yes' WHEN 'stopped' THEN 'No' ELSE 'Connecting' END AS {replica}_IO_Running, \
         IF(state = 'stopped', 'No', 'Yes') AS {replica}_SQL_Running, file AS Relay_{source}_Log_File, \
         position AS Exec_{source}_Log_Pos, IF(by_gtid, gtids, '') AS {gtids}, behind AS Seconds_Behind_{source}, \
         delay AS SQL_Delay, errno AS Last_Errno, COALESCE(error, '') AS Last_Error FROM {SOURCE} JOIN {PROGRESS} USING (id);"
    )
}

/// Builds the SQL transaction that records a user's external replication command, and invalidates the node's work on the previous
/// command.
fn order(before: &str, changes: &str) -> String {
    let follows = refuse(
        FOLLOWS,
        "Only a writable server can follow an external source",
    );
    format!(
        "START TRANSACTION; {follows} {before} UPDATE {PROGRESS} SET turn = turn + 1, {changes}; COMMIT;"
    )
}

fn refuse_running() -> String {
    refuse(
        &format!("EXISTS (SELECT 1 FROM {PROGRESS} WHERE state <> 'stopped')"),
        "Replication is running: CALL mysql.rds_stop_replication first",
    )
}

fn say(message: &str) -> String {
    format!("SELECT '{message}' AS Message;")
}
