//! Tests of RPCs between a region's processes, and from outsiders.

// Tests may unwrap: a panic fails the test.
#![allow(clippy::unwrap_used)]

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use quorate_base::{NodeId, RegionName};
use quorate_region::transport::{
    AuthenticatedRpcCaller, RpcClient, RpcError, RpcRouter, RpcServer,
};
use quorate_region::{
    CertificateAuthority, InitialRegionLayout, NodeContactInfo, ProcessRole, ProcessTlsIdentity,
};

const TIMEOUT: Duration = Duration::from_secs(5);

fn region() -> (InitialRegionLayout, NodeId) {
    let region: RegionName = "us-east-1".parse().unwrap();
    let id = region.zone('a').node(1);
    let address: SocketAddr = "127.0.0.1:0".parse().unwrap();
    (
        InitialRegionLayout {
            region,
            nodes: vec![NodeContactInfo {
                id: id.clone(),
                address,
                voter: true,
            }],
        },
        id,
    )
}

async fn start(identity: &ProcessTlsIdentity) -> SocketAddr {
    start_with(identity, RpcRouter::default()).await
}

async fn start_with(identity: &ProcessTlsIdentity, router: RpcRouter) -> SocketAddr {
    start_at("127.0.0.1:0".parse().unwrap(), identity, router).await
}

async fn start_at(
    at: SocketAddr,
    identity: &ProcessTlsIdentity,
    mut router: RpcRouter,
) -> SocketAddr {
    let listener = std::net::TcpListener::bind(at).unwrap();
    let address = listener.local_addr().unwrap();
    drop(listener);
    let server = RpcServer::bind(address, identity).await.unwrap();
    router.on("double", |_: AuthenticatedRpcCaller, n: u64| async move {
        Ok(n * 2)
    });
    router.on("fail", |_: AuthenticatedRpcCaller, (): ()| async move {
        Err::<(), _>(String::from("no"))
    });
    router.on(
        "whoami",
        |who: AuthenticatedRpcCaller, node: NodeId| async move { Ok(who.is_node(&node)) },
    );
    tokio::spawn(server.serve(router));
    address
}

#[tokio::test]
async fn processes_of_a_region_call_each_other() {
    let (map, node) = region();
    let ca = CertificateAuthority::create(&map.region).unwrap();
    let identity = ProcessTlsIdentity::for_node(&ca, &map, &node).unwrap();
    let address = start(&identity).await;

    let gateway = ProcessTlsIdentity::for_gateway(&ca, &map, "gateway-1").unwrap();
    let caller =
        RpcClient::new(&ProcessTlsIdentity::from_token(&gateway.token().0).unwrap()).unwrap();
    let answer: u64 = caller
        .call(&node, address, "double", &21_u64, TIMEOUT)
        .await
        .unwrap();
    assert_eq!(answer, 42);
    let refused = caller
        .call::<_, ()>(&node, address, "fail", &(), TIMEOUT)
        .await;
    assert_eq!(
        refused,
        Err(RpcError::Refused {
            node: node.clone(),
            why: String::from("no")
        })
    );
    let is_node: bool = caller
        .call(&node, address, "whoami", &node, TIMEOUT)
        .await
        .unwrap();
    assert!(!is_node, "a gateway is not the node");
    let own = RpcClient::new(&identity).unwrap();
    assert!(
        own.call::<_, bool>(&node, address, "whoami", &node, TIMEOUT)
            .await
            .unwrap()
    );
}

#[tokio::test]
async fn a_process_without_the_regions_certificate_gets_nothing() {
    let (map, node) = region();
    let ca = CertificateAuthority::create(&map.region).unwrap();
    let identity = ProcessTlsIdentity::for_node(&ca, &map, &node).unwrap();
    let address = start(&identity).await;

    let other_ca = CertificateAuthority::create(&map.region).unwrap();
    let stranger = ProcessTlsIdentity::for_node(&other_ca, &map, &node).unwrap();
    let caller = RpcClient::new(&stranger).unwrap();
    assert!(
        caller
            .call::<_, u64>(&node, address, "double", &21_u64, TIMEOUT)
            .await
            .is_err()
    );

    // A certificate from the right CA but of another region is recognized by its name.
    let elsewhere = InitialRegionLayout {
        region: "eu-west-1".parse().unwrap(),
        ..map.clone()
    };
    let foreign = ProcessTlsIdentity::for_gateway(&ca, &elsewhere, "gateway-1").unwrap();
    let caller = RpcClient::new(&foreign).unwrap();
    assert!(
        caller
            .call::<_, u64>(&node, address, "double", &21_u64, TIMEOUT)
            .await
            .is_err()
    );
}

