//! The test fixture: a region with an in-memory catalog, and helpers that call its API.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;
use http::{HeaderMap, Method};
use quorate_base::{AccountId, UnixMillis};
use quorate_control::Catalog;
use quorate_region::transport::RpcClient;
use quorate_region::{CertificateAuthority, InitialRegionLayout, ProcessTlsIdentity};
use quorate_wire::service::{AuthenticatedApiCall, AwsService};
use serde_json::{Value, json};

use crate::api::{DynamoDbRegion, DynamoDbService, EmptyTableStats};
use crate::controller::{ReplicaPlacer, decide_table};
use crate::model::{PartitionRecord, PartitionState, TableNumberCounters, TableRecord};
use crate::routing::{PartitionClient, RoutingTable};
use crate::throttle::GatewayPrefetchedCapacity;

/// The test fixture: the DynamoDB service and its in-memory catalog.
pub(super) struct ApiFixture {
    service: DynamoDbService,
    pub(super) catalog: Catalog,
}

impl ApiFixture {
    pub(super) fn new() -> ApiFixture {
        let catalog = Catalog::in_memory();
        let region = DynamoDbRegion {
            usage: Arc::default(),
            kinesis_failure: None,
            tables_per_key: false,
            scales_writes: |_, _, _| false,
            numbering: Default::default(),
            links: quorate_control::CrossRegionCaller::new(catalog.view().clone()),
            name: "us-east-1".parse().unwrap(),
            catalog: catalog.clone(),
            calls: Arc::new(calls(&catalog)),
            figures: Arc::new(EmptyTableStats),
            limits: GatewayPrefetchedCapacity::default(),
            is_for_tests: false,
        };
        ApiFixture {
            service: DynamoDbService::new([region]),
            catalog,
        }
    }

    /// Status and body of the answer to a call with these bytes.
    pub(super) async fn raw(&self, operation: &str, body: impl Into<Bytes>) -> (u16, Value) {
        let mut headers = HeaderMap::new();
        let target = format!("DynamoDB_20120810.{operation}");
        headers.insert("x-amz-target", target.parse().unwrap());
        let call = AuthenticatedApiCall {
            region: "us-east-1".parse().unwrap(),
            account: AccountId::default(),
            access_key: "AKIATEST".into(),
            request_id: "request-1".into(),
            method: Method::POST,
            target: "/".into(),
            headers,
            body: body.into(),
            decoded: Default::default(),
        };
        let response = self.service.call(call).await;
        let body = serde_json::from_slice(response.body()).unwrap();
        (response.status().as_u16(), body)
    }

    /// The answer to a call that succeeds.
    pub(super) async fn ok(&self, operation: &str, body: Value) -> Value {
        let (status, answer) = self.raw(operation, body.to_string()).await;
        assert_eq!(status, 200, "{operation} {body}: {answer}");
        answer
    }

    /// Code and message of the answer to a call that is refused.
    pub(super) async fn refused(&self, operation: &str, body: Value) -> (String, String) {
        let (status, answer) = self.raw(operation, body.to_string()).await;
        assert_eq!(status, 400, "{operation} {body}: {answer}");
        let code = answer["__type"].as_str().unwrap();
        let code = code.rsplit('#').next().unwrap().to_owned();
        let message = answer.get("message").or(answer.get("Message"));
        let message = message.and_then(Value::as_str).unwrap_or_default();
        (code, message.to_owned())
    }

    /// The message of a `ValidationException`.
    pub(super) async fn invalid(&self, operation: &str, body: Value) -> String {
        let (code, message) = self.refused(operation, body.clone()).await;
        assert_eq!(code, "ValidationException", "{operation} {body}: {message}");
        message
    }

