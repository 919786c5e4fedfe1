//! The handlers of the RDS Data API's five operations.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http::header::CONTENT_TYPE;
use http::{HeaderValue, Method, Response};
use serde_json::{Value, json};
use tokio::time::timeout;

use quorate_wire::call_permissions::{
    self, AuditCategory, RequiredContextLevel, RequiredPermissionsFuture,
};
use quorate_wire::error::ApiRequestRejection;
use quorate_wire::protocol::AwsWireProtocol;
use quorate_wire::service::{ApiResponseFuture, AuthenticatedApiCall, AwsService};

use crate::error::DataApiError;
use crate::placeholders::RewrittenStatement;
use crate::request::DataApiRequest;
use crate::service_lookups::DataApiLookups;
use crate::session::{DatabaseLogin, SessionControlCommand};
use crate::session_pool::{PooledSession, SessionPool};
use crate::statement_result::joined;

const CALL_TIMEOUT: Duration = Duration::from_secs(45);
/// The timeout for a statement with `continueAfterTimeout`.
const CONTINUED_TIMEOUT: Duration = Duration::from_secs(24 * 3_600);

#[derive(Clone, Copy, PartialEq, Eq)]
enum DataApiOperation {
    Execute,
    Batch,
    Begin,
    Commit,
    Rollback,
}

fn name_of(path: &str) -> String {
    path.replace("Execute", "ExecuteStatement")
}

impl DataApiOperation {
    fn of(call: &AuthenticatedApiCall) -> Option<DataApiOperation> {
        let path = call
            .target
            .strip_prefix('/')
            .filter(|_| call.method == Method::POST)?;
        Some(match name_of(path).as_str() {
            "ExecuteStatement" => DataApiOperation::Execute,
            "BatchExecuteStatement" => DataApiOperation::Batch,
            "BeginTransaction" => DataApiOperation::Begin,
            "CommitTransaction" => DataApiOperation::Commit,
            "RollbackTransaction" => DataApiOperation::Rollback,
            _ => return None,
        })
    }

    fn ends_transaction(self) -> bool {
        matches!(self, DataApiOperation::Commit | DataApiOperation::Rollback)
    }
}

/// The Data API of all regions that a gateway serves.
pub struct DataApiService {
    directory: Box<dyn DataApiLookups>,
    sessions: Arc<SessionPool>,
}

impl DataApiService {
    /// Starts the task that ends idle sessions.
    #[must_use]
    pub fn start(directory: Box<dyn DataApiLookups>) -> DataApiService {
        DataApiService {
            directory,
            sessions: SessionPool::start(),
        }
    }

    async fn answer(&self, call: &AuthenticatedApiCall) -> Result<String, DataApiError> {
        let operation = DataApiOperation::of(call).ok_or_else(|| {
            DataApiError::BadRequest(format!(
                "{} {:.64} is not offered.",
                call.method, call.target
            ))
        })?;
        let mut request = DataApiRequest::read(&call.body, !self.directory.is_for_console())?;
        let writer = self.directory.writer(call, &request.resource_arn).await?;
        let is_new = operation == DataApiOperation::Begin
            || (request.transaction_id.is_empty() && !operation.ends_transaction());
        let held = if is_new {
            let (user, password) = if request.secret_arn.is_empty() {
                (request.username.clone(), request.password.clone())
            } else {
                credentials(&self.directory.secret(call, &request.secret_arn).await?)
                    .ok_or(DataApiError::InvalidSecret)?
            };
            let database = Some(request.database.clone()).filter(|name| !name.is_empty());
            self.sessions
                .open(DatabaseLogin {
                    writer,
                    user,
                    password,
                    database,
                })
                .await?
        } else {
            self.sessions.resume(&request)?
        };
        if operation == DataApiOperation::Begin {
            request.transaction_id = hex::encode(rand::random::<[u8; 32]>());
        }
        // Spawn a task, because the statement may outlive the call.
        let work = tokio::spawn(carry_out(self.sessions.clone(), held, operation, request));
        let done = timeout(CALL_TIMEOUT + Duration::from_secs(2), work).await;
        done.map_err(|_| DataApiError::Timeout)?
            .map_err(|error| DataApiError::lost(&error))?
    }
}

fn credentials(secret: &str) -> Option<(String, String)> {
    let members: Value = serde_json::from_str(secret).ok()?;
    let text = |name: &str| Some(members.get(name)?.as_str()?.to_owned());
    text("username").zip(text("password"))
}

/// Runs a Data API operation on a database session, and then keeps the session for later calls or closes it.
async fn carry_out(
    sessions: Arc<SessionPool>,
    mut held: PooledSession,
    operation: DataApiOperation,
    request: DataApiRequest,
) -> Result<String, DataApiError> {
    let within = if request.continue_after_timeout {
        CONTINUED_TIMEOUT
    } else {
        CALL_TIMEOUT
    };
    let answer = timeout(within, run(&mut held, operation, &request))
        .await
        .unwrap_or(Err(DataApiError::Timeout));
    let id = &request.transaction_id;
    if !id.is_empty()
        && !operation.ends_transaction()
        && !matches!(answer, Err(DataApiError::Ended(_) | DataApiError::Timeout))
    {
        sessions.suspend(id, &request, held);
        return answer;
    }
    sessions.forget(id);
    match answer {
        Ok(_) => sessions.release(held).await,
        Err(DataApiError::Timeout | DataApiError::Unsupported(_)) => held.abort().await,
        Err(_) => drop(held),
    }
    answer
}

