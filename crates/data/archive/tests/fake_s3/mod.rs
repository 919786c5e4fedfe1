//! A small S3 server in this process: enough of the API that the real client's requests get real answers.
//!
//! It keeps objects and uploads in memory, lists two keys a page, asks for a signature by the access key `AK`, and
//! answers with what a test has scripted.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::ops::Range;
use std::sync::{Arc, Mutex};

use bytes::Bytes;
use http::{HeaderMap, Method, Request, Response, StatusCode};
use http_body_util::{BodyExt, Full};
use hyper::body::Incoming;
use hyper_util::rt::TokioIo;
use reqwest::Url;
use tokio::net::TcpListener;
use tokio::task::AbortHandle;

const LISTED_A_PAGE: usize = 2;
const DATE: &str = "Tue, 24 Nov 2026 12:00:00 GMT";

/// A running mock S3 server. Dropping this stops it.
pub(crate) struct FakeS3 {
    pub(crate) address: SocketAddr,
    pub(crate) state: Arc<Mutex<FakeS3State>>,
    task: AbortHandle,
}

#[derive(Default)]
pub(crate) struct FakeS3State {
    pub(crate) objects: BTreeMap<String, Bytes>,
    pub(crate) uploads: BTreeMap<String, BTreeMap<usize, Bytes>>,
    /// One line for each request that the mock S3 server received: method, path, and the query's keys.
    pub(crate) log: Vec<String>,
    /// Scripted responses, in order. Each replaces the response to a request whose log line contains its text.
    pub(crate) script: Vec<ScriptedReply>,
    next_upload: usize,
}

pub(crate) struct ScriptedReply {
    pub(crate) holds: &'static str,
    /// Whether the request still executes although it gets a scripted reply, which simulates a lost response.
    pub(crate) is_done: bool,
    pub(crate) status: u16,
    pub(crate) code: &'static str,
}

impl FakeS3 {
    pub(crate) async fn start() -> FakeS3 {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let state = Arc::new(Mutex::new(FakeS3State::default()));
        let shared = Arc::clone(&state);
        let task = tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                let state = Arc::clone(&shared);
                tokio::spawn(async move {
                    let service = hyper::service::service_fn(|request| answer(&state, request));
                    let connection = hyper::server::conn::http1::Builder::new();
                    let served = connection.serve_connection(TokioIo::new(stream), service);
                    let _client_may_leave = served.await;
                });
            }
        });
        FakeS3 {
            address,
            state,
            task: task.abort_handle(),
        }
    }

    pub(crate) fn script(
        &self,
        holds: &'static str,
        is_done: bool,
        status: u16,
        code: &'static str,
    ) {
        let scripted = ScriptedReply {
            holds,
            is_done,
            status,
            code,
        };
        self.state.lock().unwrap().script.push(scripted);
    }

    /// The number of received requests whose log line contains this text.
    pub(crate) fn count(&self, holds: &str) -> usize {
        let state = self.state.lock().unwrap();
        state.log.iter().filter(|line| line.contains(holds)).count()
    }
}

impl Drop for FakeS3 {
    fn drop(&mut self) {
        self.task.abort();
    }
}

type FakeS3Response = Response<Full<Bytes>>;

struct ReceivedS3Request {
    method: Method,
    key: String,
    query: BTreeMap<String, String>,
    headers: HeaderMap,
    body: Bytes,
}

async fn answer(
    state: &Mutex<FakeS3State>,
    request: Request<Incoming>,
) -> Result<FakeS3Response, !> {
    let (head, body) = request.into_parts();
    let body = body.collect().await.unwrap().to_bytes();
    let url = Url::parse(&format!("http://s3{}", head.uri)).unwrap();
    let path = url.path().trim_start_matches('/');
    let (bucket, key) = path.split_once('/').unwrap_or((path, ""));
    let call = ReceivedS3Request {
        method: head.method,
        key: key.to_owned(),
        query: url.query_pairs().into_owned().collect(),
        headers: head.headers,
        body,
    };
    let mut state = state.lock().unwrap();
    let keys: Vec<&str> = call.query.keys().map(String::as_str).collect();
    let line = format!("{} {key} {}", call.method, keys.join("&"));
    state.log.push(line.clone());
    if !call.is_signed() {
        return Ok(failure(403, "SignatureDoesNotMatch"));
    }
    if bucket != "backups" {
        return Ok(failure(404, "NoSuchBucket"));
    }
    let found = state.script.iter().position(|s| line.contains(s.holds));
    if let Some(scripted) = found.map(|at| state.script.remove(at)) {
        if scripted.is_done {
            state.carry_out(&call);
        }
        return Ok(failure(scripted.status, scripted.code));
    }
    Ok(state.carry_out(&call))
}

impl ReceivedS3Request {
    fn is_signed(&self) -> bool {
        let signature = self.headers.get("authorization");
        signature.is_some_and(|value| {
            let text = value.to_str().unwrap();
            text.starts_with("AWS4-HMAC-SHA256 Credential=AK/") && text.contains("/us-east-1/s3/")
        })
    }

    fn header(&self, name: &str) -> Option<&str> {
        Some(self.headers.get(name)?.to_str().unwrap())
    }
}

