//! Decides which resources of a template are deployed side by side.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use crate::json_values::{fields, items, text};
use crate::template::DeclaredResource;
use crate::types::ResourceLifecycleDefinition;

/// The most resources of one stack that are deployed at once.
const RUNNING_MAX: usize = 32;

/// The resources of a deployment that wait, run or have failed.
#[derive(Debug)]
pub struct ResourceDeploymentQueue<'t> {
    waiting: Vec<(usize, &'t DeclaredResource)>,
    running: Vec<&'t DeclaredResource>,
    unfinished: BTreeSet<&'t String>,
}

impl<'t> ResourceDeploymentQueue<'t> {
    /// The schedule of resources that are in the order of their dependencies.
    #[must_use]
    pub fn new(resources: &'t [DeclaredResource]) -> ResourceDeploymentQueue<'t> {
        ResourceDeploymentQueue {
            waiting: resources.iter().enumerate().collect(),
            running: Vec::new(),
            unfinished: resources.iter().map(|it| &it.id).collect(),
        }
    }

    /// The first resource that may begin now, with its position.
    pub fn start(&mut self) -> Option<(usize, &'t DeclaredResource)> {
        let is_ready = |(_, declared): &(usize, &DeclaredResource)| {
            let shares_lane =
                |other: &&DeclaredResource| other.lane.is_some() && other.lane == declared.lane;
            !declared
                .depends_on
                .iter()
                .any(|id| self.unfinished.contains(id))
                && !self.running.iter().any(shares_lane)
        };
        let at = self.waiting.iter().position(is_ready);
        let next = self
            .waiting
            .remove(at.filter(|_| self.running.len() < RUNNING_MAX)?);
        self.running.push(next.1);
        Some(next)
    }

    /// Ends a resource's turn. Those that depend on it begin only if it has succeeded.
    pub fn end(&mut self, declared: &DeclaredResource, has_succeeded: bool) {
        self.running.retain(|other| other.id != declared.id);
        if has_succeeded {
            self.unfinished.remove(&declared.id);
        }
    }
}

/// The name of the queue in which a resource waits for others, if any.
///
/// A cluster's instances take turns, so that the first becomes the writer, and a change never restarts all at once. Resources that
/// take no time gain nothing side by side, and emulators expect them in order.
pub(crate) fn lane(kind: &str, resource: &Value) -> Option<String> {
    let is_slow = kind == "AWS::CloudFormation::Stack"
        || ResourceLifecycleDefinition::named(kind)
            .is_some_and(|own| own.holds_data && !own.ready.is_empty());
    let parents = ["DBClusterIdentifier", "SourceDBInstanceIdentifier"];
    let parent = parents
        .iter()
        .find_map(|name| resource["Properties"].get(name));
    match parent {
        _ if !is_slow => Some(String::new()),
        Some(parent) if kind == "AWS::RDS::DBInstance" => Some(parent.to_string()),
        _ => None,
    }
}

/// Makes each resource depend on the earlier ones whose own name it mentions, as when both get that name from a parameter.
pub(crate) fn add_dependencies_by_name(
    ordered: &mut [DeclaredResource],
    properties: &BTreeMap<String, Value>,
) {
    let mut owners: BTreeMap<String, String> = BTreeMap::new();
    for declared in ordered {
        let mut own = properties[&declared.id].clone();
        let name = ResourceLifecycleDefinition::named(&declared.kind)
            .map(|it| text(&crate::json_values::take(&mut own, it.name_property())));
        let mut waiting = vec![&own];
        while let Some(value) = waiting.pop() {
            match value {
                Value::String(whole) => {
                    let words = whole.split([':', '/']).chain([whole.as_str()]);
                    let named = words.filter_map(|word| owners.get(word));
                    declared.depends_on.extend(named.cloned());
                }
                Value::Array(_) => waiting.extend(items(value)),
                other => waiting.extend(fields(other).map(|(_, field)| field)),
            }
        }
        if let Some(name) = name.filter(|name| !name.is_empty()) {
            owners.entry(name).or_insert_with(|| declared.id.clone());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{ExpressionInputs, ValidatedTemplate, parse};

    #[test]
    fn slow_resources_run_side_by_side_unless_one_names_another_or_shares_its_cluster() {
        let text = "Resources:
            A: {Type: AWS::RDS::DBCluster, Properties: {DBClusterIdentifier: shop}}
            B: {Type: AWS::RDS::DBInstance, Properties: {DBClusterIdentifier: shop}}
            C: {Type: AWS::RDS::DBInstance, Properties: {DBClusterIdentifier: shop}}
            D: {Type: AWS::RDS::DBInstance}
            E: {Type: Other}
            F: {Type: Other}";
        let document = parse(text).unwrap();
        let template = ValidatedTemplate::new(&document, ExpressionInputs::default()).unwrap();
        let mut schedule = ResourceDeploymentQueue::new(&template.resources);
        for expected in ["ADE", "BF", "C", ""] {
            let wave = Vec::from_iter(std::iter::from_fn(|| schedule.start()).map(|it| it.1));
            assert_eq!(
                String::from_iter(wave.iter().map(|it| it.id.as_str())),
                expected
            );
            wave.iter().for_each(|it| schedule.end(it, true));
        }
    }
}
