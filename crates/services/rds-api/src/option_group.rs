//! Option groups. Modules of Terraform make one for each instance. There is one option, MariaDB's audit plugin.

use std::collections::BTreeMap;

use quorate_control::{StoredRecord, Txn, retry};
use quorate_rds::model::{InstanceSettings, OptionGroup};
use quorate_rds::offerings::{AUDIT_OPTION, ApiEngine, audit_settings, family_of, major_of};
use quorate_wire::marker_pagination::MarkerPageRequest;
use quorate_wire::query::QueryParams;
use quorate_wire::subnet_group_layout::OWN_VPC;
use quorate_wire::xml::XmlElement;

use crate::engines::AvailableEngines;
use crate::filter::DescribeFilters;
use crate::instance::{RegionDatabaseRecords, validation};
use crate::{HandlerResult, RdsError, RequestContext, Result, identifier, invalid, refused};

const NAME: &str = "OptionGroupName";
const DEFAULT_PREFIX: &str = "default:";
const DESCRIPTION: &str = "MariaDB Audit Plugin";

/// The name of an engine version's default option group.
pub(crate) fn default_of(engine: &str, engine_version: &str) -> String {
    let major = major_of(engine_version).replace('.', "-");
    format!("{DEFAULT_PREFIX}{engine}-{major}")
}

/// The name of the option group that an instance with these settings is in.
pub(crate) fn of_settings(settings: &InstanceSettings) -> String {
    let default = || default_of(&settings.engine, &settings.engine_version);
    settings.option_group.clone().unwrap_or_else(default)
}

/// The option group that a request names for an instance of this engine and version, or `before` if it names none. None stands for
/// the default group.
pub(crate) async fn requested(
    context: &RequestContext<'_>,
    engine: &str,
    engine_version: &str,
    before: Option<&String>,
) -> Result<Option<String>> {
    let Some(name) = context.params.text(NAME) else {
        return Ok(before.cloned());
    };
    if name == default_of(engine, engine_version) {
        return Ok(None);
    }
    let group = find(context, name).await?;
    let family = format!("{}{}", group.record.engine, group.record.major_version);
    let own = family_of(engine, engine_version);
    if family == own
        || AvailableEngines::read(context)
            .await?
            .running_family(&family)
            == own
    {
        return Ok(Some(group.id));
    }
    refused(format!(
        "The option group {name} is for {} {}, but the DB instance runs {engine} {}.",
        group.record.engine,
        group.record.major_version,
        major_of(engine_version)
    ))
}

/// Adds an unchanged rewrite of this option group to `txn`, so that a concurrent deletion of the group conflicts with it. A `name`
/// of none means the default group, which needs no guard.
pub(crate) async fn hold(
    context: &RequestContext<'_>,
    txn: Txn,
    name: Option<&String>,
) -> Result<Txn> {
    let Some(name) = name else { return Ok(txn) };
    Ok(txn.hold(&context.read::<OptionGroup>(name).await?))
}

/// `CreateOptionGroup`.
pub(crate) async fn create(context: &RequestContext<'_>) -> HandlerResult {
    let params = &context.params;
    let name = identifier::group_name(params, NAME)?;
    let engine = validation::engine(params.required("EngineName")?)?;
    let major_version = params.required("MajorEngineVersion")?;
    let engines = AvailableEngines::read(context).await?;
    let majors = majors(&engines, engine);
    if !majors.contains(&major_version) && engines.substitute(engine, major_version).is_none() {
        return invalid(format!(
            "Invalid MajorEngineVersion {major_version} for {}. Offered here: {}",
            engine.name(),
            majors.join(", ")
        ));
    }
    let group = OptionGroup {
        engine: engine.name().to_owned(),
        major_version: major_version.to_owned(),
        description: params.required("OptionGroupDescription")?.to_owned(),
        options: BTreeMap::new(),
        tags: context.tags()?,
    };
    context
        .insert(&name, &group, RdsError::OptionGroupAlreadyExists)
        .await?;
    Ok(vec![to_element(context, &name, &group)])
}