#[tokio::test]
async fn a_neighbour_gets_only_what_is_offered_to_neighbours() {
    let (map, node) = region();
    let ca = CertificateAuthority::create(&map.region).unwrap();
    let mut router = RpcRouter::default();
    router.on("whence", |who: AuthenticatedRpcCaller, (): ()| async move {
        Ok(who.neighbour().cloned())
    });
    router.offer_to_neighbours("whence");
    let address = start_with(
        &ProcessTlsIdentity::for_node(&ca, &map, &node).unwrap(),
        router,
    )
    .await;
    let other: RegionName = "eu-west-1".parse().unwrap();
    let caller = RpcClient::new(
        &ProcessTlsIdentity::issue(&ca, &map, ProcessRole::Neighbour(other.clone()), 1).unwrap(),
    )
    .unwrap();
    assert_eq!(
        caller.call(&node, address, "whence", &(), TIMEOUT).await,
        Ok(Some(other))
    );
    let refused = caller
        .call::<_, u64>(&node, address, "double", &21_u64, TIMEOUT)
        .await;
    assert!(
        matches!(refused, Err(RpcError::Refused { .. })),
        "{refused:?}"
    );
}

#[test]
fn a_damaged_token_is_refused_and_shows_nothing() {
    let (map, node) = region();
    let ca = CertificateAuthority::create(&map.region).unwrap();
    let identity = ProcessTlsIdentity::for_node(&ca, &map, &node).unwrap();
    let token = identity.token().0;
    assert!(ProcessTlsIdentity::from_token(&token[..token.len() / 2]).is_err());
    assert!(ProcessTlsIdentity::from_token("hello").is_err());
    assert!(!format!("{identity:?}").contains("PRIVATE"));
}

#[test]
fn an_identity_file_is_for_its_owner_alone() {
    use std::os::unix::fs::PermissionsExt;
    let (map, node) = region();
    let ca = CertificateAuthority::create(&map.region).unwrap();
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("identity");
    ProcessTlsIdentity::for_node(&ca, &map, &node)
        .unwrap()
        .save(&path)
        .unwrap();
    assert_eq!(
        std::fs::metadata(&path).unwrap().permissions().mode() & 0o777,
        0o600
    );
    assert_eq!(ProcessTlsIdentity::load(&path).unwrap().map, map);
}

/// Starts a node with `router`'s methods besides the usual test methods. Returns its id, an RPC client of its region, and its
/// address.
async fn pair(router: RpcRouter) -> (NodeId, RpcClient, SocketAddr) {
    let (map, node) = region();
    let ca = CertificateAuthority::create(&map.region).unwrap();
    let identity = ProcessTlsIdentity::for_node(&ca, &map, &node).unwrap();
    let address = start_with(&identity, router).await;
    (node, RpcClient::new(&identity).unwrap(), address)
}

#[tokio::test]
async fn calls_on_one_connection_do_not_wait_for_each_other() {
    let mut router = RpcRouter::default();
    router.on("never", |_: AuthenticatedRpcCaller, (): ()| {
        std::future::pending::<Result<(), String>>()
    });
    router.on(
        "echo",
        |_: AuthenticatedRpcCaller, bytes: Vec<u8>| async move { Ok(bytes) },
    );
    let (node, caller, address) = pair(router).await;
    let mut never = std::pin::pin!(caller.call::<_, ()>(&node, address, "never", &(), TIMEOUT));
    let sizes = [0, 1, 1_000, 100_000, 3 << 20];
    let echoes = sizes.map(|size| {
        let node = &node;
        let caller = &caller;
        async move {
            let sent = vec![7; size];
            let got: Vec<u8> = caller
                .call(node, address, "echo", &sent, TIMEOUT)
                .await
                .unwrap();
            assert!(got == sent, "{size} bytes came back as {}", got.len());
        }
    });
    let echoes = async {
        for echo in echoes {
            echo.await;
        }
    };
    tokio::select! {
        answer = &mut never => panic!("answered: {answer:?}"),
        () = echoes => {}
    }
}

#[tokio::test]
async fn a_call_that_nobody_waits_for_is_ended_there() {
    struct TestHandlerDropCounter(Arc<AtomicUsize>);
    impl Drop for TestHandlerDropCounter {
        fn drop(&mut self) {
            self.0.fetch_sub(1, Ordering::SeqCst);
        }
    }
    let running = Arc::new(AtomicUsize::new(0));
    let mut router = RpcRouter::default();
    let counted = running.clone();
    router.on("never", move |_: AuthenticatedRpcCaller, (): ()| {
        counted.fetch_add(1, Ordering::SeqCst);
        let held = TestHandlerDropCounter(counted.clone());
        async move {
            let _held = held;
            std::future::pending::<Result<(), String>>().await
        }
    });
    let (node, caller, address) = pair(router).await;
    let timeout = Duration::from_millis(200);
    let answer = caller
        .call::<_, ()>(&node, address, "never", &(), timeout)
        .await;
    assert!(
        matches!(answer, Err(RpcError::NoAnswer { .. })),
        "{answer:?}"
    );
    until(|| running.load(Ordering::SeqCst) == 0).await;
}

