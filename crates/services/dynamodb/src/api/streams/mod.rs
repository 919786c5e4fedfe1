//! DynamoDB Streams. A stream is a consumer of its table's change log, and the partitions keep its shards.

mod describe;
mod identifiers;
mod records;

use bytes::Bytes;

use crate::api::constraints::JsonRequestBody;
use crate::api::context::RequestContext;
use crate::api::error::ApiError;

pub(crate) use identifiers::label_of;
pub(crate) use identifiers::{VIEW_TYPES, iterated_stream, label, stream_arn, view_name, view_of};

/// Runs a DynamoDB Streams operation, and returns the response's body.
pub(crate) async fn dispatch(
    context: &RequestContext<'_>,
    body: &Bytes,
) -> Result<Vec<u8>, ApiError> {
    let body = JsonRequestBody::parse(body)?;
    let fields = body.fields();
    let answer = match context.operation {
        "ListStreams" => describe::list(context, &fields).await,
        "DescribeStream" => describe::describe(context, &fields).await,
        "GetShardIterator" => records::iterator(context, &fields).await,
        "GetRecords" => records::records(context, &fields).await,
        _ => Err(ApiError::unknown_operation()),
    };
    Ok(answer?.to_string().into_bytes())
}
