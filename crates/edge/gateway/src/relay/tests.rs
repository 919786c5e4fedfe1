//! Tests of the TCP relay, with real loopback sockets and an in-memory catalog of endpoints.

mod ports;

mod connection_limits;

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use quorate_base::{Epoch, RegionName};
use quorate_control::{
    BoxedFuture, CacheDiscoveryNodeList, Catalog, Endpoint, EndpointAllocator, RelayedProtocol, Txn,
};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc;
use tokio::time::timeout;
use tokio_util::sync::{CancellationToken, DropGuard};

use super::postgres_readiness::GREETING;
use super::{PostgresCancelRouter, Relay, RelayConfig, RelayStatsSnapshot};

const DEADLINE: Duration = Duration::from_secs(20);
const ID: &str = "rds:orders";

/// The number of ports in each test's private block: one that locks the block, the relay's port range, and one free port.
const BLOCK: u16 = 12;

struct RelayFixture {
    relay: Relay,
    port_beyond: u16,
    catalog: Catalog,
    _stop: DropGuard,
}

type RecordedCancelRequest = (String, RegionName, SocketAddr, Vec<u8>);

struct RecordingCancelHandler(mpsc::UnboundedSender<RecordedCancelRequest>);

impl PostgresCancelRouter for RecordingCancelHandler {
    fn deliver<'a>(
        &'a self,
        endpoint_id: &'a str,
        region: &'a RegionName,
        target: SocketAddr,
        packet: Vec<u8>,
    ) -> BoxedFuture<'a, ()> {
        let delivered = (endpoint_id.to_owned(), region.clone(), target, packet);
        self.0.send(delivered).unwrap();
        Box::pin(std::future::ready(()))
    }
}

fn region() -> RegionName {
    "us-east-1".parse().unwrap()
}

/// Claims a block of ports that no other test has, in any process, until this process ends. Returns its first port.
fn own_block() -> u16 {
    let (first, held) = (21_000..30_000)
        .step_by(BLOCK.into())
        .find_map(|first| {
            let held = std::net::TcpListener::bind(("127.0.0.1", first)).ok()?;
            Some((first, held))
        })
        .expect("a free block of ports");
    // Keep the block locked for good: a relay that is shutting down may still hold its ports.
    std::mem::forget(held);
    first
}

fn world(
    change: impl FnOnce(&mut RelayConfig),
    cancels: Option<Arc<dyn PostgresCancelRouter>>,
) -> RelayFixture {
    let held = own_block();
    let first = held + 1;
    let port_beyond = held + BLOCK - 1;
    let mut config = RelayConfig {
        port_first: first,
        port_last: first + 9,
        wait_ms: 20_000,
        connect_pause_ms: 5,
        bind_pause_max_ms: 100,
        ..RelayConfig::default()
    };
    change(&mut config);
    let stop = CancellationToken::new();
    let relay = Relay::start(config, cancels, stop.clone()).unwrap();
    let catalog = Catalog::in_memory();
    relay.follow(region(), catalog.view().clone());
    RelayFixture {
        relay,
        port_beyond,
        catalog,
        _stop: stop.drop_guard(),
    }
}

impl RelayFixture {
    async fn set(&self, port: u16, target: Option<SocketAddr>, epoch: u64) {
        self.set_as(RelayedProtocol::Opaque, port, target, epoch)
            .await;
    }

    async fn set_as(
        &self,
        protocol: RelayedProtocol,
        port: u16,
        target: Option<SocketAddr>,
        epoch: u64,
    ) {
        let endpoint = Endpoint {
            at: port.into(),
            targets: target.into_iter().collect(),
            epoch: Epoch(epoch),
            protocol,
            cluster: None,
            draining: Vec::new(),
            direct: false,
        };
        let txn = Txn::new().put(ID, &endpoint);
        self.catalog.commit(txn).await.unwrap();
    }

    async fn set_targets(&self, port: u16, targets: &[SocketAddr]) {
        let endpoint = Endpoint {
            at: port.into(),
            targets: targets.to_vec(),
            epoch: Epoch(1),
            protocol: RelayedProtocol::Opaque,
            cluster: None,
            draining: Vec::new(),
            direct: false,
        };
        self.catalog
            .commit(Txn::new().put(ID, &endpoint))
            .await
            .unwrap();
    }

    /// Reserves an endpoint's address, and returns its port if it is on the shared IP address.
    fn reserve(&self, wanted: u16) -> Option<u16> {
        let at = self.relay.reserve(wanted.into())?;
        assert_eq!(at.host, None);
        Some(at.port)
    }

