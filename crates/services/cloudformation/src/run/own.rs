//! Creates, updates and deletes the resource types that Quorate implements itself (`templates::types`).
//!
//! Invariant: an API call is recorded before it is sent, and the settings after it has succeeded. So a stack knows what it owns,
//! and what to undo.

use std::time::{Duration, Instant};

use quorate_sdk::{ApiError, Client};
use quorate_templates::types::{Request, ResourceType, Step, coerce};
use quorate_templates::value::take;
use quorate_templates::{REF, RemovalPolicy};
use quorate_wire::client::{at, text, texts};
use serde_json::{Value, json};

use super::job::{Job, OUTAGE_MAX};
use crate::error::{Failure, Result, failed};
use crate::model::Resource;
use crate::references::{generate_secret, resolve};

/// The timeout for a resource to become ready. A restore or a new index may take hours.
const READY_WITHIN: Duration = Duration::from_secs(36 * 3_600);
/// How long a stack retries an API call while the resource that it changes is busy.
const BUSY_MAX: Duration = Duration::from_secs(60);
const STEPS_MAX: usize = 2_000;
const FAILED_STATES: [&str; 4] = ["fail", "incompatible", "inaccessible", "storage-full"];

fn says(error: &ApiError, phrases: &[&str]) -> bool {
    let said = error.to_string().to_lowercase();
    phrases.iter().any(|phrase| said.contains(phrase))
}

fn is_busy(error: &ApiError) -> bool {
    let is_of_state = error.code.starts_with("Invalid") && error.code.contains("State");
    (is_of_state || says(error, &["resourceinuse", "modified multiple times"]))
        && !says(error, &["already"])
}

