//! A catalog in memory, for tests of services.

use std::sync::Mutex;

use quorate_base::Revision;

use crate::catalog::{BoxedFuture, CatalogBackend};
use crate::error::CatalogError;
use crate::key_value_map::TxnOutcome;
use crate::local_catalog_copy::View;
use crate::txn::Txn;

/// Keeps the catalog in memory; every commit is applied before it is answered.
#[derive(Default)]
pub(crate) struct MemoryBackend {
    view: View,
    last: Mutex<u64>,
}

impl CatalogBackend for MemoryBackend {
    fn commit(&self, txn: Txn) -> BoxedFuture<'_, Result<TxnOutcome, CatalogError>> {
        let mut last = self.last.lock().expect("no holder of the lock panics");
        *last += 1;
        let outcome = self.view.apply(Revision(*last), &txn, |_| ());
        Box::pin(std::future::ready(Ok(outcome)))
    }

    fn read_barrier(&self) -> BoxedFuture<'_, Result<(), CatalogError>> {
        Box::pin(std::future::ready(Ok(())))
    }

    fn view(&self) -> &View {
        &self.view
    }
}
