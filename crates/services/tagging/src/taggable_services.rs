//! How each service lists its resources, and reads and writes their tags.

use std::collections::BTreeMap;

use quorate_sdk::{ApiError, CallRouting, RegionApiClient};
use quorate_wire::framework::TagMap;
use quorate_wire::in_process_client::{at, text, texts};
use serde_json::{Value, json};

/// The most pages that are read, in case a forwarded endpoint never stops paging.
const PAGES_MAX: usize = 1_000;
pub(crate) const API: &str = "resourcegroupstaggingapi";

pub(crate) struct ServiceTagApiDescription {
    pub(crate) service: &'static str,
    /// The service's listing operations, each with the path of the ARNs in its response.
    lists: &'static [(&'static str, &'static str)],
    /// The name of the pagination token in responses, and its name in requests.
    token: [&'static str; 2],
    /// The request parameter of the tag operations that takes the resource's ARN.
    parameter: &'static str,
    /// The operation that reads a resource's tags, and the path of the tags in its response.
    read: [&'static str; 2],
    /// The names of the service's API operations that add tags and that remove tags.
    write: [&'static str; 2],
    /// The field names that the service's API uses for a tag's key and for its value.
    pair: [&'static str; 2],
}

#[rustfmt::skip]
const RDS: ServiceTagApiDescription = ServiceTagApiDescription {
    service: "rds",
    lists: &[
        ("DescribeDBInstances", "DBInstances.DBInstanceArn"),
        ("DescribeDBClusters", "DBClusters.DBClusterArn"),
        ("DescribeDBSnapshots", "DBSnapshots.DBSnapshotArn"),
        ("DescribeDBClusterSnapshots", "DBClusterSnapshots.DBClusterSnapshotArn"),
        ("DescribeDBClusterEndpoints", "DBClusterEndpoints.DBClusterEndpointArn"),
        ("DescribeDBParameterGroups", "DBParameterGroups.DBParameterGroupArn"),
        ("DescribeDBClusterParameterGroups", "DBClusterParameterGroups.DBClusterParameterGroupArn"),
        ("DescribeDBProxies", "DBProxies.DBProxyArn"),
        ("DescribeDBProxyEndpoints", "DBProxyEndpoints.DBProxyEndpointArn"),
        ("DescribeGlobalClusters", "GlobalClusters.GlobalClusterArn"),
        ("DescribeDBSubnetGroups", "DBSubnetGroups.DBSubnetGroupArn"),
        ("DescribeOptionGroups", "OptionGroupsList.OptionGroupArn"),
        ("DescribeEventSubscriptions", "EventSubscriptionsList.EventSubscriptionArn"),
    ],
    token: ["Marker"; 2],
    parameter: "ResourceName",
    read: ["ListTagsForResource", "TagList.Tag"],
    write: ["AddTagsToResource", "RemoveTagsFromResource"],
    pair: ["Key", "Value"],
};

const SECRETS: ServiceTagApiDescription = ServiceTagApiDescription {
    service: "secretsmanager",
    lists: &[("ListSecrets", "SecretList.ARN")],
    token: ["NextToken"; 2],
    parameter: "SecretId",
    read: ["DescribeSecret", "Tags"],
    write: ["TagResource", "UntagResource"],
    ..RDS
};

pub(crate) const SOURCES: &[ServiceTagApiDescription] = &[
    RDS,
    SECRETS,
    ServiceTagApiDescription {
        service: "elasticache",
        lists: &[
            ("DescribeCacheClusters", "CacheClusters.ARN"),
            ("DescribeReplicationGroups", "ReplicationGroups.ARN"),
            ("DescribeSnapshots", "Snapshots.ARN"),
            ("DescribeCacheParameterGroups", "CacheParameterGroups.ARN"),
            ("DescribeCacheSubnetGroups", "CacheSubnetGroups.ARN"),
            ("DescribeUsers", "Users.ARN"),
            ("DescribeUserGroups", "UserGroups.ARN"),
        ],
        ..RDS
    },
    ServiceTagApiDescription {
        service: "elasticache",
        lists: &[
            ("DescribeServerlessCaches", "ServerlessCaches.ARN"),
            (
                "DescribeServerlessCacheSnapshots",
                "ServerlessCacheSnapshots.ARN",
            ),
        ],
        token: ["NextToken"; 2],
        ..RDS
    },
    ServiceTagApiDescription {
        service: "dynamodb",
        lists: &[("ListTables", "TableNames")],
        token: ["LastEvaluatedTableName", "ExclusiveStartTableName"],
        parameter: "ResourceArn",
        read: ["ListTagsOfResource", "Tags"],
        ..SECRETS
    },
    ServiceTagApiDescription {
        service: "cloudwatch",
        lists: &[("DescribeAlarms", "MetricAlarms.AlarmArn")],
        parameter: "ResourceARN",
        read: ["ListTagsForResource", "Tags.member"],
        ..SECRETS
    },
    ServiceTagApiDescription {
        service: "kms",
        lists: &[("ListKeys", "Keys.KeyArn")],
        token: ["NextMarker", "Marker"],
        parameter: "KeyId",
        read: ["ListResourceTags", "Tags"],
        pair: ["TagKey", "TagValue"],
        ..SECRETS
    },
];

async fn pages(
    client: &RegionApiClient,
    api: &str,
    operation: &str,
    mut input: Value,
    token: [&str; 2],
) -> Result<Value, ApiError> {
    let mut all = Vec::new();
    while all.len() < PAGES_MAX {
        let page = client.call(api, operation, &input).await?;
        input[token[1]] = text(&page, token[0]).into();
        all.push(page);
        if input[token[1]] == "" {
            return Ok(all.into());
        }
    }
    Err(quorate_wire::call_permissions::unavailable(format!(
        "{operation} has more than {PAGES_MAX} pages."
    ))
    .into())
}

fn tag_map(tree: &Value, path: &str, [key, value]: [&str; 2]) -> TagMap {
    at(tree, path)
        .into_iter()
        .map(|tag| (text(tag, key), text(tag, value)))
        .collect()
}

/// The tags of the forwarded endpoint's resources, by ARN.
pub(crate) async fn forwarded(
    client: &RegionApiClient,
    types: &[String],
) -> Result<BTreeMap<String, TagMap>, ApiError> {
    let all = pages(
        &client.routed(CallRouting::Forwarded),
        API,
        "GetResources",
        json!({ "ResourceTypeFilters": types }),
        ["PaginationToken"; 2],
    )
    .await?;
    Ok(at(&all, "ResourceTagMappingList")
        .into_iter()
        .map(|it| (text(it, "ResourceARN"), tag_map(it, "Tags", RDS.pair)))
        .collect())
}

impl ServiceTagApiDescription {
    pub(crate) async fn arns(&self, client: &RegionApiClient) -> Result<Vec<String>, ApiError> {
        let mut all = Vec::new();
        for (operation, path) in self.lists {
            all.extend(texts(
                &pages(client, self.service, operation, json!({}), self.token).await?,
                path,
            ));
        }
        if self.service == "dynamodb" {
            all.iter_mut()
                .for_each(|name| *name = client.arn(self.service, format!("table/{name}")));
        }
        Ok(all)
    }

    /// Reads a resource's tags. Empty for a resource that has just gone, or that cannot have tags.
    pub(crate) async fn tags(
        &self,
        client: &RegionApiClient,
        arn: &str,
    ) -> Result<TagMap, ApiError> {
        match pages(
            client,
            self.service,
            self.read[0],
            json!({ self.parameter: arn }),
            ["NextToken"; 2],
        )
        .await
        {
            Err(error) if !error.is_transient() => Ok(TagMap::new()),
            answer => Ok(tag_map(&answer?, self.read[1], self.pair)),
        }
    }

    pub(crate) async fn change(
        &self,
        client: &RegionApiClient,
        arn: &str,
        added: &TagMap,
        removed: &[String],
    ) -> Result<Value, ApiError> {
        if added.is_empty() {
            return client
                .call(
                    self.service,
                    self.write[1],
                    &json!({ self.parameter: arn, "TagKeys": removed }),
                )
                .await;
        }
        let tags = Vec::from_iter(added.iter().map(|(key, value)| {
            Value::from_iter(self.pair.into_iter().zip([key.as_str(), value]))
        }));
        client
            .call(
                self.service,
                self.write[0],
                &json!({ self.parameter: arn, "Tags": tags }),
            )
            .await
    }
}