impl Job<'_> {
    pub(super) fn settings(&self, own: &ResourceType, resource: &Resource) -> Result<Value> {
        let tags = &self
            .region
            .definition(&self.stack().definition)?
            .record
            .tags;
        Ok(own.settings(
            &resource.deployed.properties,
            &resource.identity.name,
            self.client.region.as_str(),
            tags,
        )?)
    }

    pub(super) async fn apply_own(
        &self,
        own: &ResourceType,
        resource: &mut Resource,
    ) -> Result<()> {
        self.resume(own, resource).await?;
        // Resolve a dynamic reference in the name only once: if its value changed later, the stack would delete somebody else's
        // resource.
        if let Value::String(name) = resolve(&self.client, &json!(resource.identity.name)).await? {
            resource.identity.name = name;
        }
        resource.wanted = self.settings(own, resource)?;
        if resource.applied.is_null() {
            let creation = own.creation(&resource.identity, &resource.wanted);
            // Plan the first update after the creation as a dry run. A property that no API call can apply then fails before the
            // resource is created.
            own.next_step(
                &resource.identity,
                &creation.applied,
                &resource.wanted,
                false,
            )?;
            if !own.is_built_in && self.describe(own, resource).await?.is_some() {
                return Err(failed(format!(
                    "{} already exists.",
                    resource.identity.name
                )));
            }
            self.take_step(own, resource, creation).await?;
        }
        self.take_steps(own, resource, false).await?;
        let found = self.wait_until_ready(own, resource).await?;
        let id = json!(
            resource
                .identity
                .id
                .as_ref()
                .unwrap_or(&resource.identity.name)
        );
        resource.deployed.attributes = [(REF.to_owned(), id)].into();
        for (name, paths) in own.attribute_paths() {
            let values = Vec::from_iter(paths.split('|').flat_map(|path| texts(&found, path)));
            let value = match &values[..] {
                _ if name.ends_with("List") || name.ends_with("Identifiers") => json!(values),
                [] => continue,
                _ => json!(values.join(if paths.contains('|') { "|" } else { "," })),
            };
            resource.deployed.attributes.insert(name.clone(), value);
        }
        Ok(())
    }

    pub(super) async fn take_steps(
        &self,
        own: &ResourceType,
        resource: &mut Resource,
        is_final: bool,
    ) -> Result<()> {
        self.resume(own, resource).await?;
        let next = |resource: &Resource| {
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
            self.wait_until_ready(own, resource).await?;
            let Some(step) = next(resource)? else {
                return Ok(());
            };
            self.take_step(own, resource, step).await?;
        }
        Err(failed(format!(
            "A resource takes at most {STEPS_MAX} calls."
        )))
    }

    pub(super) async fn delete_own(
        &self,
        own: &ResourceType,
        resource: &mut Resource,
        policy: RemovalPolicy,
    ) -> Result<()> {
        if let Err(error) = self.resume(own, resource).await
            && (resource.sent.is_some() || matches!(error, Failure::Catalog(_)))
        {
            return Err(error);
        }
        let is_readable = own.reading(&resource.identity, &resource.wanted).is_some();
        if resource.applied.is_null() {
            return Ok(());
        }
        match self.describe(own, resource).await? {
            None if is_readable => return Ok(()),
            // Check deletion protection first: the API would refuse only the last call, after the replicas are gone.
            Some(found) if found["DeletionProtectionEnabled"] == true => {
                return Err(failed("The table is protected against deletion."));
            }
            Some(found)
                if text(&found, "DeletionProtection") == "true"
                    && own.detached(&resource.applied) != resource.applied =>
            {
                return Err(failed("The cluster is protected against deletion."));
            }
            _ => {}
        }
        resource.wanted = own.detached(&resource.applied);
        self.take_steps(own, resource, true).await?;
        let snapshot = (policy == RemovalPolicy::Snapshot)
            .then(|| format!("{}-final-{}", resource.identity.name, resource.suffix()));
        let Some(request) =
            own.deletion(&resource.identity, &resource.applied, snapshot.as_deref())
        else {
            return Ok(());
        };
        let since = Instant::now();
        let mut is_sent = false;
        while let Some(found) = self.describe(own, resource).await? {
            let is_going = own
                .ready
                .keys()
                .map(String::as_str)
                .chain(["KeyState"])
                .any(|path| {
                    !path.contains('.') && text(&found, path).to_lowercase().contains("delet")
                });
            if !is_going && !is_sent {
                match self.send(&request, &mut false).await {
                    Err(Failure::Api(error))
                        if error.is_not_found() || says(&error, &["already being deleted"]) => {}
                    answer => drop(answer?),
                }
                is_sent = true;
            }
            if own.lingers {
                break;
            }
            self.pause(since, READY_WITHIN).await?;
        }
        Ok(())
    }

    /// Describes a stack's resource through its service's API. None if it does not exist, or its type has no call that reads it.
    pub(super) async fn describe(
        &self,
        own: &ResourceType,
        resource: &Resource,
    ) -> Result<Option<Value>> {
        let Some(request) = own.reading(&resource.identity, &resource.wanted) else {
            return Ok(None);
        };
        let (client, input) = self.prepare(&request).await?;
        let answer = self
            .read(&client, &request.api, &request.operation, &input)
            .await?;
        Ok(answer.and_then(|answer| {
            if own.at.is_empty() {
                Some(answer)
            } else {
                at(&answer, &own.at).first().copied().cloned()
            }
        }))
    }

    async fn wait_until_ready(&self, own: &ResourceType, resource: &mut Resource) -> Result<Value> {
        let since = Instant::now();
        while own.reading(&resource.identity, &resource.wanted).is_some() {
            let found = self
                .describe(own, resource)
                .await?
                .ok_or_else(|| failed(format!("{} does not exist.", resource.identity.name)))?;
            resource.identity.arn = texts(&found, &own.arn).pop();
            match own.ready.iter().find_map(|(path, ready)| {
                texts(&found, path)
                    .into_iter()
                    .find(|state| !ready.contains(state))
            }) {
                None => return Ok(found),
                Some(state)
                    if state != "failing-over"
                        && FAILED_STATES
                            .iter()
                            .any(|word| state.to_lowercase().contains(word)) =>
                {
                    return Err(failed(format!(
                        "{} is in the state {state}.",
                        resource.identity.name
                    )));
                }
                Some(_) => self.pause(since, READY_WITHIN).await?,
            }
        }
        Ok(Value::Null)
    }

    /// Resends the API call that an interrupted job recorded for this resource, if any.
    async fn resume(&self, own: &ResourceType, resource: &mut Resource) -> Result<()> {
        match resource.sent.clone() {
            Some(step) => self.take_step(own, resource, step).await,
            None => Ok(()),
        }
    }

    async fn take_step(
        &self,
        own: &ResourceType,
        resource: &mut Resource,
        step: Step,
    ) -> Result<()> {
        if let Some(request) = &step.request {
            let mut is_repeated = resource.sent.replace(step.clone()).is_some();
            self.save(resource).await?;
            let is_creation = resource.applied.is_null();
            let removes = ["Delete", "Deregister", "Detach", "Remove"]
                .iter()
                .any(|verb| request.operation.starts_with(verb));
            match self.send(request, &mut is_repeated).await {
                Ok(answer) if is_creation => {
                    resource.identity.id = own.id.as_ref().map(|path| text(&answer, path))
                }
                Ok(_) => {}
                Err(Failure::Api(error)) if !error.is_transient() => {
                    let is_done = if is_creation {
                        is_repeated && self.describe(own, resource).await?.is_some()
                    } else {
                        says(
                            &error,
                            &[
                                "no modifications",
                                "will not change",
                                "not found in global cluster",
                            ],
                        ) || (error.is_not_found() && (removes || is_repeated))
                            || (is_repeated && says(&error, &["already"]))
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

    /// Sends a request, with retries. Sets `is_repeated` once an attempt may have taken effect.
    async fn send(&self, request: &Request, is_repeated: &mut bool) -> Result<Value> {
        let since = Instant::now();
        loop {
            match self.send_once(request).await {
                Err(Failure::Api(error))
                    if error.is_transient() && since.elapsed() < OUTAGE_MAX =>
                {
                    *is_repeated = true
                }
                Err(Failure::Api(error)) if is_busy(&error) && since.elapsed() < BUSY_MAX => {}
                answer => return answer,
            }
            self.pause(since, Duration::MAX).await?;
        }
    }

    async fn send_once(&self, request: &Request) -> Result<Value> {
        let Request { api, operation, .. } = request;
        let (client, mut input) = self.prepare(request).await?;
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
                quorate_templates::value::set(&mut document, "Version", json!("2012-10-17"));
                input["PolicyDocument"] = document.to_string().into();
                Ok(client.call(api, operation, &input).await?)
            }
            answer => Ok(answer?),
        }
    }

    async fn prepare(&self, request: &Request) -> Result<(Client, Value)> {
        let mut client = self.client.clone();
        let mut input = resolve(&client, &request.input).await?;
        if input["SecretString"].is_object() {
            input["SecretString"] = generate_secret(&input["SecretString"])?.into();
        }
        if let Value::String(region) = take(&mut input, "CallRegion") {
            if let Some(Value::String(arn)) = input.get_mut("ResourceArn") {
                *arn = arn.replacen(client.region.as_str(), &region, 1);
            }
            client.region = region.parse().map_err(failed)?;
        }
        Ok((client, coerce(&request.api, "", &input)))
    }
}

/// Deletes an IAM policy's old versions. A managed policy has at most five versions, and only one when it is deleted.
async fn delete_old_versions(client: &Client, arn: &Value) -> Result<()> {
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
