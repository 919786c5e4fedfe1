//! A table of a running region, through signed calls of its DynamoDB API.

use std::collections::HashMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use anyhow::{Context, bail};
use http::StatusCode;
use rand::RngExt;
use serde_json::{Value, json};

use quorate_base::{RegionName, ZoneName};
use quorate_drills::{BoxedFuture, CallOutcome, DrillTable, ReadConsistency};
use quorate_dynamodb::routing::{PartitionClient, RoutingTable};
use quorate_installation::aws_api_client::{ApiClient, ApiClientConnection, UnsignedRegionApiCall};
use quorate_installation::layout::DataFolder;
use quorate_installation::region_rpc_clients::GatewayInternalRpcClients;
use quorate_oracle::WriteId;

/// Timeout for a DynamoDB call. It exceeds the time that the server spends finding a leader and waiting for a quorum.
const TIMEOUT: Duration = Duration::from_secs(15);
/// How long a table may take to become active.
const ACTIVE_WITHIN: Duration = Duration::from_secs(60);
const POLL_EVERY: Duration = Duration::from_millis(100);
/// The key prefix of the items that the drill appends to check for lost writes.
const ROW: &str = "row-";

/// A table that a drill makes in the region of a data folder.
pub struct LiveTable {
    region: GatewayInternalRpcClients,
    calls: PartitionClient,
    api: ApiClient,
    name: String,
    /// Each client's idle API connection.
    connections: Mutex<HashMap<u32, ApiClientConnection>>,
}

impl LiveTable {
    /// Connects to the first region of the `quorate up` that runs on a data folder.
    pub fn open(layout: &DataFolder) -> anyhow::Result<LiveTable> {
        LiveTable::named(layout, layout.pick_region(None)?, LiveTable::fresh_name())
    }

    pub(super) fn fresh_name() -> String {
        format!("drill-{:08x}", rand::rng().random::<u32>())
    }

    pub(super) fn named(
        layout: &DataFolder,
        name: RegionName,
        table: String,
    ) -> anyhow::Result<LiveTable> {
        let api = ApiClient::of(layout, name)?;
        let region = GatewayInternalRpcClients::follow(layout, &api.region)?;
        let routes = Arc::new(RoutingTable::new(region.remote.catalog().view().clone()));
        Ok(LiveTable {
            calls: PartitionClient::new(region.caller.clone(), routes),
            region,
            api,
            name: table,
            connections: Mutex::default(),
        })
    }

    /// The table's name.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Makes one DynamoDB API call, and returns the response's status and body.
    async fn call(
        &self,
        client: u32,
        operation: &str,
        body: &Value,
    ) -> anyhow::Result<(StatusCode, Value)> {
        let called = tokio::time::timeout(TIMEOUT, self.send(client, operation, body));
        called.await.context("no answer in time")?
    }

    async fn send(
        &self,
        client: u32,
        operation: &str,
        body: &Value,
    ) -> anyhow::Result<(StatusCode, Value)> {
        let kept = self
            .connections
            .lock()
            .expect("no holder panics")
            .remove(&client);
        let mut connection = match kept {
            Some(connection) if !connection.is_closed() => connection,
            _ => self.api.connect().await?,
        };
        let call = UnsignedRegionApiCall::dynamodb(operation, body);
        let (status, answer) = self.api.send(&mut connection, call).await?;
        let mut connections = self.connections.lock().expect("no holder panics");
        connections.insert(client, connection);
        Ok((status, serde_json::from_slice(&answer)?))
    }

    async fn make(&self) -> anyhow::Result<()> {
        let table = json!({
            "TableName": self.name,
            "AttributeDefinitions": [{"AttributeName": "id", "AttributeType": "S"}],
            "KeySchema": [{"AttributeName": "id", "KeyType": "HASH"}],
            "BillingMode": "PAY_PER_REQUEST",
        });
        self.api.dynamodb("CreateTable", table).await?;
        self.wait_active().await
    }

