//! PostgreSQL's implementation of the switchover operations.

use async_trait::async_trait;
use quorate_engines::{
    BlueGreenReplicationSettings, BlueSideTable, CutoverLogPosition, CutoverOperations,
    CutoverSequenceValue, EngineError, SwitchoverChecksumFuture, WalPosition,
};

use super::session::{CutoverSession, DOING, texts};
use super::{replication, replication_blockers, schema_baseline, tables};
use crate::bootstrap_roles::{identifier, literal};
use crate::config::CLOSED;
use crate::{ADMIN_DATABASE, ADMIN_ROLE, REPLICATION_ROLE, RunningPostgres};

fn parse(position: &CutoverLogPosition) -> Result<WalPosition, EngineError> {
    position.0.parse().map_err(|_| EngineError::Unexpected {
        doing: DOING.to_owned(),
        answer: position.0.clone(),
    })
}

#[async_trait]
impl CutoverOperations for RunningPostgres {
    async fn position(&self) -> Result<CutoverLogPosition, EngineError> {
        let sql = "SELECT CASE WHEN pg_is_in_recovery() THEN pg_last_wal_replay_lsn() ELSE pg_current_wal_flush_lsn() END::text";
        Ok(CutoverLogPosition(
            texts(&*self.admin().await?, sql).await?.concat(),
        ))
    }

    async fn prepare_demotion(&self) -> Result<(), EngineError> {
        self.checkpoint().await
    }

    fn excess(
        &self,
        position: &CutoverLogPosition,
        other: &CutoverLogPosition,
    ) -> Result<Option<String>, EngineError> {
        let bytes = parse(position)?.bytes_since(parse(other)?);
        Ok((bytes > 0).then(|| format!("{bytes} bytes of WAL")))
    }

    async fn obstacles(&self, master_user: &str) -> Result<Vec<String>, EngineError> {
        replication_blockers::find(self, master_user).await
    }

    async fn publish(&self, master_user: &str) -> Result<(), EngineError> {
        replication::publish(self).await?;
        schema_baseline::record_baseline(self, master_user).await
    }

    async fn barrier(&self) -> Result<CutoverLogPosition, EngineError> {
        let session = CutoverSession::open(self, ADMIN_DATABASE).await?;
        Ok(CutoverLogPosition(
            session
                .texts("SELECT pg_logical_emit_message(true, 'rds_blue_green', '')::text")
                .await?
                .concat(),
        ))
    }

    async fn fork(&self) -> Result<CutoverLogPosition, EngineError> {
        let sql = "SELECT pg_read_file(format('pg_wal/%s.history', left(pg_walfile_name(pg_current_wal_lsn()), 8)), 0, 16777216, true)";
        let history = texts(&*self.admin().await?, sql).await?.concat();
        Ok(CutoverLogPosition(
            history
                .lines()
                .rev()
                .find_map(|line| line.split('\t').nth(1))
                .unwrap_or("0/0")
                .to_owned(),
        ))
    }

    async fn subscribe(
        &self,
        subscription: &BlueGreenReplicationSettings<'_>,
    ) -> Result<Option<String>, EngineError> {
        replication::subscribe(self, subscription).await
    }

    async fn has_applied(&self, barrier: &CutoverLogPosition) -> Result<bool, EngineError> {
        Ok(replication::lagging(self, &barrier.0).await?.is_empty())
    }

    async fn unlink(&self) -> Result<(), EngineError> {
        replication::unlink(self).await
    }

    async fn exclude_clients(&self) -> Result<bool, EngineError> {
        let admin = self.admin().await?;
        let is_closed =
            texts(&admin, &format!("SELECT current_setting('{CLOSED}', true)")).await? == ["on"];
        let end = format!(
            "SELECT pg_terminate_backend(pid)::text FROM pg_stat_activity WHERE usename NOT IN ('{ADMIN_ROLE}', '{REPLICATION_ROLE}')
            AND backend_type <> 'logical replication worker'"
        );
        Ok(is_closed && texts(&admin, &end).await?.is_empty())
    }

    async fn tables(&self) -> Result<Vec<BlueSideTable>, EngineError> {
        tables::list(self).await
    }

    async fn hold_writes(
        &self,
        table: &BlueSideTable,
    ) -> Result<Option<Box<dyn Send>>, EngineError> {
        tables::hold_writes(self, table).await
    }

    async fn snapshot(
        &self,
        table: &BlueSideTable,
    ) -> Result<SwitchoverChecksumFuture, EngineError> {
        tables::snapshot(self, table).await
    }

    async fn refresh(&self, view: &BlueSideTable) -> Result<(), EngineError> {
        tables::refresh(self, view).await
    }

    async fn refreshed_views(&self) -> Result<Vec<BlueSideTable>, EngineError> {
        tables::refreshed_views(self).await
    }

    async fn unreplicated_password(&self, user: &str) -> Result<Option<String>, EngineError> {
        let sql = format!(
            "SELECT rolpassword FROM pg_authid WHERE rolname = {}",
            literal(user)
        );
        Ok(texts(&*self.admin().await?, &sql).await?.pop())
    }

    async fn take_password(&self, user: &str, verifier: &str) -> Result<(), EngineError> {
        let sql = format!(
            "ALTER ROLE {} PASSWORD {}",
            identifier(user),
            literal(verifier)
        );
        CutoverSession::open(self, ADMIN_DATABASE)
            .await?
            .run(&sql)
            .await
    }

    async fn sequences(&self) -> Result<Vec<CutoverSequenceValue>, EngineError> {
        tables::sequences(self).await
    }

    async fn complete(&self, sequences: &[CutoverSequenceValue]) -> Result<(), EngineError> {
        tables::set_sequences(self, sequences).await?;
        self.barrier().await.map(drop)
    }
}
