//! Sends the API calls that take a resource from its applied settings to the wanted ones, and waits for their effect.
//!
//! Invariant: an API call is recorded before it is sent, and the settings after it has succeeded. So a stack knows what it owns,
//! and what to undo.

use std::time::{Duration, Instant};

use quorate_sdk::{ApiError, RegionApiClient};
use quorate_templates::types::{
    ResourceApiCallStep, ResourceApiRequest, ResourceLifecycleDefinition,
};
use quorate_wire::in_process_client::{at, text, texts};
use serde_json::{Value, json};

use super::job::{OUTAGE_MAX, StackJob};
use crate::model::StackResource;
use crate::read_resources::{describe, prepare_call, read_live};
use crate::stack_stop_reason::{Result, StackError, failed};

/// The timeout for a resource to become ready. A restore or a new index may take hours.
pub(super) const READY_WITHIN: Duration = Duration::from_secs(36 * 3_600);
/// How long a stack retries an API call while the resource that it changes is busy.
const BUSY_MAX: Duration = Duration::from_secs(60);
const STEPS_MAX: usize = 2_000;
const FAILED_STATES: [&str; 4] = ["fail", "incompatible", "inaccessible", "storage-full"];

pub(super) fn says(error: &ApiError, phrases: &[&str]) -> bool {
    let said = error.to_string().to_lowercase();
    phrases.iter().any(|phrase| said.contains(phrase))
}

fn is_busy(error: &ApiError) -> bool {
    let is_of_state = error.code.starts_with("Invalid") && error.code.contains("State");
    (is_of_state || says(error, &["resourceinuse", "modified multiple times"]))
        && !says(error, &["already", "still members"])
}

