//! Tests of the relay's connection limits, and of its timeout for silent clients.

use super::*;

#[tokio::test]
async fn connections_beyond_the_bound_are_closed() {
    let world = world(|c| c.connections_max = 1, None);
    let (port, database) = world.endpoint(RelayedProtocol::Opaque).await;
    let _first = client(port).await;
    let _server = accepted(&database).await;
    assert!(ended(&mut client(port).await).await);
    assert_eq!(world.relay.stats().refused, 1);
}

#[tokio::test]
async fn one_endpoint_leaves_connections_to_the_others() {
    let world = world(|c| c.files_max = 18, None);
    let (port, _database) = world.endpoint(RelayedProtocol::Opaque).await;
    let mut held = Vec::new();
    for _ in 0..12 {
        held.push(client(port).await);
    }
    let all_counted = |stats: RelayStatsSnapshot| stats.opened + stats.refused == 12;
    world.until("each is taken or refused", all_counted).await;
    let stats = world.relay.stats();
    assert_eq!((stats.opened, stats.refused), (5, 7));
}

#[tokio::test]
async fn a_client_of_postgresql_that_says_nothing_is_let_go() {
    let world = world(|c| c.first_byte_ms = 50, None);
    let (port, _database) = world.endpoint(RelayedProtocol::Postgres).await;
    assert!(ended(&mut client(port).await).await);
    assert_eq!(world.relay.stats().wait_timeouts, 1);
}

#[tokio::test]
async fn a_client_over_the_limit_gets_its_engines_error() {
    let world = world(|c| c.connections_max = 1, None);
    let (port, _database) = world.endpoint(RelayedProtocol::Postgres).await;
    let _held = client(port).await;
    let mut refused = client(port).await;
    let mut said = Vec::new();
    let read = refused.read_to_end(&mut said);
    timeout(DEADLINE, read).await.unwrap().unwrap();
    let length = u32::from_be_bytes(*said[1..].first_chunk().unwrap());
    assert_eq!((said[0], length as usize), (b'E', said.len() - 1));
    assert!(said.windows(5).any(|part| part == b"53300"));
}
