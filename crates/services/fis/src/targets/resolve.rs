//! Resolves an experiment's targets to resources, following AWS's "Targets for AWS FIS".

use std::collections::BTreeMap;

use quorate_wire::in_process_client::ServiceErrorResponse;
use rand::seq::SliceRandom;

use quorate_base::ZoneName;

use quorate_wire::in_process_client::texts;

use crate::experiment::ResolvedTarget;
use crate::fault_injector::{FaultError, TargetKind};
use crate::offerings::{self, ResourceType, listed};
use crate::targets::api_client::ExperimentApiClient;
use crate::targets::inventory::TargetCandidate;
use crate::template::{ExperimentDefinition, SelectionMode, TemplateTarget};

/// The most resources that one FIS target may select. Each is monitored separately, and its result is kept in the catalog.
const RESOURCES_MAX: usize = 20;
/// The most existing resources that an error message lists.
const NAMED_MAX: usize = 5;

/// Resolves each FIS target that an action of the experiment uses to its resources.
pub(crate) async fn resolve(
    apis: &ExperimentApiClient<'_>,
    plan: &ExperimentDefinition,
) -> Result<BTreeMap<String, Vec<ResolvedTarget>>, FaultError> {
    let mut resolved = BTreeMap::new();
    for (name, target) in &plan.targets {
        let mut actions = plan.actions.values();
        if !actions.any(|action| action.targets.values().any(|used| used == name)) {
            continue;
        }
        let of_target = |why: String| FaultError(format!("The target {name} {why}"));
        let (found, why_empty) = match offerings::resource_type(&target.resource_type) {
            Some(known) => {
                let mut all = apis.candidates(known.kind).await?;
                all.shuffle(&mut rand::rng());
                let found = select(target, known, &all, &apis.region.zones).map_err(of_target)?;
                let hint = "Check its tags, filters, zones and selectionMode.";
                (found, format!("{} {hint}", existing(known, &all)))
            }
            None => {
                let why = format!("Quorate has no {}.", target.resource_type);
                (Vec::new(), why)
            }
        };
        if found.is_empty() && !plan.skips_empty_targets() {
            return Err(of_target(format!(
                "resolved to no resource. {why_empty} The emptyTargetResolutionMode skip would skip its actions."
            )));
        }
        resolved.insert(name.clone(), found);
    }
    Ok(resolved)
}

/// The ARNs of all resources that match an FIS target's tags and filters at present, ignoring its zones and selection mode.
pub(crate) async fn reachable(
    apis: &ExperimentApiClient<'_>,
    target: &TemplateTarget,
) -> Result<Vec<String>, ServiceErrorResponse> {
    let Some(known) = offerings::resource_type(&target.resource_type) else {
        return Ok(Vec::new());
    };
    let all = apis.candidates(known.kind).await?.into_iter();
    Ok(all
        .filter(|candidate| has_traits(target, candidate))
        .map(|candidate| candidate.arn)
        .collect())
}

fn has_traits(target: &TemplateTarget, candidate: &TargetCandidate) -> bool {
    target
        .resource_tags
        .iter()
        .all(|(key, value)| candidate.tags.get(key) == Some(value))
        && target.filters.iter().all(|filter| {
            texts(&candidate.described, &filter.path)
                .iter()
                .any(|text| filter.values.contains(text))
        })
}

/// Selects the first resources that match an FIS target. An error's text continues a sentence that begins with the target's name.
fn select(
    target: &TemplateTarget,
    known: &ResourceType,
    all: &[TargetCandidate],
    zones: &[ZoneName],
) -> Result<Vec<ResolvedTarget>, String> {
    let is_named = |arn: &String, candidate: &TargetCandidate| match known.kind {
        TargetKind::GlobalTable => *arn == candidate.arn,
        _ => arn.eq_ignore_ascii_case(&candidate.arn),
    };
    let arns = &target.resource_arns;
    if let Some(arn) = arns.iter().find(|a| !all.iter().any(|c| is_named(a, c))) {
        let existing = existing(known, all);
        return Err(format!("names {arn}, which does not exist. {existing}"));
    }
    let wanted = wanted_zones(target, known.kind, zones)?;
    let matches = |candidate: &&TargetCandidate| {
        let is_there = |zone: &ZoneName| candidate.zones.iter().any(|z| z == zone.as_str());
        (arns.is_empty() || arns.iter().any(|arn| is_named(arn, candidate)))
            && has_traits(target, candidate)
            && (wanted.is_empty() || wanted.iter().any(is_there))
    };
    let mut found: Vec<&TargetCandidate> = all.iter().filter(matches).collect();
    match target.selection() {
        Some(SelectionMode::Count(count)) => found.truncate(count),
        // Round the percentage of resources down, as AWS does.
        Some(SelectionMode::Percent(percent)) => found.truncate(found.len() * percent / 100),
        Some(SelectionMode::All) | None => {}
    }
    if found.len() > RESOURCES_MAX {
        let count = found.len();
        return Err(format!(
            "resolved to {count} resources. At most {RESOURCES_MAX} are allowed: use COUNT(n)."
        ));
    }
    found.sort_by_key(|candidate| &candidate.arn);
    let has_zone = known.kind == TargetKind::ReplicationGroup;
    let resolved = found.into_iter().map(|candidate| ResolvedTarget {
        kind: known.kind,
        id: candidate.id.clone(),
        arn: candidate.arn.clone(),
        zone: wanted.first().filter(|_| has_zone).cloned(),
        regions: candidate.regions.clone(),
    });
    Ok(resolved.collect())
}