    /// Creates the drill's DynamoDB table with provisioned write capacity, auto scaled to a target utilization of 50 %.
    pub async fn make_scaling(&self) -> anyhow::Result<()> {
        self.make().await?;
        let units = json!({"ReadCapacityUnits": 100, "WriteCapacityUnits": 10});
        self.api.dynamodb("UpdateTable", json!({"TableName": self.name, "BillingMode": "PROVISIONED", "ProvisionedThroughput": units})).await?;
        let target = json!({
            "ServiceNamespace": "dynamodb", "ResourceId": format!("table/{}", self.name),
            "ScalableDimension": "dynamodb:table:WriteCapacityUnits", "MinCapacity": 10, "MaxCapacity": 70, "PolicyName": "drill",
            "TargetTrackingScalingPolicyConfiguration": {
                "TargetValue": 50, "PredefinedMetricSpecification": {"PredefinedMetricType": "DynamoDBWriteCapacityUtilization"},
            },
        });
        for operation in ["RegisterScalableTarget", "PutScalingPolicy"] {
            self.api
                .call(UnsignedRegionApiCall::scaling(operation, &target))
                .await?;
        }
        self.wait_active().await
    }

    /// The table's provisioned write capacity units.
    pub async fn write_capacity(&self) -> anyhow::Result<usize> {
        let mut described = self
            .api
            .dynamodb("DescribeTable", json!({"TableName": self.name}))
            .await?;
        Ok(serde_json::from_value(
            described["Table"]["ProvisionedThroughput"]["WriteCapacityUnits"].take(),
        )?)
    }

    /// Creates or deletes a replica, and waits for it.
    pub(super) async fn update_replica(
        &self,
        verb: &str,
        region: &RegionName,
    ) -> anyhow::Result<()> {
        let update =
            json!({"TableName": self.name, "ReplicaUpdates": [{verb: {"RegionName": region}}]});
        self.api.dynamodb("UpdateTable", update).await?;
        self.wait_active().await
    }

    async fn wait_active(&self) -> anyhow::Result<()> {
        let deadline = tokio::time::Instant::now() + ACTIVE_WITHIN;
        loop {
            let described = self
                .api
                .dynamodb("DescribeTable", json!({"TableName": self.name}))
                .await?;
            if described["Table"]["TableStatus"] == "ACTIVE" {
                return Ok(());
            }
            if tokio::time::Instant::now() >= deadline {
                bail!("{} does not become active", self.name);
            }
            tokio::time::sleep(POLL_EVERY).await;
        }
    }

    async fn write(&self, client: u32, operation: &str, body: &Value) -> CallOutcome {
        match self.call(client, operation, body).await {
            Ok((status, answer)) => write_reply(status, &answer),
            Err(e) => CallOutcome::Unknown(format!("{e:#}")),
        }
    }

    pub(super) async fn delete(&self, client: u32, key: &str) -> CallOutcome {
        let body = json!({"TableName": self.name, "Key": {"id": {"S": key}}});
        self.write(client, "DeleteItem", &body).await
    }

    async fn rows(&self) -> anyhow::Result<Vec<WriteId>> {
        let items = self.items().await?;
        items
            .iter()
            .filter_map(|(id, _)| id.strip_prefix(ROW))
            .map(|row| Ok(WriteId(row.parse()?)))
            .collect()
    }

    pub(super) async fn items(&self) -> anyhow::Result<Vec<(String, u64)>> {
        let mut rows = Vec::new();
        let mut scan = json!({"TableName": self.name, "ConsistentRead": true});
        loop {
            let page = self.api.dynamodb("Scan", scan.clone()).await?;
            for item in page["Items"].as_array().context("a page has items")? {
                let id = item["id"]["S"].as_str().context("an item has its key")?;
                rows.push((
                    id.to_owned(),
                    value_of(item).context("an item has its number")?,
                ));
            }
            match page.get("LastEvaluatedKey") {
                Some(last) => scan["ExclusiveStartKey"] = last.clone(),
                None => return Ok(rows),
            }
        }
    }

    fn item(&self, key: &str, value: u64) -> Value {
        json!({
            "TableName": self.name,
            "Item": {"id": {"S": key}, "v": {"N": value.to_string()}},
        })
    }
}

/// The numeric value that an item holds.
fn value_of(item: &Value) -> Option<u64> {
    item["v"]["N"].as_str()?.parse().ok()
}

