//! The parameters of a family: those that its engines describe, and those that RDS adds.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};

use quorate_base::{NodeId, ZoneName};
use quorate_control::StoredRecord;
use quorate_rds::model::{
    HostEngineList, InstalledEngineVersion, ParameterApplyTiming, ParameterSpec,
};
use quorate_rds::offerings::{
    EngineParameterTreatment, EngineProgram, LIBRARIES_NOT_OFFERED, PRELOAD_LIBRARIES,
    added_parameters, major_of, program_version, rule_of,
};

use crate::engines::AvailableEngines;
use crate::parameter_group::parameter_discovery::parameters_of;
use crate::{RdsError, RequestContext, Result};

pub(super) const PRELOAD_PARAMETERS: [&str; 2] =
    ["shared_preload_libraries", "session_preload_libraries"];

/// The specifications of all parameters in one RDS parameter group family.
pub(super) struct FamilyParameterSpecs {
    /// The newest installed engine version of this parameter group family.
    pub(super) version: String,
    /// The parameters' specifications, by lower-case name.
    pub(super) specs: BTreeMap<String, ParameterSpec>,
    /// For each shared library that some hosts lack, the zones of those hosts.
    pub(super) missing_libraries: BTreeMap<String, BTreeSet<ZoneName>>,
    /// Whether all nodes run a release that omits parameters marked as ignored from an engine's configuration.
    pub(super) can_ignore: bool,
    /// Whether the family is one of Aurora's.
    pub(super) is_aurora: bool,
}

impl FamilyParameterSpecs {
    pub(super) async fn read(
        context: &RequestContext<'_>,
        family: &str,
    ) -> Result<FamilyParameterSpecs> {
        let engines = AvailableEngines::read(context).await?;
        let versions = engines.versions_of_family(&engines.running_family(family));
        let Some(version) = versions.first().copied() else {
            return Err(RdsError::InsufficientCapacity(format!(
                "No host of region {} can run {family}, so its parameters are not known.",
                context.region.name
            )));
        };
        let hosts: Vec<StoredRecord<HostEngineList>> = context.list().await?;
        let can_ignore = hosts.iter().all(|host| host.record.describes_engines);
        let of = |version: &&str| InstalledEngineVersion {
            engine: EngineProgram::of_version(version).name().to_owned(),
            version: program_version(version).to_owned(),
        };
        let described = parameters_of(
            context,
            &Vec::from_iter(versions.iter().map(of)),
            can_ignore,
        )
        .await?;
        let program = EngineProgram::of_version(version);
        let mut specs: BTreeMap<String, ParameterSpec> = BTreeMap::new();
        for spec in described
            .into_iter()
            .flat_map(|of| of.parameters)
            .chain(added_parameters(program))
        {
            match specs.entry(spec.name.to_ascii_lowercase()) {
                Entry::Vacant(entry) => drop(entry.insert(spec)),
                Entry::Occupied(entry) => widen(entry.into_mut(), spec),
            }
        }
        for (name, spec) in &mut specs {
            adjust(program, name, spec);
        }
        Ok(FamilyParameterSpecs {
            missing_libraries: missing_libraries(hosts, version),
            version: version.to_owned(),
            specs,
            can_ignore,
            is_aurora: family.starts_with("aurora-"),
        })
    }

    pub(super) fn program(&self) -> EngineProgram {
        EngineProgram::of_version(&self.version)
    }

    /// Looks up a parameter's specification by its lower-case name. For MySQL, a hyphen in the name also matches an underscore.
    pub(super) fn find(&self, name: &str) -> Option<&ParameterSpec> {
        let other = || {
            self.specs
                .get(&name.replace('-', "_"))
                .filter(|_| self.program().traits().has_option_file)
        };
        self.specs.get(name).or_else(other)
    }

