//! Describes the engine parameters of a parameter group family, with their values in one parameter group.

use std::collections::{BTreeMap, BTreeSet};

use quorate_rds::model::{ApplyMethod, ParameterApplyTiming, ParameterSetting, ParameterSpec};
use quorate_rds::offerings::{EngineParameterTreatment, find_aurora_default, find_default};
use quorate_wire::marker_pagination::MarkerPageRequest;
use quorate_wire::xml::XmlElement;

use crate::engines::AvailableEngines;
use crate::filter::DescribeFilters;
use crate::parameter_group::family_specs::{self, FamilyParameterSpecs};
use crate::parameter_group::groups::{check_family, find};
use crate::parameter_group::kind::ParameterGroupKind;
use crate::{HandlerResult, RequestContext, invalid};

/// The values that users set in a group, by parameter name.
type UserParameterValues = BTreeMap<String, ParameterSetting>;

const SOURCES: [&str; 3] = ["user", "system", "engine-default"];

/// One engine parameter, with its value in a parameter group.
struct DescribedParameter<'a> {
    name: &'a str,
    /// The parameter's specification; none for a parameter that only AWS has.
    spec: Option<&'a ParameterSpec>,
    rule: EngineParameterTreatment,
    value: Option<String>,
    source: &'static str,
    apply_method: ApplyMethod,
}

/// `DescribeDBParameters` and `DescribeDBClusterParameters`.
pub(crate) async fn describe_parameters<G: ParameterGroupKind>(
    context: &RequestContext<'_>,
) -> HandlerResult {
    let name = context.params.required(G::NAME)?;
    let group = find::<G>(context, name).await?;
    let record = group.stored.as_ref().map(|stored| stored.record.group());
    let settings = record.map(|group| &group.settings);
    let page = MarkerPageRequest::read(&context.params)?;
    let filters = DescribeFilters::read(&context.params, &["parameter-name"])?;
    let source = context.params.text("Source");
    if let Some(unknown) = source.filter(|source| !SOURCES.contains(source)) {
        return invalid(format!(
            "Invalid value '{unknown}' for Source. Must be one of: {}",
            SOURCES.join(", ")
        ));
    }
    let specs = FamilyParameterSpecs::read(context, &group.family).await?;
    let mut parameters = in_group(&specs, settings);
    parameters.retain(|parameter| {
        source.is_none_or(|requested| requested == parameter.source)
            && filters.pass(|_, value| value.eq_ignore_ascii_case(parameter.name))
    });
    let page = page.cut(parameters, |parameter| parameter.name.to_owned());
    Ok(page.into_result("Parameters", |parameter| to_element(&parameter)))
}

/// `DescribeEngineDefaultParameters` and `DescribeEngineDefaultClusterParameters`.
pub(crate) async fn describe_defaults<G: ParameterGroupKind>(
    context: &RequestContext<'_>,
) -> HandlerResult {
    let page = MarkerPageRequest::read(&context.params)?;
    DescribeFilters::read(&context.params, &[])?;
    let family = context.params.required("DBParameterGroupFamily")?;
    check_family::<G>(&AvailableEngines::read(context).await?, family)?;
    let specs = FamilyParameterSpecs::read(context, family).await?;
    let page = page.cut(in_group(&specs, None), |parameter| {
        parameter.name.to_owned()
    });
    let defaults = XmlElement::new("EngineDefaults")
        .field("DBParameterGroupFamily", family)
        .with_all(page.into_result("Parameters", |parameter| to_element(&parameter)));
    Ok(vec![defaults])
}

fn in_group<'a>(
    specs: &'a FamilyParameterSpecs,
    settings: Option<&'a UserParameterValues>,
) -> Vec<DescribedParameter<'a>> {
    let of = |name: &'a String| {
        let spec = specs.find(name);
        let set = settings.and_then(|settings| settings.get(name));
        let default = match specs.is_aurora {
            true => find_aurora_default(&specs.version, name),
            false => find_default(&specs.version, name),
        };
        let (value, source) = match (set, default) {
            (Some(set), _) => (Some(set.value.clone()), "user"),
            (None, Some(default)) => (Some(default.value.to_owned()), "system"),
            (None, None) => (None, "engine-default"),
        };
        DescribedParameter {
            name,
            spec,
            rule: spec.map_or(
                EngineParameterTreatment::Recorded("the installed engine does not have it"),
                |spec| specs.rule(spec),
            ),
            value,
            source,
            apply_method: set.map_or(ApplyMethod::PendingReboot, |set| set.apply_method),
        }
    };
    let names: BTreeSet<&String> = specs
        .specs
        .keys()
        .chain(settings.into_iter().flat_map(UserParameterValues::keys))
        .collect();
    names.into_iter().map(of).collect()
}

fn to_element(parameter: &DescribedParameter<'_>) -> XmlElement {
    let method = match parameter.apply_method {
        ApplyMethod::Immediate => "immediate",
        ApplyMethod::PendingReboot => "pending-reboot",
    };
    let spec = parameter.spec;
    let own = spec.map_or("", |spec| &spec.description);
    let description = match parameter.rule {
        EngineParameterTreatment::Open
        | EngineParameterTreatment::Words(..)
        | EngineParameterTreatment::Also(_) => own.to_owned(),
        EngineParameterTreatment::Pinned(value, why) => format!("Always {value}: {why}. {own}"),
        EngineParameterTreatment::Recorded(why) => {
            format!("Recorded, without effect: {why}. {own}")
        }
        EngineParameterTreatment::Owned(why) => format!("Not modifiable: {why}. {own}"),
    };
    let is_static = spec.is_some_and(|spec| spec.context != ParameterApplyTiming::Reload);
    let data_type = match spec.map(|spec| spec.data_type.as_str()) {
        Some("bool") => "boolean",
        Some("integer") => "integer",
        Some("real") => "float",
        Some("words") => "list",
        _ => "string",
    };
    XmlElement::new("Parameter")
        .field("ParameterName", parameter.name)
        .field_if("ParameterValue", parameter.value.as_ref())
        .field("Description", description.trim_end())
        .field("Source", parameter.source)
        .field("ApplyType", if is_static { "static" } else { "dynamic" })
        .field("DataType", data_type)
        .field_if("AllowedValues", spec.and_then(family_specs::allowed_values))
        .field(
            "IsModifiable",
            !matches!(parameter.rule, EngineParameterTreatment::Owned(_)),
        )
        .field("ApplyMethod", method)
}
