//! Looks up the DB cluster that a request names, and commits changes to its record.

use quorate_control::{StoredRecord, retry};
use quorate_rds::clusters::model::Cluster;
use quorate_rds::clusters::record_changes;

use crate::clusters::cluster::xml;
use crate::instance::preloaded_records::id_of_kind;
use crate::{HandlerResult, RdsError, RequestContext, Result};

/// The identifier that a request means: a name in any case, or the ARN of a cluster of this region.
pub(crate) fn id_of(context: &RequestContext<'_>, name: &str) -> String {
    id_of_kind(context, "cluster:", name)
}

/// The cluster with this identifier, or with this ARN.
pub(crate) async fn find(
    context: &RequestContext<'_>,
    name: &str,
) -> Result<StoredRecord<Cluster>> {
    let stored = context.read(&id_of(context, name)).await?;
    stored.ok_or_else(|| RdsError::ClusterNotFound(name.to_owned()))
}

/// Reads the cluster that the request names, applies `decide`, commits the result and describes it.
pub(crate) async fn change(
    context: &RequestContext<'_>,
    decide: impl Fn(&StoredRecord<Cluster>) -> Result<Cluster> + Sync,
) -> HandlerResult {
    change_with_view(context, decide, |_| ()).await
}

/// Changes the cluster that the request names, like [`change`]. `adjust_view` then modifies the record that the response shows, but
/// not the stored one.
pub(super) async fn change_with_view(
    context: &RequestContext<'_>,
    decide: impl Fn(&StoredRecord<Cluster>) -> Result<Cluster> + Sync,
    adjust_view: impl Fn(&mut Cluster) + Sync,
) -> HandlerResult {
    let name = context.params.required("DBClusterIdentifier")?;
    retry(|| async {
        let stored = find(context, name).await?;
        let mut cluster = decide(&stored)?;
        let txn = record_changes::change(&stored, &cluster);
        context.commit(txn).await?;
        adjust_view(&mut cluster);
        Ok(vec![xml::db_cluster(context, &stored.id, &cluster)])
    })
    .await
}
