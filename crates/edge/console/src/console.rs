//! The web console's HTTP request handlers.

use std::net::SocketAddr;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::{Duration, Instant};

use bytes::Bytes;
use http::request::Parts;
use http::{HeaderValue, Method, Response, StatusCode, header};
use ipnet::IpNet;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::json;
use tokio::sync::{Notify, mpsc};
use tokio_util::sync::CancellationToken;

use quorate_base::{BoxedFuture, UnixMillis};
use quorate_gateway::front_door::{BrowserPages, BrowserResponseBody};
use quorate_iam::{AuthenticatedCaller, Authorizer};
use quorate_wire::call_permissions::{AuditCategory, AuditedOperation, SecureTransportMarker};
use quorate_wire::service::AwsService;

use crate::assets;
use crate::aws_call::AwsCall;
use crate::backend::{
    ConsoleBackend, CopyRepairToolRequest, FaultOrDrillAction, MemberRepairOperation,
    SecurityGroupChangeRequest,
};
use crate::error::ConsoleRequestRejection;
use crate::live_state::LiveState;
use crate::origin_checks::{check_host, check_page};
use crate::recent_metrics::RecentMetrics;
use crate::sessions::LoginSessions;

const PREFIX: &str = "/console/";
/// The header that carries the session token. A cookie would go to every port of the host, and with other pages' requests.
const SESSION_HEADER: &str = "x-quorate-session";
/// The Content-Security-Policy: the page runs only its own files, talks only to its own origin, and is shown in no frame.
const POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; \
    base-uri 'none'; form-action 'none'; frame-ancestors 'none'";
const ENDPOINT: &str = "This is an AWS API endpoint of Quorate. Set AWS_ENDPOINT_URL to its address, and use the aws command line or an SDK.";
const WATCHERS_MAX: usize = 64;
const ACTIONS_BYTES_MAX: usize = 16 << 10;
const SAMPLE_EVERY: Duration = Duration::from_secs(5);
/// The interval at which an idle event stream rechecks its session and sends the browser a heartbeat.
const BEAT_EVERY: Duration = Duration::from_secs(2);

/// The IAM action that a user needs to view the state of all resources.
pub(crate) const VIEW: &str = "ViewConsole";

/// An access key's id, and its session token.
pub(crate) type AccessKeyRef = (String, Option<String>);

/// The session token and connection details of one browser request to the console.
struct BrowserRequestInfo {
    session: String,
    peer: SocketAddr,
    is_secure: bool,
}

/// A console's dependencies and settings.
pub struct ConsoleConfig {
    /// The console's interface to the regions that it shows and acts on.
    pub site: Arc<dyn ConsoleBackend>,
    /// The AWS services that the page calls.
    pub services: Vec<Arc<dyn AwsService>>,
    /// Authorizes requests. A session has the permissions of the access key that opened it, and ends with that key.
    pub gate: Arc<Authorizer>,
    /// Browsers in these networks are served, besides those on loopback.
    pub networks: Vec<IpNet>,
}

/// The console of one gateway. Cheap to clone.
#[derive(Clone)]
pub struct Console(Arc<ConsoleState>);

struct ConsoleState {
    config: ConsoleConfig,
    /// The console's sessions, each with its access key and that key's deactivation count when the login ticket was issued.
    sessions: Mutex<LoginSessions<(AccessKeyRef, u64)>>,
    history: Mutex<RecentMetrics>,
    board: LiveState,
    /// Notified when a browser opens the console's event stream.
    watched: Notify,
    stop: CancellationToken,
}

impl Console {
    /// Starts the console's background tasks, which record recent metrics. `stop` ends them, and the browsers' event streams.
    #[must_use]
    pub fn start(config: ConsoleConfig, stop: CancellationToken) -> Console {
        let console = Console(Arc::new(ConsoleState {
            config,
            sessions: Mutex::default(),
            history: Mutex::new(RecentMetrics::new()),
            board: LiveState::default(),
            watched: Notify::new(),
            stop: stop.clone(),
        }));
        let running = console.clone();
        tokio::spawn(stop.run_until_cancelled_owned(async move {
            tokio::join!(running.sample(), running.refresh_live_state());
        }));
        console
    }

