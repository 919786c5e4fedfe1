//! Load for a DynamoDB endpoint, Quorate's or another's: signed requests over keep-alive connections, one in flight on each.
//!
//! Prints one line of JSON: operations a second, latency by percentile, failures. `bench/dynamodb.py` runs it. The
//! credentials come from `AWS_ACCESS_KEY_ID` and `AWS_SECRET_ACCESS_KEY`.

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use anyhow::{Context, bail};
use bytes::Bytes;
use clap::{Parser, ValueEnum};
use http::{HeaderMap, HeaderValue, Method, Request};
use http_body_util::{BodyExt, Full};
use hyper::client::conn::http1::{self, SendRequest};
use hyper_util::rt::TokioIo;
use rand::RngExt;
use serde_json::json;
use tokio::net::TcpStream;

use quorate_base::UnixMillis;
use quorate_wire::sigv4::{
    CredentialScope, SecretAccessKey, SignatureTimestamp, SignedRequest, sign,
};

/// The operation to benchmark.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum BenchmarkOperation {
    /// PutItem of a random item.
    Put,
    /// GetItem with ConsistentRead.
    GetStrong,
    /// GetItem without ConsistentRead.
    GetEventual,
    /// An `UpdateItem` that adds to a counter, always in the same item.
    UpdateHot,
    /// UpdateItem ADD on random counters.
    UpdateMany,
    /// Query of the first 20 items of a collection.
    Query,
    /// The baseline: STS GetCallerIdentity, which returns a constant after the signature check.
    Floor,
}

#[derive(Debug, Parser)]
struct LoadGeneratorArgs {
    /// The host and port of the DynamoDB endpoint.
    #[arg(long)]
    endpoint: SocketAddr,
    #[arg(long, default_value = "us-east-1")]
    region: String,
    /// Requests a second over all connections; without it as many as are answered.
    #[arg(long)]
    rate: Option<std::num::NonZeroU32>,
    /// The table: partition key `pk` (S), sort key `sk` (N).
    #[arg(long, default_value = "bench")]
    table: String,
    #[arg(long, value_enum)]
    op: BenchmarkOperation,
    /// Connections, each with one request under way.
    #[arg(long, default_value_t = 16)]
    connections: usize,
    /// Seconds to measure, after one second of warm-up.
    #[arg(long, default_value_t = 5)]
    seconds: u64,
    /// The number of items in the table, in item collections of 20.
    #[arg(long, default_value_t = 10_000)]
    items: u64,
    /// Bytes of an item's payload.
    #[arg(long, default_value_t = 1_000)]
    bytes: usize,
    /// Fills the table instead of measuring: writes every item once, in order, and exits.
    #[arg(long)]
    fill: bool,
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> anyhow::Result<()> {
    let arguments = std::sync::Arc::new(LoadGeneratorArgs::parse());
    let begin = Instant::now() + Duration::from_secs(u64::from(!arguments.fill));
    let end = begin + Duration::from_secs(arguments.seconds);
    let mut clients = tokio::task::JoinSet::new();
    for at in 0..arguments.connections {
        let arguments = arguments.clone();
        clients.spawn(async move {
            let mut client = LoadGeneratorConnection::connect(&arguments).await?;
            client.run(&arguments, at as u64, begin, end).await
        });
    }
    let mut micros = Vec::new();
    let mut failed = 0;
    while let Some(joined) = clients.join_next().await {
        let (of_client, failures) = joined??;
        micros.extend(of_client);
        failed += failures;
    }
    micros.sort_unstable();
    let elapsed = if arguments.fill {
        begin.elapsed().as_secs_f64()
    } else {
        end.duration_since(begin).as_secs_f64()
    };
    let percentile = |p: usize| {
        let at = (micros.len() * p / 1_000).min(micros.len().saturating_sub(1));
        micros.get(at).map_or(0.0, |us| f64::from(*us) / 1_000.0)
    };
    #[allow(clippy::print_stdout, clippy::cast_precision_loss)]
    {
        let line = json!({
            "per_second": micros.len() as f64 / elapsed, "failed": failed,
            "p50_ms": percentile(500), "p90_ms": percentile(900), "p99_ms": percentile(990),
            "p999_ms": percentile(999), "worst_ms": percentile(1_000),
        });
        println!("{line}");
    }
    Ok(())
}

/// One connection.
struct LoadGeneratorConnection {
    connection: SendRequest<Full<Bytes>>,
    host: HeaderValue,
    access_key: String,
    secret: SecretAccessKey,
}

impl LoadGeneratorConnection {
    async fn connect(arguments: &LoadGeneratorArgs) -> anyhow::Result<LoadGeneratorConnection> {
        let stream = TcpStream::connect(arguments.endpoint).await?;
        stream.set_nodelay(true)?;
        let (connection, driver) = http1::handshake(TokioIo::new(stream)).await?;
        tokio::spawn(driver);
        Ok(LoadGeneratorConnection {
            connection,
            host: HeaderValue::from_str(&arguments.endpoint.to_string())?,
            access_key: std::env::var("AWS_ACCESS_KEY_ID").context("AWS_ACCESS_KEY_ID")?,
            secret: SecretAccessKey::new(std::env::var("AWS_SECRET_ACCESS_KEY")?),
        })
    }

