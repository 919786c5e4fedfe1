//! Tests of the API listener over real sockets, with one service that echoes its requests.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use bytes::Bytes;
use http::{HeaderMap, HeaderValue, Method, Response, StatusCode};
use quorate_base::{AccountId, UnixMillis};
use quorate_control::{Catalog, Txn};
use quorate_iam::{AdminAccessKeyRecord, Authorizer, PolicyEnforcementMode};
use quorate_wire::error::ApiRequestRejection;
use quorate_wire::service::{ApiResponseFuture, AuthenticatedApiCall, AwsService};
use quorate_wire::sigv4::{
    CredentialScope, SecretAccessKey, SignatureTimestamp, SignedRequest, sign,
};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::sync::Notify;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

use super::{ApiBackendSwitch, ApiBackends, FrontDoor, FrontDoorConfig, MetricsPage};
use crate::aws_forwarding::AwsCallForwarder;

const SECRET: &str = "wJalrXUtnFEMI/K7MDENG+bPxRfiCYEXAMPLEKEY";
const DEADLINE: Duration = Duration::from_secs(20);

async fn gate() -> Arc<Authorizer> {
    let key = AdminAccessKeyRecord {
        secret: SECRET.into(),
        account: AccountId::default(),
        created_at: UnixMillis::now(),
    };
    let catalog = Catalog::in_memory();
    catalog
        .commit(Txn::new().insert("AKIDEXAMPLE", &key))
        .await
        .unwrap();
    Authorizer::start(
        vec![("us-east-1".parse().unwrap(), catalog)],
        PolicyEnforcementMode::Enforce,
        false,
        None,
    )
}

#[derive(Default)]
struct EchoService {
    calls: AtomicUsize,
    entered: Notify,
    leave: Notify,
}

impl AwsService for EchoService {
    fn signing_name(&self) -> &'static str {
        "rds"
    }

    fn recognises(&self, headers: &HeaderMap) -> bool {
        headers.contains_key("x-echo")
    }

    fn call(&self, call: AuthenticatedApiCall) -> ApiResponseFuture<'_> {
        self.calls.fetch_add(1, Ordering::Relaxed);
        Box::pin(async move {
            match call.target.as_str() {
                "/panic" => panic!("asked to"),
                "/wait" => {
                    self.entered.notify_one();
                    self.leave.notified().await;
                }
                _ => {}
            }
            let text = format!("{} {} {}", call.region, call.account, call.target);
            Response::new(Bytes::from([text.as_bytes(), b" ", &call.body].concat()))
        })
    }

    fn refuse(&self, _: &str, error: &ApiRequestRejection) -> Response<Bytes> {
        let mut response = Response::new(Bytes::from(format!("echo refuses: {}", error.code)));
        *response.status_mut() = error.status;
        response
    }
}

struct FakeMetricsPage;

impl MetricsPage for FakeMetricsPage {
    fn render(&self) -> String {
        String::from("quorate_up 1\n")
    }
}

struct TestFrontDoor {
    at: SocketAddr,
    echo: Arc<EchoService>,
    stop: CancellationToken,
    ended: tokio::task::JoinHandle<()>,
}

async fn start_listener(change: impl FnOnce(&mut FrontDoorConfig)) -> TestFrontDoor {
    let mut config = FrontDoorConfig {
        listen: "127.0.0.1:0".parse().unwrap(),
        ..FrontDoorConfig::default()
    };
    change(&mut config);
    let echo = Arc::new(EchoService::default());
    let services = [Arc::clone(&echo) as Arc<dyn AwsService>];
    let forwarder = AwsCallForwarder::new(Default::default(), &AccountId::default());
    let mut backends = ApiBackends::new(services, gate().await, Arc::new(forwarder));
    backends.metrics = Some(Arc::new(FakeMetricsPage));
    let switch = Arc::new(ApiBackendSwitch::default());
    switch.connect(backends);
    switch.set_ready();
    let listener = FrontDoor::bind(config, switch).await.unwrap();
    let at = listener.local_addr().unwrap();
    let stop = CancellationToken::new();
    let ended = tokio::spawn(listener.run(stop.clone()));
    TestFrontDoor {
        at,
        echo,
        stop,
        ended,
    }
}