/// The major versions of an engine that hosts have.
fn majors(engines: &AvailableEngines, engine: ApiEngine) -> Vec<&str> {
    let mut majors: Vec<&str> = engines.versions(engine).map(major_of).collect();
    majors.dedup();
    majors
}

/// `DescribeOptionGroups`.
pub(crate) async fn describe(context: &RequestContext<'_>) -> HandlerResult {
    let params = &context.params;
    let page = MarkerPageRequest::read(params)?;
    DescribeFilters::read(params, &[])?;
    let stored: Vec<StoredRecord<OptionGroup>> = context.list().await?;
    let mut groups: Vec<(String, OptionGroup)> =
        stored.into_iter().map(|s| (s.id, s.record)).collect();
    let engines = AvailableEngines::read(context).await?;
    for engine in ApiEngine::ALL.into_iter().filter(|e| !e.is_clusters()) {
        let defaults = majors(&engines, engine).into_iter().map(|major| {
            let group = OptionGroup {
                engine: engine.name().to_owned(),
                major_version: major.to_owned(),
                description: format!("Default option group for {} {major}", engine.name()),
                options: BTreeMap::new(),
                tags: Vec::new(),
            };
            (default_of(engine.name(), major), group)
        });
        groups.extend(defaults);
    }
    if let Some(name) = params.text(NAME) {
        groups.retain(|(id, _)| id.eq_ignore_ascii_case(name));
        if groups.is_empty() {
            return Err(RdsError::OptionGroupNotFound(name.to_owned()));
        }
    }
    groups.retain(|(_, group)| {
        params.admits("EngineName", &group.engine)
            && params.admits("MajorEngineVersion", &group.major_version)
    });
    let page = page.cut(groups, |(id, _)| id.clone());
    Ok(page.into_result("OptionGroupsList", |(id, group)| {
        to_element(context, &id, &group)
    }))
}

/// `DescribeOptionGroupOptions`.
pub(crate) async fn describe_options(context: &RequestContext<'_>) -> HandlerResult {
    let params = &context.params;
    MarkerPageRequest::read(params)?;
    let engine = validation::engine(params.required("EngineName")?)?;
    let requested = params.text("MajorEngineVersion");
    let engines = AvailableEngines::read(context).await?;
    let majors = majors(&engines, engine).into_iter();
    let majors = majors.filter(|major| requested.is_none_or(|requested| requested == *major));
    let settings = |major: &str| audit_settings(engine.program_of(major));
    let majors = majors.filter(|major| !settings(major).is_empty());
    let options = XmlElement::list("OptionGroupOptions", majors, |major| {
        XmlElement::new("OptionGroupOption")
            .field("Name", AUDIT_OPTION)
            .field("Description", DESCRIPTION)
            .field("EngineName", engine.name())
            .field("MajorEngineVersion", major)
            .field("PortRequired", false)
            .field("Persistent", false)
            .field("Permanent", false)
            .with(XmlElement::list(
                "OptionGroupOptionSettings",
                settings(major),
                |setting| {
                    XmlElement::new("OptionGroupOptionSetting")
                        .field("SettingName", setting.name)
                        .field("DefaultValue", setting.default)
                        .field("ApplyType", "DYNAMIC")
                        .field("IsModifiable", true)
                },
            ))
    });
    Ok(vec![options])
}

/// `ModifyOptionGroup`.
pub(crate) async fn modify(context: &RequestContext<'_>) -> HandlerResult {
    let params = &context.params;
    let name = params.required(NAME)?;
    let included = params.structures("OptionsToInclude", "OptionConfiguration");
    let removed = params.list("OptionsToRemove", "OptionName");
    retry(|| async {
        let stored = find(context, name).await?;
        let mut group = stored.record.clone();
        for option in &included {
            let name = option.required("OptionName")?;
            let settings = group.options.entry(name.to_owned()).or_default();
            settings.extend(settings_of(
                &group.engine,
                &group.major_version,
                name,
                option,
            )?);
        }
        group
            .options
            .retain(|name, _| !removed.contains(&name.as_str()));
        let txn = Txn::new().replace(&stored, &group);
        context.commit(txn).await?;
        Ok(vec![to_element(context, &stored.id, &group)])
    })
    .await
}

