//! `DescribeDBSnapshots`.

use quorate_control::StoredRecord;
use quorate_rds::model::{Snapshot, cluster_named};
use quorate_wire::marker_pagination::MarkerPageRequest;

use crate::clusters::snapshot::check_type;
use crate::filter::DescribeFilters;
use crate::instance::preloaded_records::id_of_kind;
use crate::snapshot::{lookup, xml};
use crate::{HandlerResult, RequestContext};

const FILTERS: [&str; 5] = [
    "db-instance-id",
    "db-snapshot-id",
    "dbi-resource-id",
    "engine",
    "snapshot-type",
];

/// `DescribeDBSnapshots`.
pub(crate) async fn describe(context: &RequestContext<'_>) -> HandlerResult {
    let params = &context.params;
    let page = MarkerPageRequest::read(params)?;
    let filters = DescribeFilters::read(params, &FILTERS)?;
    let kind = check_type(params)?;
    let instance_id = |name: &str| id_of_kind(context, "db:", name);
    let of_instance = params.text("DBInstanceIdentifier").map(instance_id);
    let resource_id = params.text("DbiResourceId");
    let mut listed: Vec<StoredRecord<Snapshot>> = match params.text("DBSnapshotIdentifier") {
        Some(name) => vec![lookup::find(context, name).await?],
        None => context.list().await?,
    };
    listed.retain(|StoredRecord { id, record, .. }| {
        record.replica.is_none()
            && cluster_named(id).is_none()
            && kind.is_none_or(|kind| kind == record.kind())
            && of_instance.as_ref().is_none_or(|of| *of == record.instance)
            && resource_id.is_none_or(|of| of.eq_ignore_ascii_case(&record.instance_resource_id))
            && filters.pass(|name, value| match name {
                "db-instance-id" => record.instance == instance_id(value),
                "db-snapshot-id" => *id == lookup::id_of(context, value),
                "dbi-resource-id" => record.instance_resource_id.eq_ignore_ascii_case(value),
                "engine" => record.settings.engine == value,
                _ => value == record.kind(),
            })
    });
    let page = page.cut(listed, |snapshot| snapshot.id.clone());
    Ok(page.into_result("DBSnapshots", |snapshot| {
        xml::snapshot(context, &snapshot.id, &snapshot.record)
    }))
}
