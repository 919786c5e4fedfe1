//! Receives the seeds (bulk-loaded partition contents) of a table that is restored or imported, each on a thread of its own.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use tokio::sync::{mpsc, oneshot};
use tokio::time::Instant;

use quorate_dynamo_store::{BulkLoadBatch, PartitionId, PartitionSpec};

use crate::host::partition_host::PartitionHost;
use crate::messages::BulkLoadMessage;
use crate::model::PartitionNumber;

/// The idle timeout for a bulk load's sender, which may pause to wait for a slow node.
const SILENCE_MAX: Duration = Duration::from_secs(60);
/// The most queued parts of a bulk load, which let the sender continue during an fsync.
const WAITING_MAX: usize = 64;

/// The bulk loads in progress on this node, by partition.
#[derive(Default)]
pub(super) struct IncomingBulkLoads(Mutex<BTreeMap<PartitionNumber, IncomingBulkLoad>>);

struct IncomingBulkLoad {
    parts: mpsc::Sender<BulkLoadBatch>,
    planted: oneshot::Receiver<Result<(), String>>,
    heard_at: Instant,
}

impl IncomingBulkLoads {
    fn inlets(&self) -> MutexGuard<'_, BTreeMap<PartitionNumber, IncomingBulkLoad>> {
        self.0.lock().expect("no holder panics")
    }

    /// Aborts the bulk loads whose senders have timed out.
    pub(super) fn sweep(&self) {
        self.inlets()
            .retain(|_, inlet| inlet.heard_at.elapsed() < SILENCE_MAX);
    }

    /// Passes one part of a bulk load to its writer thread. The last part returns once the whole load is durable.
    async fn pass_on(&self, number: PartitionNumber, part: BulkLoadBatch) -> Result<(), String> {
        let unknown = || String::from("this seed was not begun here, or was given up");
        let parts = self.inlets().get_mut(&number).map(|inlet| {
            inlet.heard_at = Instant::now();
            inlet.parts.clone()
        });
        let is_last = part.is_last();
        if parts.ok_or_else(unknown)?.send(part).await.is_ok() && !is_last {
            return Ok(());
        }
        let inlet = self.inlets().remove(&number).ok_or_else(unknown)?;
        inlet.planted.await.map_err(|_| unknown())?
    }
}

impl PartitionHost {
    pub(super) async fn take_seed(self: Arc<Self>, seed: BulkLoadMessage) -> Result<(), String> {
        match seed {
            BulkLoadMessage::Begin(number, spec) => self.begin_seed(number, *spec),
            BulkLoadMessage::Part(number, part) => self.seeds.pass_on(number, part).await,
        }
    }

    fn begin_seed(
        self: Arc<Self>,
        number: PartitionNumber,
        spec: PartitionSpec,
    ) -> Result<(), String> {
        let (parts, mut waiting) = mpsc::channel(WAITING_MAX);
        let (sender, planted) = oneshot::channel();
        let inlet = IncomingBulkLoad {
            parts,
            planted,
            heard_at: Instant::now(),
        };
        self.seeds.inlets().insert(number, inlet);
        let plant = move || {
            let parts = std::iter::from_fn(move || waiting.blocking_recv());
            let planted = self.store.bulk_load(PartitionId(number.0), spec, parts);
            match &planted {
                Ok(()) => {
                    tracing::info!(partition = %number, "a seed is planted");
                    self.note_leftover(number);
                }
                Err(error) => tracing::warn!(partition = %number, %error, "a seed is dropped"),
            }
            // Ignore a failed reply: the bulk load's sender may have given up.
            let _ = sender.send(planted.map_err(|error| error.to_string()));
        };
        let thread = std::thread::Builder::new().name(String::from("seed"));
        thread.spawn(plant).map(drop).map_err(|e| e.to_string())
    }
}
