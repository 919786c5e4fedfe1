//! The operations on experiments.

use quorate_wire::framework::{ApiHandlerError, date, require};
use serde_json::{Value, json};

use quorate_base::UnixMillis;
use quorate_control::{StoredRecord, Txn};

use crate::api::request::{FisRequest, require_same, with};
use crate::api::templates;
use crate::experiment::{
    ExecutionProgress, Experiment, ExperimentHeartbeat, ExperimentStatus, ResolvedTarget,
};
use crate::run::run;

/// AWS's quota of active experiments.
const ACTIVE_MAX: usize = 5;
/// The most experiments kept. The oldest finished ones are evicted first.
const KEPT_MAX: usize = 200;

pub(super) async fn start(request: &FisRequest<'_>) -> Result<Value, ApiHandlerError> {
    let (id, request_digest) = request.identity("EXP")?;
    let catalog = &request.region.catalog;
    let mut all = catalog.list::<Experiment>().await?;
    if let Some(first) = all.iter().find(|stored| stored.id == id) {
        require_same(&first.record.request_digest, &request_digest)?;
        return Ok(shape(request, &id, &first.record));
    }
    let experiment = read_request(request, request_digest).await?;
    all.sort_by_key(|stored| stored.record.created_at);
    let (ended, active): (Vec<_>, Vec<_>) = all
        .iter()
        .partition(|stored| stored.record.progress.status.has_ended());
    if active.len() >= ACTIVE_MAX {
        return Err(ApiHandlerError::Quota(format!(
            "A region runs at most {ACTIVE_MAX} experiments at once. Stop one, or wait for its end."
        )));
    }
    let mut txn = Txn::new()
        .insert(&id, &experiment)
        .insert(&id, &ExperimentHeartbeat { beats: 0 });
    for old in ended.iter().take((all.len() + 1).saturating_sub(KEPT_MAX)) {
        txn = txn.discard::<Experiment>(&old.id);
    }
    catalog.commit(txn).await?;
    tokio::spawn(run(request.region.clone(), id.clone()));
    Ok(shape(request, &id, &experiment))
}

async fn read_request(
    request: &FisRequest<'_>,
    request_digest: String,
) -> Result<Experiment, ApiHandlerError> {
    let template_id = request
        .input
        .experiment_template_id
        .cloned()
        .unwrap_or_default();
    let tags = request.tag_change()?.added;
    let mode = &request
        .input
        .experiment_options
        .cloned()
        .unwrap_or_default()["actionsMode"];
    require(
        mode.is_null() || mode == "run-all" || mode == "skip-all",
        || format!("The actionsMode must be run-all or skip-all, not {mode}."),
    )?;
    let plan = templates::find(request, &template_id).await?.record.plan;
    let pending = |name: &String| {
        (
            name.clone(),
            ExecutionProgress::new(ExperimentStatus::Pending, "Initial state"),
        )
    };
    let now = UnixMillis::now();
    Ok(Experiment {
        template_id,
        account: request.account.clone(),
        actions: plan.actions.keys().map(pending).collect(),
        plan,
        tags,
        is_preview: mode == "skip-all",
        progress: ExecutionProgress {
            started_at: Some(now),
            ..ExecutionProgress::new(ExperimentStatus::Initiating, "Experiment is initiating.")
        },
        resolved: Default::default(),
        created_at: now,
        request_digest,
    })
}

pub(super) async fn find(
    request: &FisRequest<'_>,
    id: &str,
) -> Result<StoredRecord<Experiment>, ApiHandlerError> {
    request.find("experiment", id).await
}

pub(super) async fn get(request: &FisRequest<'_>) -> Result<Value, ApiHandlerError> {
    let stored = find(request, request.name()).await?;
    Ok(shape(request, &stored.id, &stored.record))
}

