//! Reads a proxy's record, and writes it with its rows of the endpoint table.

use quorate_control::{Endpoint, RelayedProtocol, StoredRecord, Txn};
use quorate_rds::proxies::Proxy;

use crate::{RdsError, RequestContext, Result, endpoint_allocation};

/// The proxy that `DBProxyName` names. `TargetGroupName` must be its group's, where the request has one.
pub(super) async fn find(context: &RequestContext<'_>) -> Result<StoredRecord<Proxy>> {
    let name = context.params.required("DBProxyName")?;
    let found = context
        .read(&name.to_ascii_lowercase())
        .await?
        .ok_or_else(|| RdsError::ProxyNotFound(name.to_owned()))?;
    match context.params.text_or("TargetGroupName", Proxy::DEFAULT) {
        Proxy::DEFAULT => Ok(found),
        other => Err(RdsError::ProxyTargetGroupNotFound(other.to_owned())),
    }
}

/// The proxy that the request names, or all proxies if it names none.
pub(super) async fn select(context: &RequestContext<'_>) -> Result<Vec<StoredRecord<Proxy>>> {
    match context.params.text("DBProxyName") {
        Some(_) => Ok(vec![find(context).await?]),
        None => context.list().await,
    }
}

/// Commits the creation, change, renaming or deletion of a DB proxy. `before` is none for a creation, and `after` is none for a
/// deletion.
pub(super) async fn write(
    context: &RequestContext<'_>,
    before: Option<&StoredRecord<Proxy>>,
    after: Option<(&str, &Proxy)>,
) -> Result<()> {
    let mut txn = match (before, after) {
        (Some(stored), Some((name, proxy))) if stored.id == name => {
            Txn::new().replace(stored, proxy)
        }
        _ => after.iter().fold(
            before.into_iter().fold(Txn::new(), Txn::remove),
            |txn, (name, proxy)| txn.insert(name, *proxy),
        ),
    };
    let old = before
        .map(|it| it.record.listeners(&it.id))
        .unwrap_or_default();
    let new = after
        .map(|(name, it)| it.listeners(name))
        .unwrap_or_default();
    for id in old.keys().filter(|id| !new.contains_key(*id)) {
        txn = txn.discard::<Endpoint>(id);
    }
    for (id, endpoint) in &new {
        if !old.contains_key(id) {
            txn = txn.insert(
                id,
                &Endpoint::without_targets(endpoint.at, RelayedProtocol::Opaque),
            );
        }
        if old.values().all(|it| it.at != endpoint.at) {
            txn =
                endpoint_allocation::claim_new(context, txn, [(id.as_str(), endpoint.at)]).await?;
        }
    }
    context.commit(txn).await.map(drop)
}