    async fn sample(&self) {
        loop {
            tokio::time::sleep(SAMPLE_EVERY).await;
            let is_interested = self.sessions().is_any_open(Instant::now());
            let page = self.0.config.site.metrics(is_interested);
            self.history().record(&page, UnixMillis::now());
        }
    }

    /// Refreshes the console's state, but only while a browser is watching.
    async fn refresh_live_state(&self) {
        let shared = &self.0;
        loop {
            shared.watched.notified().await;
            tokio::select! {
                () = shared.config.site.watch(&shared.board) => {}
                () = shared.board.wait_until_unwatched() => {}
            }
        }
    }

    fn sessions(&self) -> MutexGuard<'_, LoginSessions<(AccessKeyRef, u64)>> {
        self.0.sessions.lock().expect("no holder panics")
    }

    fn history(&self) -> MutexGuard<'_, RecentMetrics> {
        self.0.history.lock().expect("no holder panics")
    }

    pub(crate) fn issue_ticket(&self, access_key: AccessKeyRef) -> String {
        let key = self
            .0
            .config
            .gate
            .directory
            .find(&access_key.0, access_key.1.as_deref());
        // Default the deactivation count to 0 if the access key is missing. That is harmless, because such a session is rejected on
        // use.
        let deactivations = key.map_or(0, |key| key.deactivations);
        self.sessions()
            .issue((access_key, deactivations), Instant::now())
    }

    fn user(
        &self,
        visit: &BrowserRequestInfo,
    ) -> Result<AuthenticatedCaller, ConsoleRequestRejection> {
        let ((id, token), deactivations) =
            self.sessions().access_key(&visit.session, Instant::now())?;
        let key = self
            .0
            .config
            .gate
            .directory
            .find(&id, token.as_deref())
            .ok()
            .filter(|key| key.deactivations == deactivations)
            .ok_or(ConsoleRequestRejection::NoSession)?;
        Ok(AuthenticatedCaller {
            key,
            source: Some(visit.peer.ip()),
            is_secure: visit.is_secure,
        })
    }

    async fn permit(
        &self,
        visit: &BrowserRequestInfo,
        action: &str,
        effect: AuditCategory,
        detail: &str,
    ) -> Result<(), ConsoleRequestRejection> {
        let permitted = self
            .0
            .config
            .gate
            .permit(
                &self.user(visit)?,
                AuditedOperation::new(action, effect),
                detail,
            )
            .await;
        permitted.map_err(|error| ConsoleRequestRejection::Denied(error.message))
    }

    async fn route(
        &self,
        peer: SocketAddr,
        request: &Parts,
        body: &[u8],
    ) -> Result<Response<BrowserResponseBody>, ConsoleRequestRejection> {
        let path = request.uri.path().strip_prefix(PREFIX);
        match check_host(peer.ip(), &self.0.config.networks) {
            // Answer `/` with a plain 200 even for other networks, since health checks and people request it from anywhere.
            Err(refusal) if path.is_none() => {
                let text = BrowserResponseBody::Whole(format!("{ENDPOINT}\n\n{refusal}\n").into());
                return Ok(answer(StatusCode::OK, "text/plain; charset=utf-8", text));
            }
            checked => checked?,
        }
        let Some(call) = path.and_then(|path| path.strip_prefix("api/")) else {
            // Static assets contain no region data, so they need no session.
            let file = assets::find(path.unwrap_or("index.html"));
            let (content_type, text) = file.ok_or(ConsoleRequestRejection::NotFound)?;
            return Ok(answer(
                StatusCode::OK,
                content_type,
                BrowserResponseBody::Whole(text.into()),
            ));
        };
        check_page(&request.headers)?;
        if request.method != Method::POST {
            return Err(ConsoleRequestRejection::NotFound);
        }
        let session = request.headers.get(SESSION_HEADER);
        let session = session.and_then(|s| s.to_str().ok()).unwrap_or_default();
        let visit = BrowserRequestInfo {
            session: session.to_owned(),
            peer,
            is_secure: request.extensions.get::<SecureTransportMarker>().is_some(),
        };
        if call == "watch" {
            return self.watch(visit).await;
        }
        Ok(self
            .call(call, &visit, body)
            .await?
            .map(BrowserResponseBody::Whole))
    }

    async fn call(
        &self,
        call: &str,
        visit: &BrowserRequestInfo,
        body: &[u8],
    ) -> Result<Response<Bytes>, ConsoleRequestRejection> {
        if call == "open" {
            let ticket: String = read(body)?;
            return Ok(ok(&self.sessions().open(&ticket, Instant::now())?));
        }
        let caller = self.user(visit)?;
        let site = &self.0.config.site;
        match call {
            "close" => {
                self.sessions().close(&visit.session);
                Ok(ok(&()))
            }
            "allowed" if body.len() <= ACTIONS_BYTES_MAX => {
                let mut actions: Vec<String> = read(body)?;
                actions.retain(|action| self.0.config.gate.could_allow(&caller, action));
                Ok(ok(&actions))
            }
            "aws" => self.call_aws(read(body)?, caller, visit).await,
            "act" => {
                // Run the operator's action, such as a fault injection, in its own task, so that a browser's disconnect cannot
                // interrupt it halfway.
                let shared = self.0.clone();
                let action = read::<FaultOrDrillAction>(body)?;
                self.permit(
                    visit,
                    "InjectFault",
                    AuditCategory::Change,
                    &format!("{action:?}"),
                )
                .await?;
                let acting = async move { shared.config.site.act(action, &shared.board).await };
                let acted = tokio::spawn(acting).await.expect("actions do not panic");
                acted
                    .map(|()| ok(&()))
                    .map_err(ConsoleRequestRejection::Failed)
            }
            "copies" => self.use_copy_tool(visit, read(body)?).await,
            "security-group" => self.change_group(visit, read(body)?).await,
            "logs" => {
                self.permit(visit, "ReadLogs", AuditCategory::Read, "")
                    .await?;
                let logs = site.logs(&read::<String>(body)?).await;
                Ok(ok(&logs.map_err(ConsoleRequestRejection::Failed)?))
            }
            "backups" => {
                self.permit(visit, VIEW, AuditCategory::Read, "").await?;
                let (region, id): (_, String) = read(body)?;
                Ok(ok(&site
                    .backups(&region, &id)
                    .await
                    .map_err(ConsoleRequestRejection::Failed)?))
            }
            "metric" => {
                self.permit(visit, VIEW, AuditCategory::Read, "").await?;
                Ok(ok(self.history().of(&read::<String>(body)?)?))
            }
            _ => Err(ConsoleRequestRejection::NotFound),
        }
    }

    async fn use_copy_tool(
        &self,
        visit: &BrowserRequestInfo,
        request: CopyRepairToolRequest,
    ) -> Result<Response<Bytes>, ConsoleRequestRejection> {
        match request.tool {
            MemberRepairOperation::List => {
                self.permit(visit, VIEW, AuditCategory::Read, "").await?
            }
            _ => {
                self.permit(
                    visit,
                    "ManageCopies",
                    AuditCategory::Change,
                    &format!("{request:?}"),
                )
                .await?
            }
        }
        let answer = self.0.config.site.copies(request).await;
        Ok(ok(&answer.map_err(ConsoleRequestRejection::Failed)?))
    }

    async fn change_group(
        &self,
        visit: &BrowserRequestInfo,
        request: SecurityGroupChangeRequest,
    ) -> Result<Response<Bytes>, ConsoleRequestRejection> {
        let detail = format!("{request:?}");
        self.permit(
            visit,
            "ManageSecurityGroups",
            AuditCategory::Change,
            &detail,
        )
        .await?;
        let changed = self.0.config.site.change_group(request).await;
        Ok(ok(&changed.map_err(ConsoleRequestRejection::Failed)?))
    }

    /// Calls an AWS API for the page, and returns the service's response unchanged, including errors.
    async fn call_aws(
        &self,
        call: AwsCall,
        caller: AuthenticatedCaller,
        visit: &BrowserRequestInfo,
    ) -> Result<Response<Bytes>, ConsoleRequestRejection> {
        let mut services = self.0.config.services.iter();
        let service = services.find(|service| service.signing_name() == call.signing_name());
        let service = service.ok_or(ConsoleRequestRejection::NotFound)?.clone();
        let (key, _) = self.sessions().access_key(&visit.session, Instant::now())?;
        let call = call.signed_by(key, caller.key.account.clone())?;
        let gate = self.0.config.gate.clone();
        let answered = tokio::spawn(async move { gate.call(&caller, &*service, call).await }).await;
        let answered =
            answered.map_err(|_| ConsoleRequestRejection::Failed("The service failed.".into()))?;
        let body = String::from_utf8_lossy(answered.body());
        Ok(ok(
            &json!({"ok": answered.status().is_success(), "body": body}),
        ))
    }

    /// Streams the console's state to a browser as server-sent events, while its session is valid.
    async fn watch(
        &self,
        visit: BrowserRequestInfo,
    ) -> Result<Response<BrowserResponseBody>, ConsoleRequestRejection> {
        self.permit(&visit, VIEW, AuditCategory::Read, "").await?;
        if self.0.board.readers() >= WATCHERS_MAX {
            return Err(ConsoleRequestRejection::TooManyWatchers);
        }
        let mut reader = self.0.board.reader();
        self.0.watched.notify_one();
        let (sender, pieces) = mpsc::channel(1);
        let console = self.clone();
        let stop = self.0.stop.clone();
        tokio::spawn(stop.run_until_cancelled_owned(async move {
            loop {
                let piece = match tokio::time::timeout(BEAT_EVERY, reader.next()).await {
                    Ok(Some(events)) => events,
                    Ok(None) => return,
                    Err(_) => Bytes::from_static(b":\n\n"),
                };
                if console
                    .permit(&visit, VIEW, AuditCategory::Read, "")
                    .await
                    .is_err()
                    || sender.send(piece).await.is_err()
                {
                    return;
                }
            }
        }));
        Ok(answer(
            StatusCode::OK,
            "text/event-stream",
            BrowserResponseBody::Stream(pieces),
        ))
    }
}