/// The bytes of a signed POST.
fn signed(service: &str, target: &str, body: &str) -> String {
    let at =
        SignatureTimestamp::from_unix_seconds(i64::try_from(UnixMillis::now().0 / 1000).unwrap());
    let date = at.to_basic();
    let mut headers = HeaderMap::new();
    headers.insert("host", HeaderValue::from_static("localhost"));
    headers.insert("x-amz-date", HeaderValue::from_str(&date).unwrap());
    let request = SignedRequest {
        method: &Method::POST,
        target,
        headers: &headers,
        body: body.as_bytes(),
    };
    let scope = CredentialScope {
        access_key: String::from("AKIDEXAMPLE"),
        day: date[..8].to_owned(),
        region: String::from("us-east-1"),
        service: service.to_owned(),
    };
    let authorization = sign(&request, &scope, at, &SecretAccessKey::new(SECRET)).unwrap();
    format!(
        "POST {target} HTTP/1.1\r\nhost: localhost\r\nx-amz-date: {date}\r\nauthorization: \
         {authorization}\r\ncontent-length: {}\r\n\r\n{body}",
        body.len()
    )
}

impl TestFrontDoor {
    async fn open(&self) -> TcpStream {
        TcpStream::connect(self.at).await.unwrap()
    }

    /// Sends bytes and reads one answer.
    async fn ask(&self, request: &str) -> (StatusCode, String) {
        let mut stream = self.open().await;
        stream.write_all(request.as_bytes()).await.unwrap();
        answer(&mut stream).await
    }
}

/// Reads one answer; its head is returned in front of its body.
async fn answer(stream: &mut TcpStream) -> (StatusCode, String) {
    let mut head = Vec::new();
    let reading = async {
        while !head.ends_with(b"\r\n\r\n") {
            head.push(stream.read_u8().await.unwrap());
        }
        let text = String::from_utf8(head).unwrap().to_ascii_lowercase();
        let length = text.split("content-length: ").nth(1).unwrap();
        let length = length.split("\r\n").next().unwrap().parse().unwrap();
        let mut body = vec![0; length];
        stream.read_exact(&mut body).await.unwrap();
        let status = text.split(' ').nth(1).unwrap().parse().unwrap();
        (status, text + &String::from_utf8(body).unwrap())
    };
    timeout(DEADLINE, reading).await.unwrap()
}

/// Waits until the other side has closed.
async fn closed(stream: &mut TcpStream) {
    let mut rest = Vec::new();
    // A connection reset also counts as closed.
    let _ = timeout(DEADLINE, stream.read_to_end(&mut rest))
        .await
        .unwrap();
}

#[tokio::test]
async fn a_signed_request_reaches_its_service() {
    let listener = start_listener(|_| {}).await;
    let (status, text) = listener.ask(&signed("rds", "/?a=b", "Action=X")).await;
    assert_eq!(status, StatusCode::OK);
    assert!(
        text.contains("us-east-1 123456789012 /?a=b Action=X"),
        "{text}"
    );
    assert!(text.contains("x-amzn-requestid: "));
}