    /// An endpoint in front of a fresh listener that plays the database.
    async fn endpoint(&self, protocol: RelayedProtocol) -> (u16, TcpListener) {
        let database = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let port = self.reserve(0).unwrap();
        let at = database.local_addr().unwrap();
        self.set_as(protocol, port, Some(at), 1).await;
        (port, database)
    }

    async fn until(&self, what: &str, holds: impl Fn(RelayStatsSnapshot) -> bool) {
        until(what, || holds(self.relay.stats())).await;
    }
}

/// Accepts connections as a mock PostgreSQL server, filtering out the relay's readiness probes.
fn sessions(database: TcpListener) -> mpsc::UnboundedReceiver<TcpStream> {
    let (sender, receiver) = mpsc::unbounded_channel();
    tokio::spawn(async move {
        while let Ok((mut stream, _)) = database.accept().await {
            let sender = sender.clone();
            tokio::spawn(async move {
                let mut first = [0; GREETING.len()];
                let seen = stream.peek(&mut first).await.unwrap_or_default();
                if first[..seen] == *GREETING {
                    // The prober may have disconnected.
                    let _ = stream.write_all(b"R\0\0\0\x17").await;
                } else if seen > 0 {
                    let _ = sender.send(stream);
                }
            });
        }
    });
    receiver
}

async fn until(what: &str, holds: impl Fn() -> bool) {
    let waiting = async {
        while !holds() {
            tokio::time::sleep(Duration::from_millis(2)).await;
        }
    };
    timeout(DEADLINE, waiting)
        .await
        .unwrap_or_else(|_| panic!("never: {what}"));
}

async fn client(port: u16) -> TcpStream {
    TcpStream::connect(("127.0.0.1", port)).await.unwrap()
}

async fn accepted(database: &TcpListener) -> TcpStream {
    timeout(DEADLINE, database.accept())
        .await
        .unwrap()
        .unwrap()
        .0
}

async fn expect(stream: &mut TcpStream, bytes: &[u8]) {
    let mut read = vec![0; bytes.len()];
    timeout(DEADLINE, stream.read_exact(&mut read))
        .await
        .unwrap()
        .unwrap();
    assert_eq!(read, bytes);
}

/// Waits for the end of a connection; true when nothing came before it.
async fn ended(stream: &mut TcpStream) -> bool {
    let mut rest = Vec::new();
    // A connection reset also counts as closed.
    let _ = timeout(DEADLINE, stream.read_to_end(&mut rest))
        .await
        .expect("hangs");
    rest.is_empty()
}

#[tokio::test]
async fn bytes_flow_both_ways_and_a_half_close_is_passed_on() {
    let world = world(|_| {}, None);
    let (port, database) = world.endpoint(RelayedProtocol::Opaque).await;
    let mut client = client(port).await;
    let mut server = accepted(&database).await;
    client.write_all(b"question").await.unwrap();
    expect(&mut server, b"question").await;
    client.shutdown().await.unwrap();
    assert!(ended(&mut server).await);
    server.write_all(b"answer after the end").await.unwrap();
    drop(server);
    expect(&mut client, b"answer after the end").await;
    assert!(ended(&mut client).await);
    world.until("closed", |stats| stats.open == 0).await;
    let stats = world.relay.stats();
    assert_eq!((stats.to_target_bytes, stats.to_client_bytes), (8, 20));
    assert_eq!((stats.opened, stats.cuts), (1, 0));
}

#[tokio::test]
async fn a_reader_that_stops_stops_the_writer() {
    const TOTAL: u64 = 256 * 1024 * 1024;
    let world = world(|_| {}, None);
    let (port, database) = world.endpoint(RelayedProtocol::Opaque).await;
    let mut client = client(port).await;
    let mut server = accepted(&database).await;
    let writing = tokio::spawn(async move {
        let block: Vec<u8> = (0..=255).cycle().take(1 << 20).collect();
        for _ in 0..TOTAL >> 20 {
            server.write_all(&block).await.unwrap();
        }
    });
    // Once the kernel's buffers are full, the relay must stop carrying bytes, although the writer has more.
    let mut carried = 0;
    loop {
        tokio::time::sleep(Duration::from_millis(100)).await;
        let now = world.relay.stats().to_client_bytes;
        if now == carried && now > 0 {
            break;
        }
        carried = now;
    }
    assert!(
        carried < TOTAL / 4,
        "{carried} bytes were taken from a writer nobody reads"
    );
    let mut total = 0u64;
    let mut buffer = vec![0; 1 << 16];
    loop {
        let read = timeout(DEADLINE, client.read(&mut buffer))
            .await
            .unwrap()
            .unwrap();
        if read == 0 {
            break;
        }
        for (index, byte) in buffer[..read].iter().enumerate().step_by(997) {
            assert_eq!(u64::from(*byte), (total + index as u64) % 256);
        }
        total += read as u64;
    }
    assert_eq!(total, TOTAL);
    writing.await.unwrap();
}

