//! `EnableHttpEndpoint` and `DisableHttpEndpoint`: the switch of a cluster's Data API.

use quorate_control::retry;
use quorate_rds::clusters::model::Cluster;
use quorate_rds::clusters::record_changes;
use quorate_wire::xml::XmlElement;

use crate::clusters::serverless::check_nodes;
use crate::{HandlerResult, RdsError, RequestContext};

pub(crate) async fn switch(context: &RequestContext<'_>, is_on: bool) -> HandlerResult {
    let arn = context.params.required("ResourceArn")?;
    let missing = || RdsError::NoAuroraCluster(arn.to_owned());
    let id = arn
        .strip_prefix(&context.arn("cluster", ""))
        .ok_or_else(missing)?
        .to_ascii_lowercase();
    retry(|| async {
        let stored = context.read::<Cluster>(&id).await?.ok_or_else(missing)?;
        let mut cluster = stored.record.clone();
        cluster.settings.http_endpoint = is_on;
        check_nodes(context, &cluster.settings).await?;
        context
            .commit(record_changes::change(&stored, &cluster))
            .await?;
        Ok(vec![
            XmlElement::text("ResourceArn", arn),
            XmlElement::text("HttpEndpointEnabled", is_on),
        ])
    })
    .await
}