#[tokio::test]
async fn nothing_without_a_good_signature_reaches_a_service() {
    let listener = start_listener(|_| {}).await;
    let good = signed("rds", "/", "Action=X");
    let (status, text) = listener.ask(&good.replace("Action=X", "Action=Y")).await;
    assert_eq!(status, StatusCode::FORBIDDEN);
    assert!(
        text.ends_with("echo refuses: SignatureDoesNotMatch"),
        "{text}"
    );
    let (_, text) = listener
        .ask(&good.replace("AKIDEXAMPLE", "AKIDOTHER"))
        .await;
    assert!(
        text.ends_with("echo refuses: InvalidClientTokenId"),
        "{text}"
    );
    let unsigned = "POST / HTTP/1.1\r\nhost: x\r\ncontent-length: 0\r\n\r\n";
    let (status, text) = listener.ask(unsigned).await;
    assert_eq!(status, StatusCode::FORBIDDEN);
    assert!(
        text.contains("<Code>MissingAuthenticationToken</Code>"),
        "{text}"
    );
    let recognised = "POST / HTTP/1.1\r\nhost: x\r\nx-echo: 1\r\ncontent-length: 0\r\n\r\n";
    let (status, text) = listener.ask(recognised).await;
    assert_eq!(status, StatusCode::FORBIDDEN);
    assert!(
        text.ends_with("echo refuses: MissingAuthenticationToken"),
        "{text}"
    );
    assert_eq!(listener.echo.calls.load(Ordering::Relaxed), 0);
}

#[tokio::test]
async fn a_browser_may_ask_whether_a_page_may_call() {
    let listener = start_listener(|_| {}).await;
    let preflight = "OPTIONS / HTTP/1.1\r\nhost: x\r\norigin: http://app.example\r\n\
        access-control-request-method: POST\r\naccess-control-request-headers: x-amz-target\r\n\r\n";
    let (status, text) = listener.ask(preflight).await;
    assert_eq!(status, StatusCode::OK);
    for header in [
        "access-control-allow-origin: *",
        "access-control-allow-methods: post",
        "access-control-allow-headers: x-amz-target",
        "access-control-max-age: 172800",
    ] {
        assert!(text.contains(header), "{header} in {text}");
    }
    let call = signed("rds", "/", "").replacen("host:", "origin: http://app.example\r\nhost:", 1);
    let (status, text) = listener.ask(&call).await;
    assert_eq!(status, StatusCode::OK);
    assert!(text.contains("access-control-allow-origin: *"), "{text}");
    assert_eq!(listener.echo.calls.load(Ordering::Relaxed), 1);
}

#[tokio::test]
async fn a_service_that_is_not_here_is_a_clear_error() {
    let listener = start_listener(|_| {}).await;
    let (status, text) = listener.ask(&signed("s3", "/", "")).await;
    assert_eq!(status, StatusCode::BAD_REQUEST);
    assert!(text.contains("does not offer the service s3"), "{text}");
}

#[tokio::test]
async fn local_pages_need_no_signature() {
    let listener = start_listener(|_| {}).await;
    for (path, expected) in [
        ("/health", "{\"status\":\"ok\"}"),
        ("/metrics", "quorate_up 1"),
    ] {
        let (status, text) = listener
            .ask(&format!("GET {path} HTTP/1.1\r\nhost: x\r\n\r\n"))
            .await;
        assert_eq!(status, StatusCode::OK);
        assert!(text.contains(expected), "{text}");
    }
    let (status, _) = listener
        .ask("GET /?Action=X HTTP/1.1\r\nhost: x\r\n\r\n")
        .await;
    assert_eq!(status, StatusCode::FORBIDDEN);
}

#[tokio::test]
async fn pipelined_requests_are_answered_in_order() {
    let listener = start_listener(|_| {}).await;
    let mut stream = listener.open().await;
    let both = signed("rds", "/1", "one") + &signed("rds", "/2", "two");
    stream.write_all(both.as_bytes()).await.unwrap();
    assert!(answer(&mut stream).await.1.ends_with("/1 one"));
    assert!(answer(&mut stream).await.1.ends_with("/2 two"));
}

#[tokio::test]
async fn a_body_beyond_the_bound_is_refused_announced_or_not() {
    let listener = start_listener(|c| c.body_bytes_max = 1000).await;
    let announced = "POST / HTTP/1.1\r\nhost: x\r\ncontent-length: 1001\r\n\r\n";
    assert_eq!(
        listener.ask(announced).await.0,
        StatusCode::PAYLOAD_TOO_LARGE
    );
    let chunk = "a".repeat(1001);
    let chunked = format!(
        "POST / HTTP/1.1\r\nhost: x\r\ntransfer-encoding: chunked\r\n\r\n3e9\r\n{chunk}\r\n0\r\n\r\n"
    );
    assert_eq!(
        listener.ask(&chunked).await.0,
        StatusCode::PAYLOAD_TOO_LARGE
    );
}

