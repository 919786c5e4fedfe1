//! Tests of how the Data API keeps and expires database sessions, with a mock session.

use async_trait::async_trait;

use super::*;
use crate::placeholders::RewrittenStatement;
use crate::request::SqlParameter;
use crate::service_lookups::WriterConnectionInfo;
use crate::statement_result::StatementResult;

/// The statements and control commands that a mock session received.
pub(crate) type ReceivedStatements = Arc<Mutex<Vec<String>>>;

/// A mock session, on which the statements `fail`, `deadlock` and `hang` cause those errors.
struct MockSession(ReceivedStatements);

#[async_trait]
impl DatabaseSession for MockSession {
    async fn run(
        &mut self,
        statement: &RewrittenStatement,
        _: &[&SqlParameter],
    ) -> Result<StatementResult, DataApiError> {
        self.0.lock().unwrap().push(statement.text.clone());
        match statement.text.as_str() {
            "fail" => Err(DataApiError::Database(String::new())),
            "deadlock" => Err(DataApiError::Ended(String::new())),
            "hang" => Err(DataApiError::Timeout),
            _ => Ok(StatementResult::default()),
        }
    }

    async fn step(&mut self, step: SessionControlCommand) -> Result<(), DataApiError> {
        let word = match step {
            SessionControlCommand::Begin => "begin",
            SessionControlCommand::Commit => "commit",
            SessionControlCommand::Rollback => "rollback",
            SessionControlCommand::Ping => "ping",
            SessionControlCommand::Reset => "reset",
        };
        self.0.lock().unwrap().push(word.into());
        Ok(())
    }

    async fn abort(self: Box<Self>, _: &DatabaseLogin) -> Result<(), DataApiError> {
        self.0.lock().unwrap().push("abort".into());
        Ok(())
    }
}

/// The pool has no free slot, so it never opens a real connection.
pub(crate) fn scripted() -> (Arc<SessionPool>, PooledSession, ReceivedStatements) {
    let sessions = SessionPool {
        state: Mutex::default(),
        places: Arc::new(Semaphore::new(0)),
    };
    let writer = WriterConnectionInfo {
        address: ([127, 0, 0, 1], 0).into(),
        dialect: Dialect::Postgres,
        authority: "".into(),
    };
    let transcript = ReceivedStatements::default();
    let held = PooledSession {
        session: Box::new(MockSession(transcript.clone())),
        login: DatabaseLogin {
            writer,
            user: "app".into(),
            password: "fake".into(),
            database: None,
        },
        opened: Instant::now(),
        used: Instant::now(),
        _place: Arc::new(Semaphore::new(1)).try_acquire_owned().unwrap(),
    };
    (Arc::new(sessions), held, transcript)
}

fn request(cluster: &str, secret: &str) -> DataApiRequest {
    let body =
        serde_json::json!({"resourceArn": cluster, "secretArn": secret, "transactionId": "t"});
    serde_json::from_value(body).unwrap()
}

#[test]
fn a_transaction_serves_only_its_cluster_and_secret_and_one_call_at_a_time() {
    let (sessions, held, _) = scripted();
    let own = request("c", "s");
    sessions.suspend("t", &own, held);
    for other in [request("c", "other"), request("other", "s")] {
        assert_eq!(
            sessions.resume(&other).err(),
            Some(DataApiError::NoTransaction("t".into()))
        );
    }
    let _running = sessions.resume(&own).unwrap();
    sessions.sweep();
    assert!(matches!(
        sessions.resume(&own),
        Err(DataApiError::Database(_))
    ));
}

#[test]
fn a_transaction_ends_after_three_idle_minutes_or_one_day() {
    for (idle_s, open_s, is_alive) in [(160, 86_000, true), (180, 180, false), (0, 86_400, false)] {
        let (sessions, mut held, _) = scripted();
        held.used -= Duration::from_secs(idle_s);
        held.opened -= Duration::from_secs(open_s);
        let own = request("c", "s");
        let transaction = OpenTransaction {
            owner: owner(&own),
            held: Some(held),
        };
        sessions
            .state()
            .transactions
            .insert("t".into(), transaction);
        sessions.sweep();
        assert_eq!(sessions.resume(&own).is_ok(), is_alive, "{idle_s} {open_s}");
    }
}

#[tokio::test]
async fn a_session_is_reused_after_a_reset_by_the_same_login_for_thirty_seconds() {
    for (password, age_s, is_reused, steps) in [
        ("fake", 0, true, &["reset", "ping"][..]),
        ("wrong", 0, false, &["reset"]),
        ("fake", 30, false, &[]),
    ] {
        let (sessions, mut held, transcript) = scripted();
        held.opened -= Duration::from_secs(age_s);
        let mut login = held.login.clone();
        login.password = password.into();
        sessions.release(held).await;
        assert_eq!(sessions.open(login).await.is_ok(), is_reused);
        assert_eq!(*transcript.lock().unwrap(), steps);
    }
}