async fn run(
    held: &mut PooledSession,
    operation: DataApiOperation,
    request: &DataApiRequest,
) -> Result<String, DataApiError> {
    let statement = RewrittenStatement::of(&request.sql, held.login.writer.dialect);
    let (step, answer) = match operation {
        DataApiOperation::Execute => {
            let parameters = statement.bind(&request.parameters)?;
            return held
                .session
                .run(&statement, &parameters)
                .await?
                .answer(request);
        }
        DataApiOperation::Batch => return run_batch(held, &statement, request).await,
        DataApiOperation::Begin => (
            SessionControlCommand::Begin,
            json!({ "transactionId": request.transaction_id }),
        ),
        DataApiOperation::Commit => (
            SessionControlCommand::Commit,
            json!({ "transactionStatus": "Transaction Committed" }),
        ),
        DataApiOperation::Rollback => (
            SessionControlCommand::Rollback,
            json!({ "transactionStatus": "Rollback Complete" }),
        ),
    };
    held.session.step(step).await?;
    Ok(answer.to_string())
}

/// Runs a batch of parameter sets. Outside a transaction it gets its own, because an error could not say which sets were applied.
async fn run_batch(
    held: &mut PooledSession,
    statement: &RewrittenStatement,
    request: &DataApiRequest,
) -> Result<String, DataApiError> {
    let session = &mut held.session;
    let is_alone = request.transaction_id.is_empty();
    if is_alone {
        session.step(SessionControlCommand::Begin).await?;
    }
    let mut results = Vec::new();
    for set in &request.parameter_sets {
        results.push(
            session
                .run(statement, &statement.bind(set)?)
                .await?
                .update_result()
                .to_string(),
        );
    }
    if is_alone {
        session.step(SessionControlCommand::Commit).await?;
    }
    Ok(format!(
        r#"{{"updateResults":[{}]}}"#,
        joined(results.into_iter())
    ))
}

impl AwsService for DataApiService {
    fn signing_name(&self) -> &'static str {
        if self.directory.is_for_console() {
            "sql"
        } else {
            "rds-data"
        }
    }

    fn operation(&self, call: &AuthenticatedApiCall) -> Option<call_permissions::AuditedOperation> {
        DataApiOperation::of(call).map(|_| {
            call_permissions::AuditedOperation::new(
                &name_of(&call.target[1..]),
                AuditCategory::DataChange,
            )
        })
    }

    fn needs<'a>(
        &'a self,
        call: &'a AuthenticatedApiCall,
        _: RequiredContextLevel,
    ) -> RequiredPermissionsFuture<'a> {
        Box::pin(async {
            let Some(operation) = self.operation(call) else {
                return Ok(Vec::new());
            };
            let request = DataApiRequest::read(&call.body, !self.directory.is_for_console())?;
            let action = format!("rds-data:{}", operation.name);
            self.directory
                .needs(call, action, &request.resource_arn, &request.secret_arn)
                .await
        })
    }

    fn call(&self, call: AuthenticatedApiCall) -> ApiResponseFuture<'_> {
        Box::pin(async move {
            let mut response = match self.answer(&call).await {
                Ok(members) => Response::new(members.into()),
                Err(refusal) => self.refuse(&call.request_id, &refusal.into()),
            };
            response
                .headers_mut()
                .insert(CONTENT_TYPE, HeaderValue::from_static("application/json"));
            response
        })
    }

    fn refuse(&self, request_id: &str, error: &ApiRequestRejection) -> Response<Bytes> {
        AwsWireProtocol::Json.error(request_id, error)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::session_pool::tests::scripted;

    /// Runs a Data API operation on a mock database session. Returns the commands that the session received, and whether its
    /// transaction is still open.
    async fn outcome(operation: DataApiOperation, body: Value) -> (Vec<String>, bool) {
        let (sessions, held, transcript) = scripted();
        let request = || serde_json::from_value::<DataApiRequest>(body.clone()).unwrap();
        if let Err(refusal) = carry_out(sessions.clone(), held, operation, request()).await {
            let status = ApiRequestRejection::from(refusal).status;
            assert_eq!(status.as_u16(), 400, "SDKs must not retry it");
        }
        let steps = transcript.lock().unwrap().clone();
        (steps, sessions.resume(&request()).is_ok())
    }

    #[tokio::test]
    async fn a_transaction_outlives_an_error_but_not_a_deadlock_or_a_timeout() {
        for (operation, sql, steps, is_open) in [
            (DataApiOperation::Begin, "", &["begin"][..], true),
            (DataApiOperation::Execute, "fail", &["fail"], true),
            (DataApiOperation::Execute, "deadlock", &["deadlock"], false),
            (DataApiOperation::Execute, "hang", &["hang", "abort"], false),
            (DataApiOperation::Commit, "", &["commit", "reset"], false),
            (
                DataApiOperation::Rollback,
                "",
                &["rollback", "reset"],
                false,
            ),
        ] {
            let found = outcome(operation, json!({"sql": sql, "transactionId": "t"})).await;
            assert_eq!(found.0, steps);
            assert_eq!(found.1, is_open, "{steps:?}");
        }
    }

    #[tokio::test]
    async fn a_batch_commits_only_whole_and_never_its_callers_transaction() {
        let set = json!([{"name": "a", "value": {"stringValue": "it's"}}]);
        for (id, second, steps) in [
            ("", &set, &["begin", "$1", "$1", "commit", "reset"][..]),
            ("", &json!([]), &["begin", "$1"]),
            ("t", &set, &["$1", "$1"]),
        ] {
            let body = json!({"sql": ":a", "transactionId": id, "parameterSets": [set, second]});
            assert_eq!(outcome(DataApiOperation::Batch, body).await.0, steps);
        }
    }
}