#[tokio::test]
async fn bodies_that_find_no_space_are_put_off() {
    let listener = start_listener(|c| {
        (c.body_bytes_max, c.bodies_bytes_max) = (1000, 1000);
        c.body_bytes_free = 0;
        c.body_timeout_ms = 300;
    })
    .await;
    let mut first = listener.open().await;
    let wait = signed("rds", "/wait", &"a".repeat(900));
    first.write_all(wait.as_bytes()).await.unwrap();
    timeout(DEADLINE, listener.echo.entered.notified())
        .await
        .unwrap();
    let (status, _) = listener.ask(&signed("rds", "/", &"b".repeat(200))).await;
    assert_eq!(status, StatusCode::SERVICE_UNAVAILABLE);
    listener.echo.leave.notify_one();
    assert_eq!(answer(&mut first).await.0, StatusCode::OK);
}

#[tokio::test]
async fn bodies_that_do_not_end_hold_up_no_others() {
    let listener =
        start_listener(|c| (c.body_bytes_max, c.bodies_bytes_max) = (1 << 20, 1 << 20)).await;
    let mut endless = Vec::new();
    for head in [
        "content-length: 1048576",
        "transfer-encoding: chunked",
        "content-length: 900000",
    ] {
        let mut stream = listener.open().await;
        let head = format!("POST / HTTP/1.1\r\nhost: x\r\n{head}\r\n\r\n4\r\nbody");
        stream.write_all(head.as_bytes()).await.unwrap();
        endless.push(stream);
    }
    let call = signed("rds", "/", &"b".repeat(100_000));
    let (status, _) = timeout(DEADLINE / 4, listener.ask(&call)).await.unwrap();
    assert_eq!(status, StatusCode::OK);
}

#[tokio::test]
async fn connections_that_say_nothing_keep_nobody_out() {
    let listener = start_listener(|c| c.connections_max = 8).await;
    // Open a connection that has made a signed call and is then idle, like one in a client's connection pool.
    let mut pooled = listener.open().await;
    let call = signed("rds", "/", "Action=X");
    pooled.write_all(call.as_bytes()).await.unwrap();
    assert_eq!(answer(&mut pooled).await.0, StatusCode::OK);
    // A connection with a request in progress.
    let mut waiting = listener.open().await;
    let wait = signed("rds", "/wait", "");
    waiting.write_all(wait.as_bytes()).await.unwrap();
    listener.echo.entered.notified().await;
    let mut silent = Vec::new();
    for number in 0..40 {
        let mut stream = listener.open().await;
        if number % 2 == 0 {
            stream.write_all(b"GET /health HTTP/1.1\r\n").await.unwrap();
        }
        silent.push(stream);
    }
    let health = "GET /health HTTP/1.1\r\nhost: x\r\n\r\n";
    let (status, _) = timeout(DEADLINE / 4, listener.ask(health)).await.unwrap();
    assert_eq!(status, StatusCode::OK);
    pooled.write_all(call.as_bytes()).await.unwrap();
    assert_eq!(answer(&mut pooled).await.0, StatusCode::OK);
    listener.echo.leave.notify_one();
    assert_eq!(answer(&mut waiting).await.0, StatusCode::OK);
    closed(&mut silent[0]).await;
}

#[tokio::test]
async fn one_more_than_can_be_answered_is_refused_at_once() {
    let listener = start_listener(|c| c.connections_max = 2).await;
    let mut answered = Vec::new();
    for _ in 0..2 {
        let mut stream = listener.open().await;
        let call = signed("rds", "/wait", "");
        stream.write_all(call.as_bytes()).await.unwrap();
        listener.echo.entered.notified().await;
        answered.push(stream);
    }
    let call = signed("rds", "/", &"b".repeat(100_000));
    let (status, body) = timeout(DEADLINE / 4, listener.ask(&call)).await.unwrap();
    assert_eq!(status, StatusCode::SERVICE_UNAVAILABLE);
    assert!(body.contains("Too many connections"), "{body}");
    for stream in &mut answered {
        listener.echo.leave.notify_one();
        assert_eq!(answer(stream).await.0, StatusCode::OK);
    }
}

