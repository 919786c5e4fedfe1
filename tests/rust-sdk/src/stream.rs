//! Tests reading a table's stream with the SDK's DynamoDB Streams client.

use aws_sdk_dynamodbstreams::Client;
use aws_sdk_dynamodbstreams::types::{OperationType, ShardIteratorType};

use crate::expectations::TABLE;

pub async fn first_write_is_its_first_record(client: &Client) {
    let listed = client
        .list_streams()
        .table_name(TABLE)
        .send()
        .await
        .expect("ListStreams");
    let arn = listed.streams()[0].stream_arn().expect("an ARN");
    let described = client
        .describe_stream()
        .stream_arn(arn)
        .send()
        .await
        .expect("DescribeStream");
    let shard = described
        .stream_description()
        .and_then(|stream| stream.shards()[0].shard_id.clone());
    let request = client
        .get_shard_iterator()
        .stream_arn(arn)
        .set_shard_id(shard);
    let begun = request
        .shard_iterator_type(ShardIteratorType::TrimHorizon)
        .send()
        .await
        .expect("GetShardIterator");
    let page = client
        .get_records()
        .set_shard_iterator(begun.shard_iterator)
        .send()
        .await
        .expect("GetRecords");
    let first = &page.records()[0];
    assert_eq!(first.event_name(), Some(&OperationType::Insert));
    let image = first.dynamodb().and_then(|change| change.new_image());
    assert!(image.is_some_and(|item| item.contains_key("pk")));
}
