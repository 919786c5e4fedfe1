//! An HTTP client for the gateway's paths that need no signature and no body, such as `/health`.

use std::net::SocketAddr;
use std::time::Duration;

use anyhow::Context;
use bytes::Bytes;
use http::{Method, Request, Response, header};
use http_body_util::Empty;
use hyper::client::conn::http1;
use hyper_util::rt::TokioIo;
use tokio::net::TcpStream;

const HEALTH_TIMEOUT: Duration = Duration::from_secs(3);

/// Sends an unsigned request, and returns the response's head.
pub async fn call_unsigned(
    server: SocketAddr,
    method: Method,
    path: &str,
    within: Duration,
) -> anyhow::Result<Response<()>> {
    let request = Request::builder()
        .method(method)
        .uri(path)
        .header(header::HOST, server.to_string())
        .body(Empty::<Bytes>::new())?;
    let exchange = async {
        let (mut connection, driver) =
            http1::handshake(TokioIo::new(TcpStream::connect(server).await?)).await?;
        tokio::spawn(driver);
        anyhow::Ok(connection.send_request(request).await?.map(drop))
    };
    let answer = tokio::time::timeout(within, exchange)
        .await
        .map_err(anyhow::Error::from)
        .flatten();
    answer.with_context(|| format!("{server} does not answer"))
}

/// Fails unless the gateway at `api` reports that it is ready.
pub async fn check_health(api: SocketAddr) -> anyhow::Result<()> {
    let answer = call_unsigned(api, Method::GET, "/health", HEALTH_TIMEOUT).await?;
    anyhow::ensure!(
        answer.status().is_success() && answer.headers().contains_key("x-amzn-requestid"),
        "{api} is not ready: /health answers {}",
        answer.status()
    );
    Ok(())
}