impl StackJob<'_> {
    pub(super) async fn take_steps(
        &self,
        own: &ResourceLifecycleDefinition,
        resource: &mut StackResource,
        is_final: bool,
    ) -> Result<()> {
        self.resume(own, resource).await?;
        let next = |resource: &StackResource| {
            own.next_step(
                &resource.identity,
                &resource.applied,
                &resource.wanted,
                is_final,
            )
        };
        if next(resource)?.is_none() {
            return Ok(());
        }
        for _ in 0..STEPS_MAX {
            let found = self.wait_until_settled(own, resource).await?;
            let Some(mut step) = next(resource)? else {
                return Ok(());
            };
            step.complete_from(&found);
            self.take_step(own, resource, step).await?;
        }
        Err(failed(format!(
            "A resource takes at most {STEPS_MAX} calls."
        )))
    }

    /// Describes a stack's resource through its service's API. None if it does not exist, or its type has no call that reads it.
    pub(super) async fn describe(
        &self,
        own: &ResourceLifecycleDefinition,
        resource: &StackResource,
    ) -> Result<Option<Value>> {
        self.retry_while_unavailable(|| {
            describe(&self.client, own, &resource.identity, &resource.wanted)
        })
        .await
    }

    /// Waits until a resource is ready or has failed, and describes it. A further call may be what repairs it.
    pub(super) async fn wait_until_settled(
        &self,
        own: &ResourceLifecycleDefinition,
        resource: &mut StackResource,
    ) -> Result<Value> {
        let since = Instant::now();
        while own.reading(&resource.identity, &resource.wanted).is_some() {
            let found = self.describe(own, resource).await?;
            let found = found
                .ok_or_else(|| failed(format!("{} does not exist.", resource.identity.name)))?;
            resource.identity.arn = texts(&found, &own.arn).pop();
            if unready_state(own, &found).is_none_or(|state| is_failure(&state)) {
                return Ok(found);
            }
            self.pause(since, READY_WITHIN).await?;
        }
        Ok(Value::Null)
    }

    pub(super) async fn wait_until_ready(
        &self,
        own: &ResourceLifecycleDefinition,
        resource: &mut StackResource,
    ) -> Result<Value> {
        let found = self.wait_until_settled(own, resource).await?;
        match unready_state(own, &found) {
            Some(state) => Err(failed(format!(
                "{} is in the state {state}.",
                resource.identity.name
            ))),
            None => Ok(found),
        }
    }

    /// Resends the API call that an interrupted job recorded for this resource, if any.
    pub(super) async fn resume(
        &self,
        own: &ResourceLifecycleDefinition,
        resource: &mut StackResource,
    ) -> Result<()> {
        match resource.sent.clone() {
            Some(step) => self.take_step(own, resource, step).await,
            None => Ok(()),
        }
    }

    pub(super) async fn take_step(
        &self,
        own: &ResourceLifecycleDefinition,
        resource: &mut StackResource,
        step: ResourceApiCallStep,
    ) -> Result<()> {
        if let Some(request) = &step.request {
            let mut is_repeated = resource.sent.replace(step.clone()).is_some();
            self.save(resource).await?;
            let is_creation = resource.applied.is_null();
            match self.send(&self.client, request, &mut is_repeated).await {
                Ok(answer) if is_creation => {
                    resource.identity.id = own.id.as_ref().map(|path| text(&answer, path))
                }
                Ok(_) => {}
                Err(StackError::Api(error)) if !error.is_transient() => {
                    let is_done = if is_creation {
                        is_repeated && self.describe(own, resource).await?.is_some()
                    } else {
                        self.is_needless(own, resource, &step, &error, is_repeated)
                            .await?
                    };
                    if !is_done {
                        resource.sent = None;
                        let reason = format!("{}: {error}", request.operation);
                        if !(step.is_optional && self.region.skips_other_types) {
                            return Err(failed(reason));
                        }
                        resource.reason = Some(format!("Skipped {reason}"));
                    }
                }
                Err(error) => {
                    resource.sent.take_if(|_| !is_repeated);
                    return Err(error);
                }
            }
        }
        resource.sent = None;
        resource.applied = step.applied;
        Ok(self.save(resource).await?)
    }

    /// Whether a step was refused only because the resource already is as the step would leave it.
    async fn is_needless(
        &self,
        own: &ResourceLifecycleDefinition,
        resource: &StackResource,
        step: &ResourceApiCallStep,
        error: &ApiError,
        is_repeated: bool,
    ) -> Result<bool> {
        let removes = step.removes_from(&resource.applied);
        let operation = step.request.as_ref().map_or("", |it| &it.operation);
        let only_removes = ["Delete", "Deregister", "Detach", "Remove"]
            .iter()
            .any(|verb| operation.starts_with(verb));
        if says(
            error,
            &[
                "no modifications",
                "will not change",
                "not found in global cluster",
            ],
        ) || (error.is_not_found() && only_removes)
            || (is_repeated && says(error, &["already"]))
        {
            return Ok(true);
        }
        // An earlier attempt may have worked, or somebody has removed the part by hand. Only the resource can tell.
        if !is_repeated && !removes {
            return Ok(false);
        }
        let live = self
            .retry_while_unavailable(|| read_live(&self.client, own, resource))
            .await;
        match live {
            Ok(live) => Ok(live.is_some_and(|live| {
                own.has_change(
                    &resource.applied,
                    &step.applied,
                    &live.with_pending_changes(),
                )
            })),
            // The step's own refusal says more than that of a call which the stack may have no permission for.
            Err(StackError::Api(_)) => Ok(false),
            Err(error) => Err(error),
        }
    }

    /// Sends a request, with retries. Sets `is_repeated` once an attempt may have taken effect.
    pub(super) async fn send(
        &self,
        client: &RegionApiClient,
        request: &ResourceApiRequest,
        is_repeated: &mut bool,
    ) -> Result<Value> {
        let since = Instant::now();
        loop {
            match self.send_once(client, request).await {
                Err(StackError::Api(error))
                    if error.is_transient() && since.elapsed() < OUTAGE_MAX =>
                {
                    *is_repeated = true
                }
                Err(StackError::Api(error)) if is_busy(&error) && since.elapsed() < BUSY_MAX => {}
                answer => return answer,
            }
            self.pause(since, Duration::MAX).await?;
        }
    }

    async fn send_once(
        &self,
        client: &RegionApiClient,
        request: &ResourceApiRequest,
    ) -> Result<Value> {
        let ResourceApiRequest { api, operation, .. } = request;
        let (client, mut input) = prepare_call(client, request).await?;
        if ["CreatePolicyVersion", "DeletePolicy"].contains(&operation.as_str()) {
            delete_old_versions(&client, &input["PolicyArn"]).await?;
        }
        match client.call(api, operation, &input).await {
            Err(error)
                if says(&error, &["static parameter"]) && input["Parameters"][0].is_object() =>
            {
                input["Parameters"][0]["ApplyMethod"] = json!("pending-reboot");
                Ok(client.call(api, operation, &input).await?)
            }
            // Add a policy `Version` and retry: moto requires one, and SAM's generated policies lack it.
            Err(error) if says(&error, &["must be version 2012-10-17"]) => {
                let mut document: Value =
                    text(&input, "PolicyDocument").parse().map_err(|_| error)?;
                quorate_templates::json_values::set(&mut document, "Version", json!("2012-10-17"));
                input["PolicyDocument"] = document.to_string().into();
                Ok(client.call(api, operation, &input).await?)
            }
            answer => Ok(answer?),
        }
    }
}

pub(super) fn unready_state(own: &ResourceLifecycleDefinition, found: &Value) -> Option<String> {
    let unready = |(path, ready): (&String, &Vec<String>)| {
        texts(found, path)
            .into_iter()
            .find(|it| !ready.contains(it))
    };
    own.ready.iter().find_map(unready)
}

fn is_failure(state: &str) -> bool {
    state != "failing-over"
        && FAILED_STATES
            .iter()
            .any(|word| state.to_lowercase().contains(word))
}

/// Deletes an IAM policy's old versions. A managed policy has at most five versions, and only one when it is deleted.
async fn delete_old_versions(client: &RegionApiClient, arn: &Value) -> Result<()> {
    let all = client
        .call("iam", "ListPolicyVersions", &json!({ "PolicyArn": arn }))
        .await?;
    for version in at(&all, "Versions.member") {
        if text(version, "IsDefaultVersion") == "false" {
            client
                .call(
                    "iam",
                    "DeletePolicyVersion",
                    &json!({ "PolicyArn": arn, "VersionId": text(version, "VersionId") }),
                )
                .await?;
        }
    }
    Ok(())
}
