//! Fills a table that is being created, in batches, while its partitions split and elect.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::future::join_all;
use tokio::time::Instant;

use quorate_dynamo_lang::key_codec::hash_position;
use quorate_dynamo_lang::{KeySchema, item_bytes};
use quorate_dynamo_store::WriteOp;

use crate::backups::error::JobError;
use crate::backups::site::Site;
use crate::messages::{Answer, Loaded, Op};
use crate::model::{IndexNumber, PartitionNumber, TableRecord};
use crate::routing::{Destination, RouteError};

const BATCH_ITEMS_MAX: usize = 1_000;
const BATCH_BYTES_MAX: usize = 2 << 20;
/// How long a batch is tried before the job begins anew.
const BATCH_WAIT: Duration = Duration::from_secs(120);
const PAUSE: Duration = Duration::from_millis(50);

/// `L` says where a write came from.
pub(super) struct Loader<'a, L> {
    site: &'a Site,
    name: &'a str,
    table: &'a TableRecord,
    schema: KeySchema,
    waiting: Vec<(L, WriteOp)>,
    waiting_bytes: usize,
    pub(super) loaded: u64,
    /// What the table has refused, and why. The caller takes it out.
    pub(super) refused: Vec<(L, String)>,
}

impl<'a, L> Loader<'a, L> {
    pub(super) fn new(site: &'a Site, name: &'a str, table: &'a TableRecord) -> Loader<'a, L> {
        Loader {
            site,
            name,
            table,
            schema: table.schema(),
            waiting: Vec::new(),
            waiting_bytes: 0,
            loaded: 0,
            refused: Vec::new(),
        }
    }

    pub(super) async fn add(&mut self, from: L, write: WriteOp) -> Result<(), JobError> {
        self.waiting_bytes += item_bytes(write.key());
        self.waiting.push((from, write));
        if self.waiting.len() >= BATCH_ITEMS_MAX || self.waiting_bytes >= BATCH_BYTES_MAX {
            self.flush().await?;
        }
        Ok(())
    }

    pub(super) async fn flush(&mut self) -> Result<(), JobError> {
        let deadline = Instant::now() + BATCH_WAIT;
        while let Some(why) = self.send().await? {
            if Instant::now() >= deadline {
                return Err(RouteError::Unavailable(why).into());
            }
            tokio::time::sleep(PAUSE).await;
        }
        self.waiting_bytes = 0;
        Ok(())
    }

    /// Sends each partition its writes. Says why some of them still wait.
    async fn send(&mut self) -> Result<Option<String>, JobError> {
        let route = self.site.calls.numbered(self.name, self.table.number)?;
        if route.all(IndexNumber::TABLE).is_empty() {
            return Ok(Some(String::from("the table has no partitions yet")));
        }
        let mut parts: BTreeMap<PartitionNumber, Vec<(L, WriteOp)>> = BTreeMap::new();
        for (from, write) in self.waiting.drain(..) {
            // Any partition says what is wrong with an item that has no key.
            let position = self
                .schema
                .encode(write.key())
                .map_or(0, |key| hash_position(&key.hash));
            let partition = route
                .at(IndexNumber::TABLE, position)
                .ok_or(RouteError::Gone)?;
            parts
                .entry(partition.number)
                .or_default()
                .push((from, write));
        }
        let calls = &self.site.calls;
        let sent = parts.into_iter().map(|(number, part)| async move {
            let writes = part.iter().map(|(_, write)| write.clone()).collect();
            let fates = match calls
                .write(&Destination::Partition(number), Op::Load(writes))
                .await
            {
                Ok(Answer::Loaded(fates)) => fates,
                other => vec![Loaded::Again(format!("{other:?}")); part.len()],
            };
            part.into_iter().zip(fates)
        });
        let mut again = None;
        for ((from, write), fate) in join_all(sent).await.into_iter().flatten() {
            match fate {
                Loaded::Done => self.loaded += 1,
                Loaded::Invalid(why) => self.refused.push((from, why)),
                Loaded::Again(why) => {
                    self.waiting.push((from, write));
                    again = Some(why);
                }
            }
        }
        Ok(again)
    }

    /// Writes what waits, and returns once the global indexes have everything.
    pub(super) async fn finish(&mut self) -> Result<(), JobError> {
        self.flush().await?;
        while self
            .site
            .calls
            .extents(self.name, self.table, None)
            .await?
            .iter()
            .any(|extent| extent.outbox > 0)
        {
            tokio::time::sleep(PAUSE).await;
        }
        Ok(())
    }
}