    /// Simulates the table controller and the nodes, until all pending table changes are complete.
    pub(super) async fn settle(&self) {
        let region: quorate_base::RegionName = "us-east-1".parse().unwrap();
        let alive: Vec<_> = ['a', 'b', 'c'].map(|z| region.zone(z).node(1)).into();
        for _ in 0..20 {
            let mut quiet = true;
            for table in self.catalog.list::<TableRecord>().await.unwrap() {
                let all = self.catalog.list::<PartitionRecord>().await.unwrap();
                let placement = ReplicaPlacer::new(&alive, all.iter().map(|p| &p.record));
                let own: Vec<_> = all
                    .into_iter()
                    .filter(|p| p.record.table == table.record.number)
                    .collect();
                let later = UnixMillis(UnixMillis::now().0 + 10_000);
                let decision = decide_table(&table, &own, &placement, later);
                if !decision.is_empty() {
                    quiet = false;
                    let counter = self.catalog.read(TableNumberCounters::ID).await.unwrap();
                    let txn = decision.txn(&table, counter.as_ref());
                    self.catalog.commit(txn).await.unwrap();
                }
            }
            self.serve().await;
            if quiet {
                return;
            }
        }
        panic!("the controller does not come to rest");
    }

    /// Marks all partitions as serving, with every index backfilled.
    async fn serve(&self) {
        for partition in self.catalog.list::<PartitionRecord>().await.unwrap() {
            let mut record = partition.record.clone();
            record.state = PartitionState::Serving;
            record.backfilled = (1..30)
                .map(crate::model::IndexNumber)
                .collect::<BTreeSet<_>>();
            let txn = quorate_control::Txn::new().replace(&partition, &record);
            self.catalog.commit(txn).await.unwrap();
        }
    }

    /// Creates a table, and runs the controller until it is active.
    pub(super) async fn table(&self, body: Value) -> String {
        let name = body["TableName"].as_str().unwrap().to_owned();
        self.ok("CreateTable", body).await;
        self.settle().await;
        name
    }

    /// Calls `DescribeTable`, and returns the table's description.
    pub(super) async fn describe(&self, name: &str) -> Value {
        let answer = self.ok("DescribeTable", json!({ "TableName": name })).await;
        answer["Table"].clone()
    }
}

/// A partition client that routes by the catalog. No nodes run in these tests.
fn calls(catalog: &Catalog) -> PartitionClient {
    let map = InitialRegionLayout {
        region: "us-east-1".parse().unwrap(),
        nodes: Vec::new(),
    };
    let ca = CertificateAuthority::create(&map.region).unwrap();
    let identity = ProcessTlsIdentity::for_gateway(&ca, &map, "gateway-1").unwrap();
    let caller = Arc::new(RpcClient::new(&identity).unwrap());
    PartitionClient::new(caller, Arc::new(RoutingTable::new(catalog.view().clone())))
}

/// Builds a `CreateTable` request for an on-demand table with the partition key `a`. The fields of `more` override it, and a null
/// removes a field.
pub(super) fn simple(more: Value) -> Value {
    let mut body = json!({
        "TableName": "orders",
        "AttributeDefinitions": [{ "AttributeName": "a", "AttributeType": "S" }],
        "KeySchema": [{ "AttributeName": "a", "KeyType": "HASH" }],
        "BillingMode": "PAY_PER_REQUEST",
    });
    merge(&mut body, more);
    body
}

/// Puts the fields of `more` into `body`.
pub(super) fn merge(body: &mut Value, more: Value) {
    for (name, value) in more.as_object().unwrap().clone() {
        if value.is_null() {
            body.as_object_mut().unwrap().remove(&name);
        } else {
            body[name] = value;
        }
    }
}

/// Builds `AttributeDefinitions` that give each of these names the string type.
pub(super) fn attributes(names: &[&str]) -> Value {
    let one = |name: &&str| json!({ "AttributeName": name, "AttributeType": "S" });
    names.iter().map(one).collect()
}

/// Builds a key schema from text such as `a b|c`. Names before the bar are partition keys, and those after it sort keys.
pub(super) fn keys(text: &str) -> Value {
    let (hash, range) = text.split_once('|').unwrap_or((text, ""));
    let one =
        |role: &'static str| move |name: &str| json!({ "AttributeName": name, "KeyType": role });
    let hash = hash.split_whitespace().map(one("HASH"));
    hash.chain(range.split_whitespace().map(one("RANGE")))
        .collect()
}

/// Builds the definition of a secondary index that projects all attributes.
pub(super) fn index(name: &str, key: &str) -> Value {
    json!({ "IndexName": name, "KeySchema": keys(key), "Projection": { "ProjectionType": "ALL" } })
}
