//! A parsed CloudWatch API call, with accessors for its request parameters.

use quorate_wire::framework::{ApiHandlerError, TagChange};

use crate::api::model::Input;
use crate::query::MetricIdentityParameter;
use crate::region::CloudWatchRegion;

pub(super) struct CloudWatchRequest<'a> {
    pub(super) region: &'a CloudWatchRegion,
    pub(super) input: &'a Input,
}

impl CloudWatchRequest<'_> {
    /// The metric that the request names, or its filter of metrics.
    pub(super) fn metric(&self) -> Result<MetricIdentityParameter, ApiHandlerError> {
        Ok(MetricIdentityParameter {
            namespace: self.input.namespace.cloned().unwrap_or_default(),
            metric_name: self.input.metric_name.cloned().unwrap_or_default(),
            dimensions: self.input.dimensions.parse()?.unwrap_or_default(),
        })
    }

    pub(super) fn tag_change(&self) -> Result<TagChange<'_>, ApiHandlerError> {
        TagChange::read(&self.input.tags, &self.input.tag_keys)
    }

    /// Parses the request's `NextToken`, which is the number of data points that earlier pages returned.
    pub(super) fn offset(&self) -> Result<usize, ApiHandlerError> {
        let token = &self.input.next_token;
        token
            .non_empty()
            .map_or(Ok(0), str::parse::<u32>)
            .map(|offset| offset as usize)
            .map_err(|_| ApiHandlerError::BadToken(token.name))
    }
}