#[tokio::test]
async fn a_connection_whose_first_byte_does_not_come_is_closed() {
    let listener = start_listener(|c| c.first_byte_timeout_ms = 100).await;
    closed(&mut listener.open().await).await;
}

#[tokio::test]
async fn oversized_headers_are_refused() {
    let listener = start_listener(|c| c.header_bytes_max = 8192).await;
    let long = format!(
        "GET / HTTP/1.1\r\nhost: x\r\na: {}\r\n\r\n",
        "a".repeat(20_000)
    );
    let (status, _) = listener.ask(&long).await;
    assert_eq!(status, StatusCode::REQUEST_HEADER_FIELDS_TOO_LARGE);
    let many = format!(
        "GET / HTTP/1.1\r\nhost: x\r\n{}\r\n",
        "a: b\r\n".repeat(200)
    );
    let (status, _) = listener.ask(&many).await;
    assert_eq!(status, StatusCode::REQUEST_HEADER_FIELDS_TOO_LARGE);
}

#[tokio::test]
async fn slow_clients_get_an_error_and_are_closed() {
    let listener = start_listener(|c| (c.header_timeout_ms, c.body_timeout_ms) = (200, 200)).await;
    for begun in [
        "POST / HTTP/1.1\r\nhost: ",
        "POST / HTTP/1.1\r\nhost: x\r\ncontent-length: 5\r\n\r\nab",
    ] {
        let mut stream = listener.open().await;
        stream.write_all(begun.as_bytes()).await.unwrap();
        let (status, text) = answer(&mut stream).await;
        assert_eq!(status, StatusCode::REQUEST_TIMEOUT);
        assert!(text.contains("<Code>RequestTimeout</Code>"), "{text}");
        closed(&mut stream).await;
    }
    let mut silent = listener.open().await;
    closed(&mut silent).await;
}

#[tokio::test]
async fn malformed_requests_get_a_400() {
    let listener = start_listener(|_| {}).await;
    for request in [
        "nonsense\r\n\r\n",
        "GET / HTTP/1.1\r\nbad header\r\n\r\n",
        "POST / HTTP/1.1\r\nhost: x\r\ncontent-length: x\r\n\r\n",
    ] {
        assert_eq!(
            listener.ask(request).await.0,
            StatusCode::BAD_REQUEST,
            "{request}"
        );
    }
}

#[tokio::test]
async fn a_service_that_panics_or_hangs_costs_one_answer() {
    let listener = start_listener(|c| c.answer_timeout_ms = 200).await;
    let mut stream = listener.open().await;
    for (target, expected) in [
        ("/panic", StatusCode::INTERNAL_SERVER_ERROR),
        ("/wait", StatusCode::SERVICE_UNAVAILABLE),
        ("/", StatusCode::OK),
    ] {
        let request = signed("rds", target, "");
        stream.write_all(request.as_bytes()).await.unwrap();
        assert_eq!(answer(&mut stream).await.0, expected);
    }
}

#[tokio::test]
async fn stopping_answers_what_is_under_way() {
    let listener = start_listener(|_| {}).await;
    let _idle = listener.open().await;
    let mut stream = listener.open().await;
    let request = signed("rds", "/wait", "");
    stream.write_all(request.as_bytes()).await.unwrap();
    timeout(DEADLINE, listener.echo.entered.notified())
        .await
        .unwrap();
    listener.stop.cancel();
    listener.echo.leave.notify_one();
    assert_eq!(answer(&mut stream).await.0, StatusCode::OK);
    timeout(DEADLINE, listener.ended).await.unwrap().unwrap();
    assert!(TcpStream::connect(listener.at).await.is_err());
}