#[tokio::test]
async fn a_change_of_epoch_cuts_what_hangs_on_the_old_target() {
    let world = world(|_| {}, None);
    let (port, old) = world.endpoint(RelayedProtocol::Opaque).await;
    let mut before = client(port).await;
    let mut server = accepted(&old).await;
    before.write_all(b"x").await.unwrap();
    expect(&mut server, b"x").await;

    world.set(port, None, 2).await;
    assert!(ended(&mut before).await);
    assert!(ended(&mut server).await);
    let mut waiting = client(port).await;
    waiting.write_all(b"early").await.unwrap();
    world.until("waits", |stats| stats.waits == 1).await;

    let new = TcpListener::bind("127.0.0.1:0").await.unwrap();
    world.set(port, Some(new.local_addr().unwrap()), 2).await;
    let mut server = accepted(&new).await;
    expect(&mut server, b"early").await;
    // The same address at another epoch counts as another database server, so the connection is cut.
    world.set(port, Some(new.local_addr().unwrap()), 3).await;
    assert!(ended(&mut waiting).await);
    world.until("closed", |stats| stats.open == 0).await;
    assert_eq!(world.relay.stats().cuts, 2);
    assert_eq!(world.relay.endpoints()[0].epoch, Epoch(3));
}

#[tokio::test]
async fn a_target_that_refuses_is_tried_until_it_takes_the_connection() {
    let world = world(|_| {}, None);
    let (port, database) = world.endpoint(RelayedProtocol::Opaque).await;
    let at = database.local_addr().unwrap();
    drop(database);
    let mut client = client(port).await;
    client.write_all(b"hello").await.unwrap();
    world.until("waits", |stats| stats.waits == 1).await;
    let database = TcpListener::bind(at).await.unwrap();
    expect(&mut accepted(&database).await, b"hello").await;
}

#[tokio::test]
async fn a_wait_without_a_target_has_an_end() {
    let world = world(|c| c.wait_ms = 150, None);
    let (port, _database) = world.endpoint(RelayedProtocol::Opaque).await;
    world.set(port, None, 2).await;
    let turned = || world.relay.endpoints().iter().any(|e| e.epoch == Epoch(2));
    until("turned", turned).await;
    assert!(ended(&mut client(port).await).await);
    world
        .until("counted", |s| s.wait_timeouts == 1 && s.open == 0)
        .await;
}

#[tokio::test]
async fn an_endpoint_that_goes_cuts_its_connections_and_frees_its_port() {
    let world = world(|_| {}, None);
    let (port, database) = world.endpoint(RelayedProtocol::Opaque).await;
    let mut client = client(port).await;
    let _server = accepted(&database).await;
    world
        .catalog
        .commit(Txn::new().discard::<Endpoint>(ID))
        .await
        .unwrap();
    assert!(ended(&mut client).await);
    let free = || std::net::TcpListener::bind(("127.0.0.1", port)).is_ok();
    until("the port is free", free).await;
    assert!(world.relay.endpoints().is_empty());
}

#[tokio::test]
async fn a_session_connects_only_after_postgresql_has_recovered() {
    const RECOVERING: &[u8] = b"E\0\0\0\x0cC57P03\0\0";
    const ASKS_FOR_PASSWORD: &[u8] = b"R\0\0\0\x17";
    const SSL_REQUEST: &[u8] = &[0, 0, 0, 8, 4, 210, 22, 47];
    let world = world(|c| c.connect_ms = 20_000, None);
    let (port, database) = world.endpoint(RelayedProtocol::Postgres).await;
    let mut client = client(port).await;
    client.write_all(SSL_REQUEST).await.unwrap();
    for answer in [RECOVERING, ASKS_FOR_PASSWORD] {
        let mut probe = accepted(&database).await;
        expect(&mut probe, GREETING).await;
        probe.write_all(answer).await.unwrap();
    }
    expect(&mut accepted(&database).await, SSL_REQUEST).await;
}

