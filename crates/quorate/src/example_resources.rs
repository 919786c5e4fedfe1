//! `up --example`: one small resource of each service, so that there is something to look at.
//!
//! It uses the APIs alone. A resource that exists stays as it is.

use std::time::Duration;

use anyhow::Context;
use serde_json::json;

use quorate_installation::aws_api_client::{ApiClient, ApiRefusal};

const INSTANCE: &str = "example-db";
const CLUSTER: &str = "example-aurora";
const TABLE: &str = "example-orders";
const GROUP: &str = "example-redis";
const MEMCACHED: &str = "example-memcached";
/// The master user's request parameters. RDS makes the password and keeps it as a secret, so none is printed or guessable.
const MASTER: [(&str, &str); 2] = [
    ("MasterUsername", "app"),
    ("ManageMasterUserPassword", "true"),
];
const ORDERS: [(&str, &str, &str, &str); 4] = [
    ("c-100", "2025-01-07", "keyboard", "89.00"),
    ("c-100", "2025-02-14", "monitor", "249.50"),
    ("c-200", "2025-01-21", "desk lamp", "35.90"),
    ("c-300", "2025-03-02", "headphones", "120.00"),
];
const ACTIVE_WITHIN: Duration = Duration::from_secs(30);
const POLL_EVERY: Duration = Duration::from_millis(50);

/// Creates the example's resources, and returns a summary. Their engines start afterwards.
pub(crate) async fn fill(api: &ApiClient) -> String {
    let requested = [
        (INSTANCE, "RDS: Multi-AZ PostgreSQL", instance(api).await),
        (CLUSTER, "Aurora: a writer and a reader", cluster(api).await),
        (TABLE, "DynamoDB: a table with items", table(api).await),
        (
            GROUP,
            "ElastiCache: Redis with two replicas",
            group(api).await,
        ),
        (
            MEMCACHED,
            "ElastiCache: three Memcached nodes",
            memcached(api).await,
        ),
    ];
    let mut lines = vec![format!("Examples in {}:", api.region)];
    lines.extend(requested.map(|(name, what, made)| match made {
        Ok(()) => format!("  {name:<18} {what}"),
        Err(why) => format!("  {name:<18} was not created: {}", why.root_cause()),
    }));
    lines.push(String::from(
        "The databases are called `app`, like their user. `aws secretsmanager list-secrets` lists their passwords.\n",
    ));
    lines.join("\n")
}

/// Whether the call created its resource; false if that exists already.
fn created<T>(answer: anyhow::Result<T>) -> anyhow::Result<bool> {
    let exists = |refusal: &ApiRefusal| {
        refusal.code.contains("AlreadyExists") || refusal.code == "ResourceInUseException"
    };
    match answer {
        Ok(_) => Ok(true),
        Err(error) if error.downcast_ref().is_some_and(exists) => Ok(false),
        Err(error) => Err(error),
    }
}

async fn instance(api: &ApiClient) -> anyhow::Result<()> {
    let instance = [
        ("DBInstanceIdentifier", INSTANCE),
        ("Engine", "postgres"),
        ("DBInstanceClass", "db.t3.micro"),
        ("AllocatedStorage", "20"),
        ("MultiAZ", "true"),
        ("DBName", "app"),
    ];
    let parameters = [&instance[..], &MASTER].concat();
    created(api.rds("CreateDBInstance", &parameters).await).map(drop)
}

async fn cluster(api: &ApiClient) -> anyhow::Result<()> {
    let cluster = [
        ("DBClusterIdentifier", CLUSTER),
        ("Engine", "aurora-postgresql"),
    ];
    let parameters = [&cluster[..], &MASTER, &[("DatabaseName", "app")]].concat();
    if !created(api.rds("CreateDBCluster", &parameters).await)? {
        return Ok(());
    }
    for number in 1..=2 {
        let name = format!("{CLUSTER}-{number}");
        let member = [
            ("DBInstanceIdentifier", name.as_str()),
            ("DBInstanceClass", "db.t3.medium"),
        ];
        api.rds("CreateDBInstance", &[cluster, member].concat())
            .await?;
    }
    Ok(())
}

async fn table(api: &ApiClient) -> anyhow::Result<()> {
    let table = json!({
        "TableName": TABLE,
        "BillingMode": "PAY_PER_REQUEST",
        "AttributeDefinitions": [
            {"AttributeName": "customer", "AttributeType": "S"},
            {"AttributeName": "ordered", "AttributeType": "S"},
        ],
        "KeySchema": [
            {"AttributeName": "customer", "KeyType": "HASH"},
            {"AttributeName": "ordered", "KeyType": "RANGE"},
        ],
    });
    if !created(api.dynamodb("CreateTable", table).await)? {
        return Ok(());
    }
    let active = async {
        let describe = || api.dynamodb("DescribeTable", json!({"TableName": TABLE}));
        while describe().await?["Table"]["TableStatus"] != "ACTIVE" {
            tokio::time::sleep(POLL_EVERY).await;
        }
        anyhow::Ok(())
    };
    let waited = tokio::time::timeout(ACTIVE_WITHIN, active).await;
    waited.ok().context("the table did not become active")??;
    for (customer, ordered, product, total) in ORDERS {
        let item = json!({
            "customer": {"S": customer},
            "ordered": {"S": ordered},
            "product": {"S": product},
            "total": {"N": total},
        });
        api.dynamodb("PutItem", json!({"TableName": TABLE, "Item": item}))
            .await?;
    }
    Ok(())
}

async fn group(api: &ApiClient) -> anyhow::Result<()> {
    let group = [
        ("ReplicationGroupId", GROUP),
        ("ReplicationGroupDescription", "An example"),
        ("Engine", "redis"),
        ("CacheNodeType", "cache.t3.micro"),
        ("NumCacheClusters", "3"),
        ("AutomaticFailoverEnabled", "true"),
        ("MultiAZEnabled", "true"),
    ];
    created(api.caches("CreateReplicationGroup", &group).await).map(drop)
}

async fn memcached(api: &ApiClient) -> anyhow::Result<()> {
    let cluster = [
        ("CacheClusterId", MEMCACHED),
        ("Engine", "memcached"),
        ("CacheNodeType", "cache.t3.micro"),
        ("NumCacheNodes", "3"),
        ("AZMode", "cross-az"),
    ];
    created(api.caches("CreateCacheCluster", &cluster).await).map(drop)
}