#[tokio::test]
async fn an_answer_that_will_not_come_is_not_waited_for() {
    let mut router = RpcRouter::default();
    router.on("panic", |_: AuthenticatedRpcCaller, (): ()| async move {
        if true {
            panic!("as a broken handler does");
        }
        Ok(())
    });
    let (node, caller, address) = pair(router).await;
    let answer = caller
        .call::<_, ()>(&node, address, "panic", &(), TIMEOUT)
        .await;
    assert!(
        matches!(answer, Err(RpcError::NoAnswer { .. })),
        "{answer:?}"
    );
    let answer: u64 = caller
        .call(&node, address, "double", &4_u64, TIMEOUT)
        .await
        .unwrap();
    assert_eq!(answer, 8, "the connection goes on");
    let unknown = caller
        .call::<_, ()>(&node, address, "unknown", &(), TIMEOUT)
        .await;
    assert!(
        matches!(unknown, Err(RpcError::Refused { .. })),
        "{unknown:?}"
    );
}

#[tokio::test]
async fn a_connection_that_broke_is_made_again() {
    let (map, node) = region();
    let ca = CertificateAuthority::create(&map.region).unwrap();
    let identity = ProcessTlsIdentity::for_node(&ca, &map, &node).unwrap();
    let (process, address) = process(&identity, "127.0.0.1:0".parse().unwrap()).await;
    let caller = RpcClient::new(&identity).unwrap();
    let double = async || {
        caller
            .call::<_, u64>(&node, address, "double", &4_u64, TIMEOUT)
            .await
    };
    assert_eq!(double().await, Ok(8));
    process.shutdown_background();
    until_async(async || matches!(double().await, Err(RpcError::Unreachable { .. }))).await;
    let (again, _) = self::process(&identity, address).await;
    until_async(async || double().await == Ok(8)).await;
    again.shutdown_background();
}

/// Starts a test node on its own tokio runtime. Dropping the runtime closes all of the node's connections, as a process exit does.
async fn process(
    identity: &ProcessTlsIdentity,
    at: SocketAddr,
) -> (tokio::runtime::Runtime, SocketAddr) {
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .worker_threads(1)
        .enable_all()
        .build()
        .unwrap();
    let identity = identity.clone();
    let started = runtime.spawn(async move { start_at(at, &identity, RpcRouter::default()).await });
    (runtime, started.await.unwrap())
}

async fn until(done: impl Fn() -> bool) {
    until_async(async || done()).await;
}

async fn until_async(done: impl AsyncFn() -> bool) {
    let waiting = async {
        while !done().await {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    };
    tokio::time::timeout(TIMEOUT, waiting)
        .await
        .expect("it takes too long");
}

#[tokio::test]
async fn on_one_host_calls_leave_tls_once_both_sides_have_proven_themselves() {
    let mut router = RpcRouter::default();
    router.on(
        "echo",
        |_: AuthenticatedRpcCaller, text: String| async move { Ok(text) },
    );
    let (node, caller, address) = pair(router).await;
    let carried = Arc::new(AtomicUsize::new(0));
    let forwarded = forward(address, carried.clone()).await;
    let text = "x".repeat(1 << 20);
    for _ in 0..2 {
        let answer = caller.call::<_, String>(&node, forwarded, "echo", &text, TIMEOUT);
        assert_eq!(answer.await.unwrap(), text);
    }
    // The test proxy counts the forwarded bytes only once their connection has closed.
    until(|| carried.load(Ordering::SeqCst) > 0).await;
    let carried = carried.load(Ordering::SeqCst);
    assert!(carried < 1 << 16, "{carried} bytes went over TLS");
}

/// Starts a TCP proxy to `to` that counts the forwarded bytes in `carried`. Returns the proxy's address.
async fn forward(to: SocketAddr, carried: Arc<AtomicUsize>) -> SocketAddr {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    tokio::spawn(async move {
        while let Ok((mut near, _)) = listener.accept().await {
            let mut far = tokio::net::TcpStream::connect(to).await.unwrap();
            let carried = carried.clone();
            tokio::spawn(async move {
                // Either side may close the forwarded connection.
                if let Ok((up, down)) = tokio::io::copy_bidirectional(&mut near, &mut far).await {
                    carried.fetch_add(usize::try_from(up + down).unwrap(), Ordering::SeqCst);
                }
            });
        }
    });
    address
}

#[tokio::test(flavor = "multi_thread")]
async fn a_lane_skips_a_late_answer_and_reports_a_refusal() {
    let (release, released) = std::sync::mpsc::channel();
    let mut router = RpcRouter::default();
    let released = std::sync::Mutex::new(released);
    router.on("block", move |who: AuthenticatedRpcCaller, (): ()| {
        assert!(who.is_on_lane());
        std::future::ready(Ok::<u64, _>(released.lock().unwrap().recv().unwrap()))
    });
    let (node, caller, address) = pair(router).await;
    let mut lane = caller.open_lane(&node, address).await.unwrap();
    let now = std::time::Instant::now();
    lane.ask("block", &()).unwrap();
    assert_eq!(lane.answer::<u64>(now).unwrap(), None);
    release.send(7).unwrap();
    lane.ask("double", &21_u64).unwrap();
    assert_eq!(lane.answer(now + TIMEOUT).unwrap(), Some(42_u64));
    lane.ask("fail", &()).unwrap();
    assert_eq!(
        lane.answer::<()>(now + TIMEOUT).unwrap_err().to_string(),
        "no"
    );
    caller.set_muted(true);
    lane.ask("double", &1_u64).unwrap_err();
}