/// Lists experiments, newest first.
pub(super) async fn list(request: &FisRequest<'_>) -> Result<Value, ApiHandlerError> {
    let mut all = request.region.catalog.list::<Experiment>().await?;
    if let Some(template) = request.input.experiment_template_id.get() {
        all.retain(|stored| stored.record.template_id == *template);
    }
    let item = |StoredRecord { id, record, .. }: &StoredRecord<Experiment>| {
        let key = format!("{:016x}{id}", u64::MAX - record.created_at.0);
        (key, summary(request, id, record))
    };
    request.page("experiments", all.iter().map(item).collect())
}

/// Stops an experiment. An experiment that has ended stays as it is: tests stop theirs when they clean up.
pub(super) async fn stop(request: &FisRequest<'_>) -> Result<Value, ApiHandlerError> {
    let stored = find(request, request.name()).await?;
    let mut experiment = stored.record.clone();
    if !experiment.progress.status.has_ended() {
        let progress = &mut experiment.progress;
        progress.go(
            ExperimentStatus::Stopping,
            "Stopping Experiment.",
            UnixMillis::now(),
        );
        let txn = Txn::new().replace(&stored, &experiment);
        request.region.catalog.commit(txn).await?;
    }
    Ok(shape(request, &stored.id, &experiment))
}

pub(super) async fn resolved_targets(request: &FisRequest<'_>) -> Result<Value, ApiHandlerError> {
    let experiment = find(request, request.name()).await?.record;

    let mut items = Vec::new();
    for (name, resources) in &experiment.resolved {
        if request.input.target_name.admits(name) {
            items.extend(resources.iter().map(|resource| {
                let item = json!({
                    "resourceType": experiment.plan.targets[name].resource_type,
                    "targetName": name,
                    "targetInformation": information(&experiment, resource),
                });
                (format!("{name} {}", resource.arn), item)
            }));
        }
    }
    request.page("resolvedTargets", items)
}

/// The `targetInformation` of a resource that an FIS experiment selected: its ARN, as at AWS, and the last action's measurements.
/// AWS's shape allows only strings.
fn information(experiment: &Experiment, resource: &ResolvedTarget) -> Value {
    let found = experiment.actions.values();
    let found = found.filter_map(|a| Some((a.ended_at, a.findings.get(&resource.arn)?)));
    let figures = found.max_by_key(|(at, _)| *at).map(|(_, finding)| {
        json!({
            "verdict": if finding.has_passed { "passed" } else { "failed" },
            "failedOver": finding.has_failed_over.to_string(),
            "withoutWritesMilliseconds": finding.without_writes_ms.map(|ms| ms.to_string()),
            "recoveryMilliseconds": finding.recovery_ms.map(|ms| ms.to_string()),
        })
    });
    with(json!({ "arn": resource.arn }), json!(figures))
}

fn state(progress: &ExecutionProgress) -> Value {
    json!({ "status": progress.status, "reason": progress.reason })
}

fn times(progress: &ExecutionProgress) -> Value {
    json!({
        "startTime": progress.started_at.map(date),
        "endTime": progress.ended_at.map(date),
    })
}

fn summary(request: &FisRequest<'_>, id: &str, experiment: &Experiment) -> Value {
    let mut options = json!(experiment.plan.experiment_options);
    options["actionsMode"] = json!(if experiment.is_preview {
        "skip-all"
    } else {
        "run-all"
    });
    json!({
        "id": id,
        "arn": request.arn("experiment", id),
        "experimentTemplateId": experiment.template_id,
        "state": state(&experiment.progress),
        "creationTime": date(experiment.created_at),
        "tags": experiment.tags,
        "experimentOptions": options,
    })
}

fn shape(request: &FisRequest<'_>, id: &str, experiment: &Experiment) -> Value {
    let mut whole = with(json!(experiment.plan), summary(request, id, experiment));
    for (name, progress) in &experiment.actions {
        let action = &mut whole["actions"][name];
        *action = with(action.take(), times(progress));
        action["state"] = state(progress);
    }
    json!({ "experiment": with(whole, times(&experiment.progress)) })
}