impl BrowserPages for Console {
    fn has(&self, method: &Method, target: &str) -> bool {
        let reads = method == Method::GET || method == Method::HEAD;
        (reads && target == "/") || target.starts_with(PREFIX)
    }

    fn answer(
        &self,
        peer: SocketAddr,
        request: Parts,
        body: Bytes,
    ) -> BoxedFuture<'_, Response<BrowserResponseBody>> {
        Box::pin(async move {
            self.route(peer, &request, &body)
                .await
                .unwrap_or_else(|refusal| {
                    let (status, code) = refusal.status_and_code();
                    let reported = json!({"code": code, "message": refusal.to_string()});
                    json_answer(status, &reported).map(BrowserResponseBody::Whole)
                })
        })
    }
}

fn read<T: DeserializeOwned>(body: &[u8]) -> Result<T, ConsoleRequestRejection> {
    serde_json::from_slice(body)
        .map_err(|error| ConsoleRequestRejection::Unreadable(error.to_string()))
}

fn ok(value: &impl Serialize) -> Response<Bytes> {
    json_answer(StatusCode::OK, value)
}

pub(crate) fn json_answer(status: StatusCode, value: &impl Serialize) -> Response<Bytes> {
    let body = serde_json::to_vec(value).expect("answers are plain data");
    answer(status, "application/json", body.into())
}

fn answer<B>(status: StatusCode, content_type: &'static str, body: B) -> Response<B> {
    let mut response = Response::new(body);
    *response.status_mut() = status;
    let headers = [
        (header::CONTENT_TYPE, content_type),
        (header::CONTENT_SECURITY_POLICY, POLICY),
        (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
        (header::CACHE_CONTROL, "no-store"),
        (header::REFERRER_POLICY, "same-origin"),
    ];
    let headers = headers.map(|(name, value)| (name, HeaderValue::from_static(value)));
    response.headers_mut().extend(headers);
    response
}
