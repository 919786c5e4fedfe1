//! Empty lists of the kinds of cluster that AWS has and Quorate lacks.

use quorate_wire::page::PageRequest;
use quorate_wire::xml::Element;

use crate::api::filter::Filters;
use crate::api::{Context, RdsError, Reply};

/// `DescribeGlobalClusters`: there are none. Terraform asks at each read of a cluster.
pub(crate) fn describe_global_clusters(context: &Context<'_>) -> Reply {
    PageRequest::read(&context.params)?;
    Filters::read(&context.params, &["db-cluster-id", "region"])?;
    if let Some(name) = context.params.text("GlobalClusterIdentifier") {
        return Err(RdsError::GlobalClusterNotFound(name.to_owned()));
    }
    Ok(vec![Element::new("GlobalClusters")])
}
