//! The folder, account and supervisor program that the smoke tests of all engines share.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use quorate_disposal::DisposalReason;

use crate::durable_files;
use crate::engine_folder_layout::TlsPemBundle;
use crate::error::EngineError;
use crate::guard::EngineGuardProgram;
use crate::member_folder::MemberPaths;
use crate::os_account::{EngineOsAccount, make_open_dir};
use crate::process::millis;

/// How long a smoke test waits for a server to start, or for a replica to catch up.
pub const STEP_WAIT: Duration = Duration::from_secs(120);
const POLL_EVERY: Duration = Duration::from_millis(50);

/// The environment for smoke tests of an engine installation.
#[derive(Clone)]
pub struct SmokeTestEnvironment {
    /// The scratch folder. The account must be able to reach it, and nobody else may use it meanwhile.
    pub folder: PathBuf,
    /// The account that the servers run as.
    pub account: EngineOsAccount,
    /// The supervisor program under which the servers run.
    pub guard: EngineGuardProgram,
    /// A server's certificate for 127.0.0.1.
    pub server_tls: TlsPemBundle,
    /// The replication account's client certificate, from the same CA as the server's.
    pub follower_tls: TlsPemBundle,
    /// The subject of the replication certificate, in OpenSSL's one-line form.
    pub follower_subject: String,
}

/// The failed step of an installation's smoke test.
#[derive(Debug, thiserror::Error)]
#[error("it cannot {step}: {cause}")]
pub struct SmokeTestError {
    step: &'static str,
    cause: Box<EngineError>,
}

/// Returns a function that wraps an error with the name of the smoke test's step that failed.
pub fn during(step: &'static str) -> impl FnOnce(EngineError) -> SmokeTestError {
    move |cause| SmokeTestError {
        step,
        cause: Box::new(cause),
    }
}

impl SmokeTestEnvironment {
    /// The folders of the smoke test's primary and replica.
    pub fn members(&self) -> [PathBuf; 2] {
        ["source", "follower"].map(|name| self.folder.join(name))
    }

    /// Runs a smoke test in the emptied folder, and removes all that it has made.
    pub async fn run<T>(
        &self,
        trial: impl Future<Output = Result<T, SmokeTestError>>,
    ) -> Result<T, SmokeTestError> {
        let made = || {
            make_open_dir(&self.folder)
                .map_err(EngineError::io(format!("make {}", self.folder.display())))
        };
        self.clear()
            .and_then(|()| made())
            .map_err(during("get a folder"))?;
        let tried = trial.await;
        let cleared = self.clear().map_err(during("remove its folder"));
        tried.and_then(|found| cleared.map(|()| found))
    }

    fn clear(&self) -> Result<(), EngineError> {
        for member in self.members() {
            // `remove_all` also removes the server's socket folder, which is outside the scratch folder.
            MemberPaths::new(&member, &self.account)?.remove_all(&DisposalReason::Scratch)?;
        }
        durable_files::remove_tree(&self.folder)
            .map_err(EngineError::io(format!("remove {}", self.folder.display())))
    }
}

/// Finds an unused loopback address and port.
pub fn free_address() -> Result<SocketAddr, EngineError> {
    quorate_base::reserve_loopback_port().map_err(EngineError::io("find a free port"))
}

/// Generates a random password for a temporary server.
pub fn secret() -> String {
    hex::encode(rand::random::<[u8; 16]>())
}

/// Waits until the smoke test's replica has received what its source wrote after the base copy.
pub async fn wait_followed<F>(has_it: impl Fn() -> F) -> Result<(), EngineError>
where
    F: Future<Output = Result<bool, EngineError>>,
{
    let since = Instant::now();
    while !has_it().await? {
        if since.elapsed() > STEP_WAIT {
            return Err(EngineError::Timeout {
                doing: String::from("wait for a change to reach the follower"),
                waited_ms: millis(STEP_WAIT),
            });
        }
        tokio::time::sleep(POLL_EVERY).await;
    }
    Ok(())
}
