//! Holds a restored region's controllers back until its nodes have started.

use quorate_control::{Catalog, NodeRecord, NodesAwaitedAfterRestore, Txn, key_of};

use crate::archiver::CHECK_EVERY;

/// Waits until all nodes of a restored region have registered in the catalog, then unblocks the controllers. Returns at once if
/// no node is awaited.
pub async fn await_nodes(catalog: Catalog) {
    let has_started = |node: &str| {
        let keys = [
            key_of::<NodeRecord>(node),
            key_of::<quorate_rds::model::HostEngineList>(node),
            key_of::<quorate_elasticache::model::HostEngineList>(node),
            key_of::<quorate_dynamodb::model::DynamoDbNodeRecord>(node),
        ];
        keys.iter().all(|key| catalog.view().entry(key).is_some())
    };
    loop {
        let step = match catalog
            .read::<NodesAwaitedAfterRestore>(NodesAwaitedAfterRestore::ID)
            .await
        {
            Ok(None) => return,
            Ok(Some(awaited))
                if awaited
                    .record
                    .0
                    .iter()
                    .all(|node| has_started(node.as_str())) =>
            {
                catalog.commit(Txn::new().remove(&awaited)).await.map(drop)
            }
            waiting => waiting.map(drop),
        };
        if let Err(error) = step {
            tracing::debug!(%error, "the catalog is asked again");
        }
        tokio::time::sleep(CHECK_EVERY).await;
    }
}