    /// Whether an engine parameter is passed on, ignored or refused. A free-text parameter is refused unless a rule explicitly
    /// allows it.
    pub(super) fn rule(&self, spec: &ParameterSpec) -> EngineParameterTreatment {
        match rule_of(self.program(), &spec.name.to_ascii_lowercase()) {
            Some(
                rule @ (EngineParameterTreatment::Owned(_)
                | EngineParameterTreatment::Recorded(_)
                | EngineParameterTreatment::Pinned(..)),
            ) => rule,
            _ if spec.context == ParameterApplyTiming::Internal => EngineParameterTreatment::Owned(
                "it is a fact about the engine, or is for its developers",
            ),
            None if spec.data_type == "string" => EngineParameterTreatment::Owned(
                "it may name a file, a program or a library of the host",
            ),
            rule => rule.unwrap_or(EngineParameterTreatment::Open),
        }
    }
}

/// Merges two specifications of a parameter: a family that two engine programs serve accepts the values of either.
fn widen(spec: &mut ParameterSpec, other: ParameterSpec) {
    if other.context == ParameterApplyTiming::Reload {
        spec.context = ParameterApplyTiming::Reload;
    }
    if spec.data_type == other.data_type {
        let known: BTreeSet<String> = spec
            .allowed
            .iter()
            .map(|word| word.to_ascii_lowercase())
            .collect();
        spec.allowed.extend(
            other
                .allowed
                .into_iter()
                .filter(|word| !known.contains(&word.to_ascii_lowercase())),
        );
    }
    if let (Some((min, max)), Some((least, most))) = (&mut spec.range, other.range) {
        let number = |text: &str| text.parse::<f64>().ok();
        if number(&least) < number(min) {
            *min = least;
        }
        if number(&most) > number(max) {
            *max = most;
        }
    }
}

/// Restricts or widens a parameter's allowed values to those of RDS, where they differ from the engine's.
fn adjust(program: EngineProgram, name: &str, spec: &mut ParameterSpec) {
    let (words, is_list) = match rule_of(program, name) {
        Some(EngineParameterTreatment::Words(words, is_list)) => (words.to_vec(), is_list),
        Some(EngineParameterTreatment::Also(values)) => {
            for value in values.iter().map(|value| (*value).to_owned()) {
                let range = spec.range.as_ref().map(|_| (value.clone(), value.clone()));
                let allowed = Vec::from_iter(range.is_none().then_some(value));
                let wider = ParameterSpec {
                    range,
                    allowed,
                    ..spec.clone()
                };
                widen(spec, wider);
            }
            return;
        }
        _ if PRELOAD_PARAMETERS.contains(&name) => {
            let offered = PRELOAD_LIBRARIES.iter().map(|library| library.name);
            (
                offered
                    .chain(LIBRARIES_NOT_OFFERED.iter().copied())
                    .collect(),
                true,
            )
        }
        _ => return,
    };
    spec.data_type = String::from(if is_list { "words" } else { "enum" });
    spec.allowed = words.into_iter().map(str::to_owned).collect();
    spec.range = None;
}

/// The libraries that hosts of this version lack, with their zones.
fn missing_libraries(
    hosts: Vec<StoredRecord<HostEngineList>>,
    version: &str,
) -> BTreeMap<String, BTreeSet<ZoneName>> {
    let mut missing: BTreeMap<String, BTreeSet<ZoneName>> = BTreeMap::new();
    for host in hosts {
        let Ok(node) = host.id.parse::<NodeId>() else {
            continue;
        };
        let of_family = |(of, _): &(String, _)| major_of(of) == major_of(version);
        let libraries = host.record.missing_libraries.into_iter().filter(of_family);
        for library in libraries.flat_map(|(_, libraries)| libraries) {
            missing.entry(library).or_default().insert(node.zone());
        }
    }
    missing
}

/// Formats a parameter's `AllowedValues` for API responses: a range, or a comma-separated list.
pub(super) fn allowed_values(spec: &ParameterSpec) -> Option<String> {
    match &spec.range {
        _ if spec.data_type == "bool" => Some(String::from("0,1")),
        Some((min, max)) => Some(format!("{min}-{max}")),
        None => Some(spec.allowed.join(",")).filter(|words| !words.is_empty()),
    }
}