impl FakeS3State {
    fn carry_out(&mut self, request: &ReceivedS3Request) -> FakeS3Response {
        let upload = request.query.get("uploadId");
        match (request.method.as_str(), upload) {
            ("GET", _) if request.key.is_empty() => self.list(request),
            ("GET" | "HEAD", _) => self.get(request),
            ("PUT", Some(upload)) => self.put_part(request, upload),
            ("PUT", None) => self.put(request),
            ("POST", None) if request.query.contains_key("uploads") => self.begin(),
            ("POST", Some(upload)) => self.complete(request, upload),
            ("DELETE", Some(upload)) => {
                self.uploads.remove(upload);
                plain(204, Bytes::new())
            }
            ("DELETE", None) => {
                self.objects.remove(&request.key);
                plain(204, Bytes::new())
            }
            _ => failure(501, "NotImplemented"),
        }
    }

    fn put(&mut self, request: &ReceivedS3Request) -> FakeS3Response {
        if request.header("if-none-match") == Some("*") && self.objects.contains_key(&request.key) {
            return failure(412, "PreconditionFailed");
        }
        let Some(source) = request.header("x-amz-copy-source") else {
            self.objects
                .insert(request.key.clone(), request.body.clone());
            return plain(200, Bytes::new());
        };
        let source = source
            .trim_start_matches('/')
            .strip_prefix("backups/")
            .unwrap();
        let Some(bytes) = self.objects.get(source).cloned() else {
            return failure(404, "NoSuchKey");
        };
        self.objects.insert(request.key.clone(), bytes);
        xml("<CopyObjectResult><ETag>\"e\"</ETag></CopyObjectResult>")
    }

    fn get(&self, request: &ReceivedS3Request) -> FakeS3Response {
        let Some(bytes) = self.objects.get(&request.key) else {
            return failure(404, "NoSuchKey");
        };
        let size = bytes.len();
        let Some(range) = request.header("range").map(|text| read_range(text, size)) else {
            return plain(200, bytes.clone());
        };
        let mut answer = plain(206, bytes.slice(range.clone()));
        let displayed = format!("bytes {}-{}/{size}", range.start, range.end - 1);
        answer
            .headers_mut()
            .insert("content-range", displayed.parse().unwrap());
        answer
    }

    fn begin(&mut self) -> FakeS3Response {
        self.next_upload += 1;
        let upload = format!("upload-{}", self.next_upload);
        self.uploads.insert(upload.clone(), BTreeMap::new());
        xml(&format!(
            "<InitiateMultipartUploadResult><UploadId>{upload}</UploadId></InitiateMultipartUploadResult>"
        ))
    }

    fn put_part(&mut self, request: &ReceivedS3Request, upload: &str) -> FakeS3Response {
        let Some(parts) = self.uploads.get_mut(upload) else {
            return failure(404, "NoSuchUpload");
        };
        parts.insert(
            request.query["partNumber"].parse().unwrap(),
            request.body.clone(),
        );
        plain(200, Bytes::new())
    }

    fn complete(&mut self, request: &ReceivedS3Request, upload: &str) -> FakeS3Response {
        let Some(parts) = self.uploads.remove(upload) else {
            return failure(404, "NoSuchUpload");
        };
        let named = std::str::from_utf8(&request.body).unwrap();
        assert_eq!(named.matches("<PartNumber>").count(), parts.len());
        let bytes: Vec<u8> = parts.into_values().flatten().collect();
        self.objects.insert(request.key.clone(), Bytes::from(bytes));
        xml("<CompleteMultipartUploadResult><ETag>\"e\"</ETag></CompleteMultipartUploadResult>")
    }

    fn list(&self, request: &ReceivedS3Request) -> FakeS3Response {
        assert_eq!(request.query["list-type"], "2");
        let prefix = request.query.get("prefix").map_or("", String::as_str);
        let after = request
            .query
            .get("continuation-token")
            .map_or("", String::as_str);
        let of_prefix = |key: &&String| key.starts_with(prefix) && key.as_str() > after;
        let keys: Vec<&String> = self.objects.keys().filter(of_prefix).collect();
        let page = &keys[..keys.len().min(LISTED_A_PAGE)];
        let contents: String = page.iter().map(|key| self.listed(key)).collect();
        let next = match page.last().filter(|_| page.len() < keys.len()) {
            None => String::new(),
            Some(last) => format!("<NextContinuationToken>{last}</NextContinuationToken>"),
        };
        xml(&format!(
            "<ListBucketResult>{contents}{next}</ListBucketResult>"
        ))
    }

    fn listed(&self, key: &str) -> String {
        format!(
            "<Contents><Key>{key}</Key><Size>{}</Size><ETag>\"e\"</ETag>\
             <LastModified>2026-11-24T12:00:00.000Z</LastModified></Contents>",
            self.objects[key].len()
        )
    }
}

fn read_range(text: &str, size: usize) -> Range<usize> {
    let (first, last) = text
        .strip_prefix("bytes=")
        .unwrap()
        .split_once('-')
        .unwrap();
    let last: usize = last.parse().unwrap();
    first.parse().unwrap()..size.min(last + 1)
}

fn plain(status: u16, body: Bytes) -> FakeS3Response {
    Response::builder()
        .status(StatusCode::from_u16(status).unwrap())
        .header("etag", "\"e\"")
        .header("last-modified", DATE)
        .header("content-length", body.len())
        .body(Full::new(body))
        .unwrap()
}

fn xml(body: &str) -> FakeS3Response {
    plain(200, Bytes::from(body.to_owned()))
}

fn failure(status: u16, code: &str) -> FakeS3Response {
    plain(
        status,
        Bytes::from(format!("<Error><Code>{code}</Code></Error>")),
    )
}
