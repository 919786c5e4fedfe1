//! Events that services keep in the catalog for a while: their ids, and forgetting old ones.

use std::sync::Arc;
use std::time::Duration;

use rand::RngExt;

use quorate_base::UnixMillis;

use crate::error::CatalogError;
use crate::local_catalog_copy::View;
use crate::record::Record;
use crate::replica::CatalogReplica;
use crate::txn::Txn;

/// AWS keeps events for fourteen days.
const KEPT_MS: u64 = 14 * 24 * 3_600 * 1_000;
/// The most events of one service that are kept, even if they are within the retention period.
const KEPT_MAX: usize = 5_000;
/// Most events removed by one transaction.
const TRIM_BATCH_MAX: usize = 200;
const TRIM_EVERY: Duration = Duration::from_secs(300);

/// A catalog record of an event, with its timestamp.
pub trait ExpiringEventRecord: Record {
    /// When the event happened.
    fn at(&self) -> UnixMillis;
}

/// An id for an event: events are listed in the order of their ids.
#[must_use]
pub fn event_id(at: UnixMillis) -> String {
    format!("{:013}-{:08x}", at.0, rand::rng().random::<u32>())
}

/// Removes a service's events that are too old or too many, whenever this node leads the catalog. Runs until the future is dropped.
pub async fn forget_old_events<E: ExpiringEventRecord>(replica: Arc<CatalogReplica>) {
    let view = replica.catalog().view().clone();
    loop {
        tokio::time::sleep(TRIM_EVERY).await;
        let Ok(sessions) = replica.sessions() else {
            continue;
        };
        let trimmed = match old_events::<E>(&view, UnixMillis::now()) {
            Ok(Some(txn)) => replica.commit_in_term(sessions.term, txn).await.map(|_| ()),
            Ok(None) => Ok(()),
            Err(e) => Err(e),
        };
        if let Err(e) = trimmed {
            tracing::warn!(error = %e, "old events could not be removed");
        }
    }
}

/// Removes a first batch of the events that are too old or too many; none when there are none.
fn old_events<E: ExpiringEventRecord>(
    view: &View,
    now: UnixMillis,
) -> Result<Option<Txn>, CatalogError> {
    let events = view.list::<E>()?;
    let too_many = events.len().saturating_sub(KEPT_MAX);
    let old = events
        .iter()
        .enumerate()
        .filter(|(at, event)| *at < too_many || now.millis_since(event.record.at()) > KEPT_MS)
        .take(TRIM_BATCH_MAX);
    let txn = old.fold(Txn::new(), |txn, (_, event)| txn.discard::<E>(&event.id));
    Ok((txn != Txn::new()).then_some(txn))
}

#[cfg(test)]
mod tests {
    use serde::{Deserialize, Serialize};

    use super::*;
    use crate::catalog::Catalog;

    #[derive(Debug, Clone, Serialize, Deserialize)]
    struct TestEvent(UnixMillis);

    impl Record for TestEvent {
        const TABLE: &'static str = "test/rang";
        const VERSION: u32 = 1;
    }

    impl ExpiringEventRecord for TestEvent {
        fn at(&self) -> UnixMillis {
            self.0
        }
    }

    #[tokio::test]
    async fn what_is_old_goes_and_the_rest_stays() {
        let catalog = Catalog::in_memory();
        let now = UnixMillis(2 * KEPT_MS);
        for at in [now.0 - KEPT_MS - 1, now.0 - KEPT_MS, now.0] {
            let id = event_id(UnixMillis(at));
            let event = TestEvent(UnixMillis(at));
            catalog.commit(Txn::new().put(&id, &event)).await.unwrap();
        }
        let txn = old_events::<TestEvent>(catalog.view(), now)
            .unwrap()
            .unwrap();
        catalog.commit(txn).await.unwrap();
        assert_eq!(catalog.view().list::<TestEvent>().unwrap().len(), 2);
        assert_eq!(old_events::<TestEvent>(catalog.view(), now).unwrap(), None);
    }
}