/// Checks what a request sets of an option.
fn settings_of(
    engine: &str,
    major_version: &str,
    name: &str,
    option: &QueryParams<'_>,
) -> Result<BTreeMap<String, String>> {
    let program = ApiEngine::find(engine).map(|engine| engine.program_of(major_version));
    let known = program.map_or(&[][..], audit_settings);
    if name != AUDIT_OPTION || known.is_empty() {
        return invalid(format!(
            "Invalid option name: {name}. It is not offered for {engine} {major_version} here."
        ));
    }
    let mut settings = BTreeMap::new();
    for setting in option.structures("OptionSettings", "OptionSetting") {
        let name = setting.required("Name")?;
        let value = setting.text("Value").unwrap_or_default();
        let Some(found) = known.iter().find(|known| known.name == name) else {
            // The audit log's path is fixed, at AWS and here.
            if name == "SERVER_AUDIT_FILE_PATH" {
                continue;
            }
            return invalid(format!("Invalid option setting name: {name}."));
        };
        let is_text = |c: char| !c.is_control() && !"'\"\\".contains(c);
        let fits = if found.numeric {
            value.parse::<u32>().is_ok()
        } else {
            value.chars().all(is_text)
        };
        if !fits {
            return invalid(format!(
                "Invalid value '{value}' for the option setting {name}."
            ));
        }
        settings.insert(name.to_owned(), value.to_owned());
    }
    Ok(settings)
}

/// `DeleteOptionGroup`.
pub(crate) async fn delete(context: &RequestContext<'_>) -> HandlerResult {
    let name = context.params.required(NAME)?;
    retry(|| async {
        let group = find(context, name).await?;
        let fleet = RegionDatabaseRecords::read(context).await?;
        if let Some(user) = fleet.user_of_option_group(&group.id) {
            return Err(RdsError::InvalidOptionGroupState(format!(
                "The option group '{}' cannot be deleted because it is in use by the DB instance {user}.",
                group.id
            )));
        }
        context.commit(Txn::new().remove(&group)).await?;
        Ok(Vec::new())
    })
    .await
}

async fn find(context: &RequestContext<'_>, name: &str) -> Result<StoredRecord<OptionGroup>> {
    if name.starts_with(DEFAULT_PREFIX) {
        return Err(RdsError::InvalidOptionGroupState(format!(
            "The option group {name} is the default group of its engine version and cannot be changed."
        )));
    }
    let stored = context.read(&name.to_ascii_lowercase()).await?;
    stored.ok_or_else(|| RdsError::OptionGroupNotFound(name.to_owned()))
}

fn to_element(context: &RequestContext<'_>, name: &str, group: &OptionGroup) -> XmlElement {
    XmlElement::new("OptionGroup")
        .field(NAME, name)
        .field("OptionGroupDescription", &group.description)
        .field("EngineName", &group.engine)
        .field("MajorEngineVersion", &group.major_version)
        .with(XmlElement::list(
            "Options",
            &group.options,
            |(name, settings)| {
                XmlElement::new("Option")
                    .field("OptionName", name)
                    .field("OptionDescription", DESCRIPTION)
                    .field("Persistent", false)
                    .field("Permanent", false)
                    .with(XmlElement::list(
                        "OptionSettings",
                        settings,
                        |(name, value)| {
                            XmlElement::new("OptionSetting")
                                .field("Name", name)
                                .field("Value", value)
                                .field("ApplyType", "DYNAMIC")
                                .field("IsModifiable", true)
                        },
                    ))
            },
        ))
        .field("AllowsVpcAndNonVpcInstanceMemberships", true)
        .field("VpcId", OWN_VPC)
        .field("OptionGroupArn", context.arn("og", name))
}
