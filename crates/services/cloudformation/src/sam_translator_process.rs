//! AWS's SAM translator, as a child process.

use std::io::ErrorKind;
use std::path::Path;
use std::process::{Output, Stdio};
use std::time::Duration;

use quorate_templates::json_values::fields;
use serde_json::{Value, json};
use tokio::io::AsyncWriteExt;
use tokio::sync::Semaphore;

use crate::model::StackDefinition;
use crate::region_stacks::CloudFormationRegion;
use crate::stack_stop_reason::{Result, failed};

const NOT_INSTALLED: i32 = 3;
/// The SAM translator's timeout, which is shorter than the gateway's request timeout.
const TIMEOUT: Duration = Duration::from_secs(50);
static RUNNING: Semaphore = Semaphore::const_new(2);

/// Runs the SAM transform. None if the translator is not installed.
pub(crate) async fn translate(
    region: &CloudFormationRegion,
    definition: &StackDefinition,
) -> Result<Option<Value>> {
    // Refuse applications given by ApplicationId: the translator would call AWS to fetch them.
    if let Some((id, _)) = fields(&definition.document["Resources"]).find(|(_, resource)| {
        resource["Properties"]["Location"]
            .get("ApplicationId")
            .is_some()
    }) {
        return Err(failed(format!(
            "Resources/{id}: Quorate does not offer the Serverless Application Repository."
        )));
    }
    let input = json!([definition.document, definition.parameters]).to_string();
    for python in &region.pythons {
        let ran =
            tokio::time::timeout(TIMEOUT, run(python, region.client.region.as_str(), &input)).await;
        let output = ran
            .unwrap_or_else(|late| Err(late.into()))
            .map_err(|error| failed(format!("SAM's translator cannot be run: {error}")))?;
        match output.status.code() {
            Some(0) => {
                return Ok(Some(
                    serde_json::from_slice(&output.stdout).map_err(failed)?,
                ));
            }
            Some(NOT_INSTALLED) => {}
            _ => {
                let said = String::from_utf8_lossy(&output.stderr);
                return Err(failed(format!(
                    "Transform AWS::Serverless-2016-10-31 failed with: {}",
                    said.lines().last().unwrap_or_default()
                )));
            }
        }
    }
    Ok(None)
}

async fn run(python: &Path, region: &str, input: &str) -> std::io::Result<Output> {
    let _turn = RUNNING.acquire().await;
    let mut child = tokio::process::Command::new(python)
        .args(["-c", include_str!("sam.py")])
        .current_dir("/")
        .env_clear()
        .envs([
            ("AWS_DEFAULT_REGION", region),
            ("AWS_EC2_METADATA_DISABLED", "true"),
            ("PYTHONUTF8", "1"),
        ])
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .kill_on_drop(true)
        .spawn()?;
    let written = child
        .stdin
        .take()
        .expect("it is piped")
        .write_all(input.as_bytes())
        .await;
    match written {
        Err(error) if error.kind() != ErrorKind::BrokenPipe => Err(error),
        _ => child.wait_with_output().await,
    }
}
