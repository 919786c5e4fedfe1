//! An SQL database under light load, for the drill that checks for false failovers (the calm drill).

use std::time::Duration;

use anyhow::Context as _;
use tokio::sync::Mutex;
use tokio_postgres::Client;

use crate::database_target::DatabaseTarget;
use crate::false_failover::DrillWorkloadResource;
use crate::region::BoxedFuture;

/// Longest wait for an answer: above any failover.
const ANSWER_WITHIN: Duration = Duration::from_secs(15);

/// A one-row SQL table that the drill updates over a persistent connection.
pub struct DrillHeartbeatTable {
    name: &'static str,
    target: DatabaseTarget,
    kept: Mutex<Option<Client>>,
}

impl DrillHeartbeatTable {
    /// Creates the one-row SQL table that the drill's client updates.
    ///
    /// # Errors
    /// When the database cannot be reached, or rejects the statements.
    pub async fn prepare(
        name: &'static str,
        target: DatabaseTarget,
    ) -> anyhow::Result<DrillHeartbeatTable> {
        let client = target.connect().await?;
        client
            .batch_execute(
                "CREATE TABLE quorate_calm (n bigint); INSERT INTO quorate_calm VALUES (0)",
            )
            .await?;
        let kept = Mutex::new(Some(client));
        Ok(DrillHeartbeatTable { name, target, kept })
    }

    async fn change(&self) -> anyhow::Result<()> {
        let mut kept = self.kept.lock().await;
        let client = match kept.take() {
            Some(client) => client,
            None => self.target.connect().await?,
        };
        client
            .batch_execute("UPDATE quorate_calm SET n = n + 1")
            .await?;
        *kept = Some(client);
        Ok(())
    }
}

impl DrillWorkloadResource for DrillHeartbeatTable {
    fn name(&self) -> &str {
        self.name
    }

    fn ask(&self) -> BoxedFuture<'_, anyhow::Result<()>> {
        Box::pin(async move {
            let changed = tokio::time::timeout(ANSWER_WITHIN, self.change()).await;
            changed.context("no answer in time")?
        })
    }
}
