//! Reserving and binding ports.

use super::*;

#[tokio::test]
async fn a_busy_port_is_answered_with_one_of_the_range() {
    let world = world(|_| {}, None);
    let wanted = world.port_beyond;
    let busy = TcpListener::bind(("127.0.0.1", wanted)).await.unwrap();
    let first = world.reserve(wanted).unwrap();
    assert_ne!(first, wanted);
    let second = world.reserve(first).unwrap();
    assert_ne!(second, first);
    drop(busy);
    assert_eq!(world.reserve(wanted), Some(wanted));
    // Eight ports of the range are still free.
    for _ in 0..8 {
        assert!(world.reserve(0).is_some());
    }
    assert_eq!(world.reserve(0), None);
}

#[tokio::test]
async fn a_port_that_is_taken_is_free_at_another_address() {
    let own: [IpAddr; 2] = ["127.77.0.1", "127.77.0.2"].map(|host| host.parse().unwrap());
    let world = world(|c| c.own_addresses = own.to_vec(), None);
    let busy = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let port = busy.local_addr().unwrap().port();
    let given = [(); 2].map(|()| world.relay.reserve(port.into()).unwrap());
    assert_eq!(given.map(|at| at.host), own.map(Some));
    assert_eq!(given.map(|at| at.port), [port; 2]);
    // An endpoint that moves to another port keeps its IP address.
    let other = given[1].with_port(port - 1);
    assert_eq!(world.relay.reserve(other), Some(other));
    // Once the port is taken on every address, a port from the range is given instead.
    assert_ne!(world.reserve(port), Some(port));
    let database = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let endpoint = Endpoint {
        at: given[0],
        targets: vec![database.local_addr().unwrap()],
        epoch: Epoch(1),
        protocol: RelayedProtocol::Opaque,
        cluster: None,
        draining: Vec::new(),
        direct: false,
    };
    let txn = Txn::new().put(ID, &endpoint);
    world.catalog.commit(txn).await.unwrap();
    let mut client = TcpStream::connect((own[0], port)).await.unwrap();
    client.write_all(b"x").await.unwrap();
    expect(&mut accepted(&database).await, b"x").await;
}

#[tokio::test]
async fn a_reservation_that_nobody_claims_ends() {
    let world = world(|c| c.reservation_ms = 100, None);
    let unclaimed = world.reserve(0).unwrap();
    assert!(std::net::TcpListener::bind(("127.0.0.1", unclaimed)).is_err());
    let free = || std::net::TcpListener::bind(("127.0.0.1", unclaimed)).is_ok();
    until("the port is free", free).await;
}

#[tokio::test]
async fn a_port_taken_at_start_is_bound_once_it_is_free() {
    let world = world(|_| {}, None);
    let thief = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let port = thief.local_addr().unwrap().port();
    let database = TcpListener::bind("127.0.0.1:0").await.unwrap();
    world
        .set(port, Some(database.local_addr().unwrap()), 1)
        .await;
    until("seen", || !world.relay.endpoints().is_empty()).await;
    assert!(!world.relay.endpoints()[0].listening);
    // The port stays reserved for its endpoint, whether or not it is bound.
    assert_ne!(world.reserve(port), Some(port));
    drop(thief);
    let listens = || world.relay.endpoints().iter().any(|e| e.listening);
    until("listens", listens).await;
    let mut client = client(port).await;
    client.write_all(b"x").await.unwrap();
    expect(&mut accepted(&database).await, b"x").await;
}
