//! Tests of the DNS server, with queries as resolvers send them.

use std::net::SocketAddr;
use std::time::Duration;

use hickory_proto::op::{Message, Query, ResponseCode};
use hickory_proto::rr::{Name, RecordType};
use quorate_base::Epoch;
use quorate_control::{Catalog, Endpoint, RelayedProtocol, Txn};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpStream, UdpSocket};
use tokio::time::timeout;
use tokio_util::sync::{CancellationToken, DropGuard};

use super::*;
use crate::relay::RelayConfig;

const DEADLINE: Duration = Duration::from_secs(10);
const NAME: &str = "db1.quorate.us-east-1.rds.internal.";

struct DnsFixture {
    catalog: Catalog,
    at: SocketAddr,
    _stop: DropGuard,
}

async fn world(stale_ms: u64, failing_percent: u8) -> DnsFixture {
    let stop = CancellationToken::new();
    let relay = Relay::start(RelayConfig::default(), None, stop.clone()).unwrap();
    let catalog = Catalog::in_memory();
    relay.follow("us-east-1".parse().unwrap(), catalog.view().clone());
    let at = loop {
        let config = DnsConfig {
            listen: "127.0.0.1:0".parse().unwrap(),
            delegated: None,
            stale_ms,
            failing_percent,
        };
        let note = PathBuf::from("/nowhere/names");
        match start(config, &relay, note, &stop).await.unwrap() {
            // The port that was chosen for UDP is already in use for TCP, so try another.
            Err(e) if e.to_string().contains("in use") => {}
            started => break started.unwrap(),
        }
    };
    DnsFixture {
        catalog,
        at,
        _stop: stop.drop_guard(),
    }
}

impl DnsFixture {
    async fn endpoint(&self, id: &str, at: &str) {
        let endpoint = Endpoint {
            at: serde_json::from_str(at).unwrap(),
            targets: Vec::new(),
            epoch: Epoch::FIRST,
            protocol: RelayedProtocol::Opaque,
            cluster: None,
            draining: Vec::new(),
            direct: false,
        };
        let txn = Txn::new().put(id, &endpoint);
        self.catalog.commit(txn).await.unwrap();
    }

    async fn ask(&self, name: &str, kind: RecordType) -> Message {
        let socket = UdpSocket::bind("127.0.0.1:0").await.unwrap();
        let request = question(name, kind);
        socket.send_to(&request, self.at).await.unwrap();
        let mut answer = vec![0; 512];
        let received = timeout(DEADLINE, socket.recv(&mut answer));
        let length = received.await.unwrap().unwrap();
        Message::from_vec(&answer[..length]).unwrap()
    }

    /// Queries the DNS server until `name` resolves to `expected`, or to nothing if `expected` is none.
    async fn until(&self, name: &str, expected: Option<&str>) {
        let answered = async {
            loop {
                let answer = self.ask(name, RecordType::A).await;
                let found = answer.answers.first().map(|record| record.data.to_string());
                if found.as_deref() == expected {
                    return;
                }
            }
        };
        timeout(DEADLINE, answered).await.unwrap();
    }
}

fn question(name: &str, kind: RecordType) -> Vec<u8> {
    let mut message = Message::query();
    message.add_query(Query::query(Name::from_ascii(name).unwrap(), kind));
    message.to_vec().unwrap()
}

#[tokio::test]
async fn names_lead_to_endpoints() {
    let world = world(0, 0).await;
    world.endpoint("rds:db1", "\"127.77.0.9:25432\"").await;
    world.until(NAME, Some("127.77.0.9")).await;
    world.until(&NAME.to_uppercase(), Some("127.77.0.9")).await;
    for (name, kind, code) in [
        (NAME, RecordType::AAAA, ResponseCode::NoError),
        (
            "db2.quorate.us-east-1.rds.internal.",
            RecordType::A,
            ResponseCode::NXDomain,
        ),
        (
            "quorate.us-east-1.rds.internal.",
            RecordType::A,
            ResponseCode::NoError,
        ),
        (
            "us-east-1.cache.internal.",
            RecordType::A,
            ResponseCode::NoError,
        ),
        ("rds.internal.", RecordType::SOA, ResponseCode::NoError),
        ("xrds.internal.", RecordType::A, ResponseCode::Refused),
        ("example.com.", RecordType::A, ResponseCode::Refused),
    ] {
        let answer = world.ask(name, kind).await;
        assert_eq!(answer.metadata.response_code, code, "{name} {kind}");
        assert!(answer.answers.is_empty(), "{name} {kind}");
    }
    let gone = Txn::new().discard::<Endpoint>("rds:db1");
    world.catalog.commit(gone).await.unwrap();
    world.until(NAME, None).await;
}

#[tokio::test]
async fn questions_come_by_tcp_too_and_rubbish_ends_the_connection() {
    let world = world(0, 0).await;
    world.endpoint("rds:db1", "25432").await;
    world.until(NAME, Some("127.0.0.1")).await;
    let mut stream = TcpStream::connect(world.at).await.unwrap();
    let request = question(NAME, RecordType::A);
    for _ in 0..2 {
        stream
            .write_u16(request.len().try_into().unwrap())
            .await
            .unwrap();
        stream.write_all(&request).await.unwrap();
        let length = stream.read_u16().await.unwrap();
        let mut answer = vec![0; length.into()];
        stream.read_exact(&mut answer).await.unwrap();
        assert_eq!(Message::from_vec(&answer).unwrap().answers.len(), 1);
    }
    stream.write_all(&[0, 3, 1, 2, 3]).await.unwrap();
    assert_eq!(
        timeout(DEADLINE, stream.read(&mut [0]))
            .await
            .unwrap()
            .unwrap(),
        0
    );
    // Malformed datagrams get no response, and the server still answers the next valid query.
    let socket = UdpSocket::bind("127.0.0.1:0").await.unwrap();
    for rubbish in [&b""[..], b"\0", &[0xff; 600]] {
        socket.send_to(rubbish, world.at).await.unwrap();
    }
    world.until(NAME, Some("127.0.0.1")).await;
}

#[tokio::test]
async fn answers_are_behind_or_fail_where_that_is_wanted() {
    let behind = world(300, 0).await;
    behind.endpoint("rds:db1", "\"127.77.0.1:25432\"").await;
    behind.until(NAME, Some("127.77.0.1")).await;
    let moved = std::time::Instant::now();
    behind.endpoint("rds:db1", "\"127.77.0.2:25432\"").await;
    behind.until(NAME, Some("127.77.0.2")).await;
    assert!(moved.elapsed() >= Duration::from_millis(300));
    let answer = world(0, 100).await.ask(NAME, RecordType::A).await;
    assert_eq!(answer.metadata.response_code, ResponseCode::ServFail);
}