    /// Sends requests until the deadline. Returns the measured latencies in microseconds, and the number of failures.
    async fn run(
        &mut self,
        arguments: &LoadGeneratorArgs,
        client: u64,
        begin: Instant,
        end: Instant,
    ) -> anyhow::Result<(Vec<u32>, u64)> {
        let mut micros = Vec::new();
        let mut failed = 0;
        let mut next = client;
        let started = tokio::time::Instant::now();
        loop {
            if let Some(rate) = arguments.rate {
                tokio::time::sleep_until(started + Duration::from_secs(next) / rate.get()).await;
            }
            let sent_at = Instant::now();
            let over = if arguments.fill {
                next >= arguments.items
            } else {
                sent_at >= end
            };
            if over {
                return Ok((micros, failed));
            }
            let item = if arguments.fill {
                next
            } else {
                rand::rng().random_range(0..arguments.items)
            };
            next += arguments.connections as u64;
            let op = if arguments.fill {
                BenchmarkOperation::Put
            } else {
                arguments.op
            };
            let good = self.ask(op, arguments, item).await?;
            if sent_at >= begin || arguments.fill {
                if good {
                    micros.push(u32::try_from(sent_at.elapsed().as_micros()).unwrap_or(u32::MAX));
                } else {
                    failed += 1;
                }
            }
        }
    }

    async fn ask(
        &mut self,
        op: BenchmarkOperation,
        arguments: &LoadGeneratorArgs,
        item: u64,
    ) -> anyhow::Result<bool> {
        let (service, target, body) = question(op, arguments, item);
        let at = SignatureTimestamp::from_unix_seconds(i64::try_from(UnixMillis::now().0 / 1_000)?);
        let date = at.to_basic();
        let mut headers = HeaderMap::new();
        headers.insert("host", self.host.clone());
        headers.insert("x-amz-date", HeaderValue::from_str(&date)?);
        let content = if op == BenchmarkOperation::Floor {
            "application/x-www-form-urlencoded"
        } else {
            "application/x-amz-json-1.0"
        };
        headers.insert("content-type", HeaderValue::from_static(content));
        if let Some(target) = target {
            headers.insert("x-amz-target", HeaderValue::from_str(&target)?);
        }
        let scope = CredentialScope {
            access_key: self.access_key.clone(),
            day: date[..8].to_owned(),
            region: arguments.region.clone(),
            service: service.to_owned(),
        };
        let request = SignedRequest {
            method: &Method::POST,
            target: "/",
            headers: &headers,
            body: body.as_bytes(),
        };
        let authorization = sign(&request, &scope, at, &self.secret)
            .map_err(|e| anyhow::anyhow!("cannot sign: {e:?}"))?;
        headers.insert("authorization", HeaderValue::from_str(&authorization)?);
        let mut request = Request::post("/").body(Full::new(Bytes::from(body)))?;
        *request.headers_mut() = headers;
        self.connection.ready().await?;
        let response = self.connection.send_request(request).await?;
        let status = response.status();
        let answer = response.into_body().collect().await?.to_bytes();
        if status.is_client_error() {
            bail!("{status}: {}", String::from_utf8_lossy(&answer));
        }
        Ok(status.is_success())
    }
}

/// The service, the target header and the body of a request.
fn question(
    op: BenchmarkOperation,
    arguments: &LoadGeneratorArgs,
    item: u64,
) -> (&'static str, Option<String>, String) {
    let table = &arguments.table;
    let key = json!({"pk": {"S": format!("c{}", item / 20)}, "sk": {"N": (item % 20).to_string()}});
    let counter = |pk: String| {
        json!({
            "TableName": table, "Key": {"pk": {"S": pk}, "sk": {"N": "0"}},
            "UpdateExpression": "ADD n :one", "ExpressionAttributeValues": {":one": {"N": "1"}},
        })
    };
    let (name, body) = match op {
        BenchmarkOperation::Put => {
            let mut whole = key;
            // Use a random payload: an identical put changes nothing, and a repeated letter compresses too well.
            let mut noise = vec![0; arguments.bytes / 2];
            rand::rng().fill(&mut noise[..]);
            whole["payload"] = json!({"S": hex::encode(noise)});
            ("PutItem", json!({"TableName": table, "Item": whole}))
        }
        BenchmarkOperation::GetStrong => (
            "GetItem",
            json!({"TableName": table, "Key": key, "ConsistentRead": true}),
        ),
        BenchmarkOperation::GetEventual => ("GetItem", json!({"TableName": table, "Key": key})),
        BenchmarkOperation::UpdateHot => ("UpdateItem", counter(String::from("hot"))),
        BenchmarkOperation::UpdateMany => ("UpdateItem", counter(format!("counter{item}"))),
        BenchmarkOperation::Query => (
            "Query",
            json!({
                "TableName": table, "KeyConditionExpression": "pk = :pk", "Limit": 20,
                "ExpressionAttributeValues": {":pk": {"S": format!("c{}", item / 20)}},
            }),
        ),
        BenchmarkOperation::Floor => {
            let form = "Action=GetCallerIdentity&Version=2011-06-15";
            return ("sts", None, form.to_owned());
        }
    };
    let target = format!("DynamoDB_20120810.{name}");
    ("dynamodb", Some(target), body.to_string())
}
