//! A drill's test writes (its ledger) as items of a table, which are read in the same region or in another one.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

use anyhow::bail;

use quorate_drills::{
    BoxedFuture, CallOutcome, DrillTable, ReadConsistency, ReadSession, ReadableLedger,
    TestWriteStore, WriteResult, WriteSession,
};
use quorate_oracle::WriteId;

use crate::drill::LiveTable;

/// A counter that gives each set of test writes (ledger) and each connection a unique id, because several share a table.
static NEXT: AtomicU32 = AtomicU32::new(1 << 16);

/// A set of test writes in a DynamoDB table: the items whose keys have its prefix.
#[derive(Clone)]
pub struct TableLedger {
    writes: Arc<LiveTable>,
    reads: Arc<LiveTable>,
    freshness: ReadConsistency,
    prefix: String,
    client: u32,
}

impl TableLedger {
    /// Creates an empty set of test writes, which go to the table `writes` and are read back from the table `reads`.
    pub fn new(
        writes: &Arc<LiveTable>,
        reads: &Arc<LiveTable>,
        freshness: ReadConsistency,
    ) -> TableLedger {
        let client = NEXT.fetch_add(1, Ordering::Relaxed);
        TableLedger {
            writes: writes.clone(),
            reads: reads.clone(),
            freshness,
            prefix: format!("ledger-{client}-"),
            client,
        }
    }

    fn with_own_connection(&self) -> Box<TableLedger> {
        Box::new(TableLedger {
            client: NEXT.fetch_add(1, Ordering::Relaxed),
            ..self.clone()
        })
    }

    fn key(&self, id: WriteId) -> String {
        format!("{}{id}", self.prefix)
    }
}

impl TestWriteStore for TableLedger {
    fn connect(&self) -> BoxedFuture<'_, anyhow::Result<Box<dyn WriteSession>>> {
        Box::pin(async move { Ok(self.with_own_connection() as Box<dyn WriteSession>) })
    }

    fn read_back(&self) -> BoxedFuture<'_, anyhow::Result<Vec<WriteId>>> {
        Box::pin(async move {
            let items = self.reads.items().await?.into_iter();
            let own = items.filter(|(key, _)| key.starts_with(&self.prefix));
            Ok(own.map(|(_, id)| WriteId(id)).collect())
        })
    }
}

impl ReadableLedger for TableLedger {
    fn reader(&self) -> BoxedFuture<'_, anyhow::Result<Box<dyn ReadSession>>> {
        Box::pin(async move { Ok(self.with_own_connection() as Box<dyn ReadSession>) })
    }
}

impl WriteSession for TableLedger {
    fn write(&mut self, id: WriteId) -> BoxedFuture<'_, WriteResult> {
        Box::pin(async move {
            let end = match self.writes.put(self.client, &self.key(id), id.0).await {
                CallOutcome::Done => WriteResult::acknowledged(),
                CallOutcome::Failed(why) => WriteResult::failed(why),
                CallOutcome::Unknown(why) => WriteResult::unknown(why),
                CallOutcome::Found(_) => WriteResult::failed(String::from("a condition failed")),
            };
            // The session stays usable after an error, since the table's client reconnects by itself.
            WriteResult {
                session_usable: true,
                ..end
            }
        })
    }
}

impl ReadSession for TableLedger {
    fn has(&mut self, id: WriteId) -> BoxedFuture<'_, anyhow::Result<bool>> {
        Box::pin(async move {
            let key = self.key(id);
            match self.reads.read(self.client, &key, self.freshness).await {
                CallOutcome::Found(value) => Ok(value == Some(id.0)),
                other => bail!("{other:?}"),
            }
        })
    }
}