/// The Availability Zones to which an FIS target's parameter restricts it; empty for any zone.
fn wanted_zones(
    target: &TemplateTarget,
    kind: TargetKind,
    zones: &[ZoneName],
) -> Result<Vec<ZoneName>, String> {
    let Some(named) = target.parameters.values().next() else {
        return Ok(Vec::new());
    };
    let names = match kind {
        TargetKind::ReplicationGroup => vec![named.as_str()],
        _ if named.eq_ignore_ascii_case("all") => Vec::new(),
        _ => named.split(',').map(str::trim).collect(),
    };
    let find = |name: &str| {
        // AWS maps ids such as use1-az2 to names account by account. Here az2 is the second zone.
        let number = name.rsplit_once("-az").map(|(_, n)| n.parse::<usize>());
        let by_id = number.and_then(|number| zones.get(number.ok()?.checked_sub(1)?));
        let found = by_id.or_else(|| zones.iter().find(|zone| zone.as_str() == name));
        found.cloned().ok_or_else(|| {
            let zones = listed(zones.iter().map(ZoneName::as_str));
            format!("names the zone {name}. The zones of this region are {zones}.")
        })
    };
    names.into_iter().map(find).collect()
}

fn existing(known: &ResourceType, all: &[TargetCandidate]) -> String {
    let mut arns: Vec<&str> = all.iter().map(|c| c.arn.as_str()).collect();
    arns.sort_unstable();
    let named = listed(arns.into_iter().take(NAMED_MAX));
    match all.len() {
        0 => format!("This region has no {}.", known.name),
        1..=NAMED_MAX => format!("This region has {named}."),
        count => format!("This region has {named} and {} more.", count - NAMED_MAX),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn selected(more: Value) -> Result<String, String> {
        let mut target = json!({"resourceType": "aws:rds:db", "selectionMode": "ALL"});
        for (key, value) in more.as_object().unwrap() {
            target[key] = value.clone();
        }
        let candidate = |id: &str, team: &str, zone: &str, engine: &str| TargetCandidate {
            id: id.to_owned(),
            arn: format!("arn:{id}"),
            tags: [(String::from("team"), team.to_owned())].into(),
            zones: vec![format!("us-east-1{zone}")],
            described: json!({"Engine": engine, "Id": id}),
            ..TargetCandidate::default()
        };
        let all = [
            candidate("p", "x", "a", "mysql"),
            candidate("q", "x", "b", "postgres"),
            candidate("r", "y", "b", "postgres"),
        ];
        let zones = ["us-east-1a", "us-east-1b"].map(|zone| zone.parse().unwrap());
        let known = offerings::resource_type("aws:rds:db").unwrap();
        let target = serde_json::from_value(target).unwrap();
        let found = select(&target, known, &all, &zones)?;
        Ok(found.iter().map(|resource| resource.id.as_str()).collect())
    }

    #[test]
    fn arns_tags_filters_zones_and_modes_narrow_a_target() {
        let zones = |named| json!({"parameters": {"availabilityZoneIdentifiers": named}});
        let engine = json!([{"path": "Engine", "values": ["postgres", "oracle"]}]);
        for (target, ids) in [
            (json!({"resourceArns": ["arn:r", "arn:P"]}), "pr"),
            (json!({"resourceTags": {"team": "x"}}), "pq"),
            (json!({"resourceTags": {"team": "x", "b": "c"}}), ""),
            (
                json!({"resourceTags": {"team": "x"}, "filters": engine}),
                "q",
            ),
            (zones("us-east-1b"), "qr"),
            (zones("use1-az1"), "p"),
            (zones("all"), "pqr"),
            (json!({"selectionMode": "COUNT(2)"}), "pq"),
            (json!({"selectionMode": "PERCENT(50)"}), "p"),
        ] {
            assert_eq!(selected(target.clone()).as_deref(), Ok(ids), "{target}");
        }
        let said = selected(zones("us-east-1f")).unwrap_err();
        assert!(said.ends_with("are us-east-1a, us-east-1b."), "{said}");
        let said = selected(json!({"resourceArns": ["arn:s"]})).unwrap_err();
        assert!(said.ends_with("has arn:p, arn:q, arn:r."), "{said}");
    }
}
