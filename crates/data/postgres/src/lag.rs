//! How far a follower is behind its upstream, and why.

use std::time::{Duration, Instant};

use quorate_engines::{EngineError, ReplayWaitReason, millis};

use crate::running_server::RunningPostgres;
use crate::status_queries::{ask, get, position, unexpected};

/// How far a follower lags behind what it knows of its upstream.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct FollowerLag {
    /// Bytes of WAL that the upstream has reported and that are not yet replayed.
    pub bytes: u64,
    /// An upper bound on the replication lag in milliseconds; 0 if all received WAL is applied. `None` if the replica has neither
    /// applied a commit nor caught up since its start.
    pub ms: Option<u64>,
    /// Whether the standby is streaming WAL. If not, the reported lag freezes while the real lag grows.
    pub streaming: bool,
    /// Whether WAL replay is paused: on request, or because the upstream has a higher setting, such as `max_connections`. In that
    /// case a restart with the higher value resumes it.
    pub paused: bool,
    /// Why the standby's WAL replay is waiting, if it is.
    pub wait: Option<ReplayWaitReason>,
}

impl RunningPostgres {
    /// Queries the replication lag of a PostgreSQL standby or replica. Returns `None` on a primary.
    ///
    /// # Errors
    /// [`EngineError::Sql`], [`EngineError::Unexpected`].
    pub async fn follower_lag(&self) -> Result<Option<FollowerLag>, EngineError> {
        const QUERY: &str = "
            SELECT pg_is_in_recovery(),
                   greatest(w.latest_end_lsn, pg_last_wal_receive_lsn())::text,
                   pg_last_wal_replay_lsn()::text,
                   extract(epoch FROM clock_timestamp() - pg_last_xact_replay_timestamp())::float8,
                   coalesce(w.status = 'streaming', false),
                   CASE WHEN pg_is_in_recovery() THEN pg_is_wal_replay_paused() END,
                   (SELECT wait_event = 'RecoveryApplyDelay' FROM pg_stat_get_activity(NULL)
                     WHERE backend_type = 'startup'
                       AND (wait_event_type IN ('Lock', 'BufferPin') OR wait_event ~ '^Recovery(Conflict|ApplyDelay)'))
              FROM (SELECT 1) one LEFT JOIN pg_stat_wal_receiver w ON true";
        let rows = ask(&*self.admin().await?, "ask for the lag", QUERY, &[]).await?;
        let row = rows.first().ok_or_else(|| unexpected("no row"))?;
        if !get::<bool>(row, 0)? {
            return Ok(None);
        }
        let replay = position(row, 2)?.unwrap_or_default();
        let bytes = position(row, 1)?.unwrap_or(replay).bytes_since(replay);
        let commit_age = get::<Option<f64>>(row, 3)?
            .and_then(|seconds| Duration::try_from_secs_f64(seconds.max(0.0)).ok());
        let streaming: bool = get(row, 4)?;
        let mut caught_up_at = self.caught_up_at.lock().await;
        let now = Instant::now();
        if streaming && bytes == 0 {
            *caught_up_at = Some(now);
        }
        // Cap the lag at the time since the replica was last caught up. The last commit's age overstates it if the upstream was
        // idle.
        let behind_for = caught_up_at.filter(|_| streaming).map(|at| now - at);
        Ok(Some(FollowerLag {
            bytes,
            ms: commit_age.into_iter().chain(behind_for).min().map(millis),
            streaming,
            paused: get::<Option<bool>>(row, 5)?.unwrap_or(false),
            wait: get::<Option<bool>>(row, 6)?.map(|is_delay| {
                if is_delay {
                    ReplayWaitReason::Delay
                } else {
                    ReplayWaitReason::Session
                }
            }),
        }))
    }
}