/// A label under which to count an error, without the details that vary between occurrences.
fn named(status: StatusCode, answer: &Value) -> String {
    let code = answer["__type"].as_str().unwrap_or("no code");
    let code = code.rsplit('#').next().unwrap_or(code);
    format!("{} {code}", status.as_u16())
}

fn write_reply(status: StatusCode, answer: &Value) -> CallOutcome {
    let error = named(status, answer);
    if status.is_success() {
        CallOutcome::Done
    } else if error.ends_with("ConditionalCheckFailedException") {
        CallOutcome::Found(value_of(&answer["Item"]))
    } else if status.is_client_error() {
        CallOutcome::Failed(error)
    } else {
        CallOutcome::Unknown(error)
    }
}

impl DrillTable for LiveTable {
    fn create(&self) -> BoxedFuture<'_, anyhow::Result<()>> {
        Box::pin(self.make())
    }

    fn leader_zone(&self) -> BoxedFuture<'_, anyhow::Result<ZoneName>> {
        Box::pin(async move {
            // This catalog read makes sure that the local view already has the table.
            self.region
                .remote
                .catalog()
                .list::<quorate_dynamodb::model::TableRecord>()
                .await?;
            // Retry the query for the partition's leader: it can meet an election, or a leader that is too busy to answer in time.
            let deadline = tokio::time::Instant::now() + TIMEOUT;
            loop {
                if let Some(leader) = self.calls.leader_of(&self.name).await? {
                    return Ok(leader.zone());
                }
                if tokio::time::Instant::now() >= deadline {
                    bail!("no replica of {} leads after {TIMEOUT:?}", self.name);
                }
                tokio::time::sleep(POLL_EVERY).await;
            }
        })
    }

    fn put<'a>(&'a self, client: u32, key: &'a str, value: u64) -> BoxedFuture<'a, CallOutcome> {
        Box::pin(async move { self.write(client, "PutItem", &self.item(key, value)).await })
    }

    fn compare_and_set<'a>(
        &'a self,
        client: u32,
        key: &'a str,
        expected: Option<u64>,
        value: u64,
    ) -> BoxedFuture<'a, CallOutcome> {
        let mut body = self.item(key, value);
        body["ReturnValuesOnConditionCheckFailure"] = json!("ALL_OLD");
        match expected {
            None => body["ConditionExpression"] = json!("attribute_not_exists(id)"),
            Some(expected) => {
                body["ConditionExpression"] = json!("v = :v");
                let expected = expected.to_string();
                body["ExpressionAttributeValues"] = json!({":v": {"N": expected}});
            }
        }
        Box::pin(async move { self.write(client, "PutItem", &body).await })
    }

    fn read<'a>(
        &'a self,
        client: u32,
        key: &'a str,
        freshness: ReadConsistency,
    ) -> BoxedFuture<'a, CallOutcome> {
        Box::pin(async move {
            let body = json!({
                "TableName": self.name,
                "Key": {"id": {"S": key}},
                "ConsistentRead": freshness == ReadConsistency::Strong,
            });
            match self.call(client, "GetItem", &body).await {
                Ok((status, answer)) if status.is_success() => {
                    CallOutcome::Found(value_of(&answer["Item"]))
                }
                Ok((status, answer)) => CallOutcome::Failed(named(status, &answer)),
                Err(e) => CallOutcome::Failed(format!("{e:#}")),
            }
        })
    }

    fn append(&self, client: u32, id: WriteId) -> BoxedFuture<'_, CallOutcome> {
        let mut body = self.item(&format!("{ROW}{}", id.0), id.0);
        body["ConditionExpression"] = json!("attribute_not_exists(id)");
        Box::pin(async move { self.write(client, "PutItem", &body).await })
    }

    fn ledger(&self) -> BoxedFuture<'_, anyhow::Result<Vec<WriteId>>> {
        Box::pin(self.rows())
    }

    fn remove(&self) -> BoxedFuture<'_, anyhow::Result<()>> {
        Box::pin(async move {
            let table = json!({"TableName": self.name});
            self.api.dynamodb("DeleteTable", table).await.map(|_| ())
        })
    }
}