#[tokio::test]
async fn a_cancel_request_goes_to_its_handler_and_not_to_the_database() {
    let (sender, mut receiver) = mpsc::unbounded_channel();
    let world = world(|_| {}, Some(Arc::new(RecordingCancelHandler(sender))));
    let (port, database) = world.endpoint(RelayedProtocol::Postgres).await;
    let packet = [0, 0, 0, 16, 4, 210, 22, 46, 0, 0, 1, 2, 3, 4, 5, 6];
    let mut canceller = client(port).await;
    canceller.set_nodelay(true).unwrap();
    for part in packet.chunks(5) {
        canceller.write_all(part).await.unwrap();
    }
    let delivered = timeout(DEADLINE, receiver.recv()).await.unwrap().unwrap();
    let target = database.local_addr().unwrap();
    assert_eq!(
        delivered,
        (ID.to_owned(), region(), target, packet.to_vec())
    );
    assert!(ended(&mut canceller).await);
    // The relay connected to the server before it saw the cancel request. That connection must have carried no bytes, or it would
    // appear first here.
    let mut sessions = sessions(database);

    let mut session = client(port).await;
    let ssl_request = [0, 0, 0, 8, 4, 210, 22, 47];
    session.write_all(&ssl_request).await.unwrap();
    let mut server = sessions.recv().await.unwrap();
    expect(&mut server, &ssl_request).await;
    server.write_all(b"S").await.unwrap();
    expect(&mut session, b"S").await;
    assert_eq!(world.relay.stats().cancels, 1);
}

#[tokio::test]
async fn connections_are_spread_and_only_those_to_a_target_that_went_are_cut() {
    let world = world(|_| {}, None);
    let one = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let two = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let at_one = one.local_addr().unwrap();
    let at_two = two.local_addr().unwrap();
    let port = world.reserve(0).unwrap();
    world.set_targets(port, &[at_one, at_two]).await;
    let mut clients = [client(port).await, client(port).await];
    let mut to_one = accepted(&one).await;
    let mut to_two = accepted(&two).await;
    to_one.write_all(b"1").await.unwrap();
    to_two.write_all(b"2").await.unwrap();
    let mut seen = Vec::new();
    for client in &mut clients {
        seen.push(client.read_u8().await.unwrap());
    }
    world.set_targets(port, &[at_two]).await;
    for (client, seen) in clients.iter_mut().zip(&seen) {
        if *seen == b'1' {
            assert!(ended(client).await);
        } else {
            client.write_all(b"still here").await.unwrap();
            expect(&mut to_two, b"still here").await;
        }
    }
    seen.sort_unstable();
    assert_eq!(seen, b"12");
    assert_eq!(world.relay.stats().cuts, 1);
}

#[tokio::test]
async fn a_configuration_endpoint_lists_the_nodes_and_relays_other_commands() {
    let world = world(|_| {}, None);
    let (port, node) = world.endpoint(RelayedProtocol::Memcached).await;
    let at = node.local_addr().unwrap();
    let report = async |version| {
        let endpoint = Endpoint {
            at: port.into(),
            targets: vec![at],
            epoch: Epoch(1),
            protocol: RelayedProtocol::Memcached,
            cluster: Some(CacheDiscoveryNodeList {
                version,
                nodes: vec![at],
                names: Vec::new(),
            }),
            draining: Vec::new(),
            direct: false,
        };
        world
            .catalog
            .commit(Txn::new().put(ID, &endpoint))
            .await
            .unwrap();
    };
    report(1).await;
    let mut client = client(port).await;
    let mut server = accepted(&node).await;
    for version in [1, 2] {
        report(version).await;
        let body = format!("{version}\n{0}|{0}|{1}\n", at.ip(), at.port());
        let answer = format!("CONFIG cluster 0 {}\r\n{body}\r\nEND\r\n", body.len());
        // The relay picks up the record asynchronously, so poll until it has.
        let reported = async {
            loop {
                client
                    .write_all(b"get a\r\nconfig get cluster\r\n")
                    .await
                    .unwrap();
                expect(&mut server, b"get a\r\nmn\r\n").await;
                server.write_all(b"END\r\nMN\r\n").await.unwrap();
                expect(&mut client, b"END\r\n").await;
                let mut got = vec![0; answer.len()];
                client.read_exact(&mut got).await.unwrap();
                if got == answer.as_bytes() {
                    return;
                }
            }
        };
        timeout(DEADLINE, reported).await.unwrap();
    }
}
