//! The overview that the console and `quorate top` show, with the likeliest cause of slowness first.

use std::collections::BTreeSet;

use quorate_base::{NodeId, UnixMillis};
use quorate_rds::monitored_instances::InsightsOrLogExportInstance;
use quorate_wire::framework::ApiHandlerError;
use serde::Serialize;

use crate::current_sessions::{BACKUP, CPU, IDLE, QUORUM, RedactedSession, STANDBY};
use crate::history_quorum_client::InsightsRegionDependencies;
use crate::load_grouping::{GroupedDimensionKeys, LoadDimension};
use crate::session_counts::{LoadTimeSeries, QueryTimeRange};

const LISTED_MAX: usize = 25;
/// The least time that a lock wait or an idle transaction must last to be reported.
const BLOCKED_S_MIN: f64 = 1.0;
const IDLE_S_MIN: f64 = 5.0;
/// Average active sessions below which an instance is not busy.
const LOAD_MIN: f64 = 0.2;

/// A DB instance's recent load, and its current sessions.
#[derive(Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct LoadOverview {
    /// The findings as sentences, most important first.
    pub findings: Vec<String>,
    /// The wait events, highest load first.
    pub waits: Vec<LoadShare>,
    /// The statements, highest load first.
    pub statements: Vec<LoadShare>,
    /// The DB instance's current database sessions, oldest first.
    pub sessions: Vec<RedactedSession>,
    /// The node whose database server has the listed sessions.
    pub node: Option<NodeId>,
}

/// The database load, in average active sessions, of one wait event or one SQL statement.
#[derive(Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct LoadShare {
    pub name: String,
    pub load: f64,
}

fn shares(
    load: &LoadTimeSeries,
    of: &GroupedDimensionKeys,
    dimension: &str,
) -> Vec<(GroupedDimensionKeys, LoadShare)> {
    let by = LoadDimension::find(dimension).expect("callers name listed dimensions");
    of.top(load, &[by], LISTED_MAX)
        .into_iter()
        .map(|part| {
            let share = LoadShare {
                name: part.values[by.name].clone(),
                load: part.average(load),
            };
            (part, share)
        })
        .collect()
}

const WAIT: &str = "db.wait_event.name";
const STATEMENT: &str = "db.sql.statement";

impl InsightsRegionDependencies {
    /// Builds a DB instance's Performance Insights overview, with the load of the last `seconds`. If its node does not answer, that
    /// is reported among the findings.
    pub async fn overview(
        &self,
        instance: &InsightsOrLogExportInstance,
        seconds: u64,
    ) -> Result<LoadOverview, ApiHandlerError> {
        let now_s = UnixMillis::now().seconds();
        let (load, sessions) = tokio::join!(
            self.read(
                &instance.resource_id,
                QueryTimeRange::whole(now_s - seconds..now_s)
            ),
            self.sessions(instance)
        );
        let load = load?;
        let mut findings = Vec::from_iter(sessions.as_ref().err().map(ApiHandlerError::to_string));
        let sessions = sessions.unwrap_or_default();
        findings.extend(
            [
                lock_queue(&sessions),
                idle_transaction(&sessions),
                main_load(&load),
            ]
            .into_iter()
            .flatten(),
        );
        let [waits, statements] = [WAIT, STATEMENT].map(|by| {
            shares(&load, &GroupedDimensionKeys::filtered(&load, &[]), by)
                .into_iter()
                .map(|(_, share)| share)
                .collect()
        });
        Ok(LoadOverview {
            findings,
            waits,
            statements,
            sessions,
            node: instance.node.clone(),
        })
    }
}

fn waiting_for(wait: &str) -> String {
    match wait {
        STANDBY => "waiting for the standby".into(),
        QUORUM => "waiting for the volume's write quorum".into(),
        BACKUP => "waiting for a backup".into(),
        IDLE => "idle in a transaction".into(),
        CPU => "running on a processor".into(),
        other => format!("waiting for {other}"),
    }
}

/// The number of sessions that the session `head` blocks, directly or indirectly.
fn blocked_count(sessions: &[RedactedSession], head: u64) -> usize {
    let mut queue = BTreeSet::from([head]);
    loop {
        let more = Vec::from_iter(
            sessions
                .iter()
                .filter(|it| {
                    !queue.contains(&it.id) && it.blocked_by.iter().any(|id| queue.contains(id))
                })
                .map(|it| it.id),
        );
        if more.is_empty() {
            return queue.len() - 1;
        }
        queue.extend(more);
    }
}

fn lock_queue(sessions: &[RedactedSession]) -> Option<String> {
    let blockers = BTreeSet::from_iter(
        sessions
            .iter()
            .filter(|it| it.seconds >= BLOCKED_S_MIN)
            .flat_map(|it| &it.blocked_by),
    );
    let heads = sessions
        .iter()
        .filter(|it| it.blocked_by.is_empty() && blockers.contains(&it.id));
    let (count, head) = heads
        .map(|it| (blocked_count(sessions, it.id), it))
        .max_by_key(|(count, _)| *count)?;
    Some(format!(
        "Session {} of {} blocks {count} session{}. It is {}.",
        head.id,
        head.user,
        if count == 1 { "" } else { "s" },
        waiting_for(&head.wait)
    ))
}

fn idle_transaction(sessions: &[RedactedSession]) -> Option<String> {
    let idle = sessions
        .iter()
        .find(|it| it.wait == IDLE && it.seconds >= IDLE_S_MIN)?;
    Some(format!(
        "Session {} of {} has been idle in a transaction for {:.0} s. It holds its locks, and old row versions.",
        idle.id, idle.user, idle.seconds
    ))
}

fn main_load(load: &LoadTimeSeries) -> Option<String> {
    let all = GroupedDimensionKeys::filtered(load, &[]);
    let total = Some(all.average(load)).filter(|total| *total >= LOAD_MIN)?;
    let (part, wait) = shares(load, &all, WAIT).into_iter().next()?;
    let (_, statement) = shares(load, &part, STATEMENT).into_iter().next()?;
    let scans =
        (wait.name == CPU || wait.name == "IO:DataFileRead") && statement.load > total / 2.0;
    let advice = if scans {
        " Check the plan for a missing index."
    } else {
        ""
    };
    Some(format!(
        "{:.0} % of the load is {}.{advice} The top statement: {:.200}",
        100.0 * wait.load / total,
        waiting_for(&wait.name),
        statement.name
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_head_of_the_longest_queue_is_named_and_a_deadlock_has_none() {
        let sessions = [
            (1, vec![]),
            (2, vec![1]),
            (3, vec![]),
            (4, vec![3]),
            (5, vec![4]),
            (6, vec![7]),
            (7, vec![6]),
        ]
        .map(|(id, blocked_by)| RedactedSession {
            id,
            blocked_by,
            user: "app".into(),
            wait: STANDBY.into(),
            seconds: 2.0,
            ..RedactedSession::default()
        });
        assert_eq!(
            lock_queue(&sessions).unwrap(),
            "Session 3 of app blocks 2 sessions. It is waiting for the standby."
        );
        assert_eq!(lock_queue(&sessions[5..]), None);
    }
}
