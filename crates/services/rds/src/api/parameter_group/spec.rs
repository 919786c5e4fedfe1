//! The parameters of a family: what the engine tells of them, and what RDS adds.

use std::collections::{BTreeMap, BTreeSet};

use quorate_base::{NodeId, ZoneName};
use quorate_control::Stored;

use crate::api::context::Context;
use crate::api::engines::Engines;
use crate::api::error::RdsError;
use crate::catalogue::{
    PRELOAD_LIBRARIES, Program, added_parameters, enum_words, is_owned, major_of, program_version,
};
use crate::model::{EngineParameters, Host, ParameterContext, ParameterSpec};

/// The words of boolean parameters, as RDS shows them.
const BOOLEAN_ALLOWED: &str = "0,1";

const PRELOAD_PARAMETERS: [&str; 2] = ["shared_preload_libraries", "session_preload_libraries"];

/// The parameters of a family, by their names in lower case.
pub(crate) struct FamilySpecs {
    /// The newest version of the family, whose parameters these are.
    pub(super) version: String,
    pub(super) specs: BTreeMap<String, ParameterSpec>,
    /// The zones whose hosts lack a library.
    pub(super) missing_libraries: BTreeMap<String, BTreeSet<ZoneName>>,
}

impl FamilySpecs {
    /// Reads the parameters that hosts report for the newest version of a family.
    pub(crate) async fn read(context: &Context<'_>, family: &str) -> Result<FamilySpecs, RdsError> {
        let engines = Engines::read(context).await?;
        let families = engines.families();
        let version = families
            .iter()
            .find(|(known, _)| known == family)
            .map(|(_, version)| (*version).to_owned())
            .ok_or_else(|| {
                RdsError::InsufficientCapacity(format!(
                    "No host of region {} can run {family}, so its parameters are not known.",
                    context.region.name
                ))
            })?;
        let program = Program::of_version(&version);
        let id = format!("{}-{}", program.name(), program_version(&version));
        let stored = context
            .read::<EngineParameters>(&id)
            .await?
            .ok_or_else(|| RdsError::RegionStarting(context.region.name.clone()))?;
        let added = (program == Program::Postgres).then(added_parameters);
        let specs = stored.record.parameters.into_iter();
        let specs = specs.chain(added.into_iter().flatten());
        let specs = specs.map(|spec| (spec.name.to_ascii_lowercase(), spec));
        Ok(FamilySpecs {
            specs: specs.collect(),
            missing_libraries: missing_libraries(context, &version).await?,
            version,
        })
    }

    /// Refuses libraries that a host lacks: a server does not start with them.
    pub(super) fn require_libraries(
        &self,
        spec: &ParameterSpec,
        value: &str,
    ) -> Result<(), RdsError> {
        if !is_preload(spec) {
            return Ok(());
        }
        let asked: Vec<&str> = value.split(',').map(str::trim).collect();
        let mut asked = PRELOAD_LIBRARIES.iter().filter(|library| {
            let mut asked = asked.iter();
            asked.any(|asked| library.name.eq_ignore_ascii_case(asked))
        });
        let Some((library, zones)) =
            asked.find_map(|library| Some((library, self.missing_libraries.get(library.name)?)))
        else {
            return Ok(());
        };
        let zones: Vec<&str> = zones.iter().map(ZoneName::as_str).collect();
        Err(RdsError::InvalidValue(format!(
            "Invalid parameter value: {value} for: {} The library {} is not installed in {}: install the package {} on \
             the hosts there and restart their zones.",
            spec.name,
            library.name,
            zones.join(", "),
            library.package(major_of(&self.version))
        )))
    }
}

/// Which libraries hosts lack that can run this version.
async fn missing_libraries(
    context: &Context<'_>,
    version: &str,
) -> Result<BTreeMap<String, BTreeSet<ZoneName>>, RdsError> {
    let mut missing: BTreeMap<String, BTreeSet<ZoneName>> = BTreeMap::new();
    let hosts: Vec<Stored<Host>> = context.list().await?;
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
    Ok(missing)
}

/// Whether users may set the parameter.
pub(super) fn is_modifiable(spec: &ParameterSpec) -> bool {
    spec.context != ParameterContext::Internal && !is_owned(&spec.name.to_ascii_lowercase())
}

/// `static` or `dynamic`.
pub(super) fn apply_type(spec: &ParameterSpec) -> &'static str {
    match spec.context {
        ParameterContext::Internal | ParameterContext::Start => "static",
        ParameterContext::Reload => "dynamic",
    }
}

/// AWS's word for the type.
pub(super) fn data_type(spec: &ParameterSpec) -> &'static str {
    match spec.data_type.as_str() {
        "bool" => "boolean",
        "integer" => "integer",
        "real" => "float",
        _ if is_list(spec) => "list",
        _ => "string",
    }
}

/// The words that the parameter takes, where it takes only some.
pub(super) fn words(spec: &ParameterSpec) -> Vec<&str> {
    if is_preload(spec) {
        PRELOAD_LIBRARIES.map(|library| library.name).to_vec()
    } else if spec.data_type == "enum" && spec.allowed.is_empty() {
        enum_words(&spec.name).unwrap_or_default().to_vec()
    } else {
        spec.allowed.iter().map(String::as_str).collect()
    }
}

/// `AllowedValues`.
pub(super) fn allowed_values(spec: &ParameterSpec) -> Option<String> {
    if spec.data_type == "bool" {
        return Some(BOOLEAN_ALLOWED.to_owned());
    }
    if let Some((min, max)) = &spec.range {
        return Some(format!("{min}-{max}"));
    }
    let words = words(spec);
    (!words.is_empty()).then(|| words.join(","))
}

/// Whether the parameter takes several words, with commas between them.
pub(super) fn is_list(spec: &ParameterSpec) -> bool {
    is_preload(spec) || spec.data_type == "words"
}

/// Whether the parameter is a list of libraries.
fn is_preload(spec: &ParameterSpec) -> bool {
    PRELOAD_PARAMETERS.contains(&spec.name.as_str())
}
