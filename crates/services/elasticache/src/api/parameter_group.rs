//! Cache parameter groups and the parameters in them.
//!
//! The groups `default.FAMILY` and `default.FAMILY.cluster.on` are there for every family that a host can run. They are not
//! stored and cannot be changed.

use std::collections::BTreeMap;

use quorate_control::{StoredRecord, Txn, retry};
use quorate_wire::marker_pagination::MarkerPageRequest;
use quorate_wire::query::QueryParseError;
use quorate_wire::tags::read_tags;
use quorate_wire::xml::XmlElement;

use crate::api::engines::AvailableEngines;
use crate::api::shared_cache_logic::CacheInventory;
use crate::api::{
    ElastiCacheError, ErrorResourceKind, Reply, RequestContext, Result, invalid, refused,
    validation,
};
use crate::model::{Cache, MemberLifecycleState, ParameterGroup, ShardMember, settings_digest};
use crate::offerings::{ParameterDefinition, find_parameter, parameters_of};

/// How many parameters one call may change.
const PARAMETERS_MAX: usize = 20;
const SOURCES: [&str; 3] = ["user", "system", "engine-default"];

/// A parameter group that was looked up by name: a stored one or a default one.
pub(crate) struct StoredOrDefaultParameterGroup {
    pub(crate) name: String,
    pub(crate) family: String,
    /// The parameter group's catalog record; none for a default group, which is not stored.
    pub(crate) stored: Option<StoredRecord<ParameterGroup>>,
}

impl StoredOrDefaultParameterGroup {
    fn of(stored: StoredRecord<ParameterGroup>) -> StoredOrDefaultParameterGroup {
        StoredOrDefaultParameterGroup {
            name: stored.id.clone(),
            family: stored.record.family.clone(),
            stored: Some(stored),
        }
    }

    fn of_default((name, family): (String, String)) -> StoredOrDefaultParameterGroup {
        StoredOrDefaultParameterGroup {
            name,
            family,
            stored: None,
        }
    }

    /// Whether the parameter group is for caches with cluster mode; none if it serves both kinds.
    pub(crate) fn cluster_mode(&self) -> Option<bool> {
        match &self.stored {
            Some(stored) => cluster_mode_of(&stored.record),
            None => Some(self.name.ends_with(".cluster.on")),
        }
    }

    /// Refuses this parameter group if its cluster mode differs from the cache's.
    pub(crate) fn require_mode(&self, cluster_mode: bool) -> Result<()> {
        if self.cluster_mode() != Some(!cluster_mode) {
            return Ok(());
        }
        refused(format!(
            "The parameter group {} is for caches {} cluster mode.",
            self.name,
            if cluster_mode { "without" } else { "with" }
        ))
    }

    /// The parameter group's catalog record. Fails for a default group, which can be neither changed nor deleted.
    fn require_stored(self) -> Result<StoredRecord<ParameterGroup>> {
        self.stored.ok_or_else(|| {
            ElastiCacheError::InvalidState(
                ErrorResourceKind::ParameterGroup,
                format!(
                    "The default cache parameter group {} cannot be modified or deleted: create a group of your own.",
                    self.name
                ),
            )
        })
    }

    fn to_element(&self, context: &RequestContext<'_>) -> XmlElement {
        let default = format!("Default parameter group for {}", self.family);
        let stored = self.stored.as_ref();
        let description = stored.map_or(&default, |stored| &stored.record.description);
        XmlElement::new("CacheParameterGroup")
            .field("CacheParameterGroupName", &self.name)
            .field("CacheParameterGroupFamily", &self.family)
            .field("Description", description)
            .field("IsGlobal", false)
            .field("ARN", context.arn("parametergroup", &self.name))
    }
}

fn cluster_mode_of(group: &ParameterGroup) -> Option<bool> {
    group
        .settings
        .get("cluster-enabled")
        .map(|value| value == "yes")
}

/// `ParameterApplyStatus` of one member.
pub(crate) fn apply_status(
    context: &RequestContext<'_>,
    cache: &Cache,
    member: &ShardMember,
) -> &'static str {
    match context
        .catalog()
        .view()
        .read::<ParameterGroup>(&cache.settings.parameter_group)
    {
        // A cache node that has not started yet counts as in sync: it will get all parameters at its first start.
        _ if member.state == MemberLifecycleState::Placed => "in-sync",
        Ok(group) => member.parameters.status(
            &group
                .map(|group| settings_digest(&group.record.settings))
                .unwrap_or_default(),
        ),
        Err(error) => {
            tracing::warn!(group = cache.settings.parameter_group, %error, "a parameter group cannot be read");
            "failed-to-apply"
        }
    }
}

/// `CreateCacheParameterGroup`.
pub(crate) async fn create(context: &RequestContext<'_>) -> Reply {
    let params = &context.params;
    let parameter = "CacheParameterGroupName";
    let name = validation::name(parameter, params.required(parameter)?)?;
    let family = params.required("CacheParameterGroupFamily")?;
    check_family(context, family).await?;
    let group = ParameterGroup {
        family: family.to_owned(),
        description: params.required("Description")?.to_owned(),
        settings: BTreeMap::new(),
        tags: read_tags(params)?,
    };
    let revision = context
        .insert(&name, &group, ErrorResourceKind::ParameterGroup)
        .await?;
    let stored = StoredRecord {
        id: name,
        revision,
        record: group,
    };
    Ok(vec![
        StoredOrDefaultParameterGroup::of(stored).to_element(context),
    ])
}

/// `DescribeCacheParameterGroups`.
pub(crate) async fn describe_groups(context: &RequestContext<'_>) -> Reply {
    let page = MarkerPageRequest::read(&context.params)?;
    let groups = match context.params.text("CacheParameterGroupName") {
        Some(name) => vec![find(context, name).await?],
        None => {
            let stored: Vec<StoredRecord<ParameterGroup>> = context.list().await?;
            let defaults = AvailableEngines::read(context)
                .await?
                .default_groups()
                .into_iter();
            let defaults = defaults.map(StoredOrDefaultParameterGroup::of_default);
            defaults
                .chain(stored.into_iter().map(StoredOrDefaultParameterGroup::of))
                .collect()
        }
    };
    let page = page.cut(groups, |group| group.name.clone());
    Ok(page.into_result("CacheParameterGroups", |group| group.to_element(context)))
}

/// `DescribeCacheParameters`.
pub(crate) async fn describe_parameters(context: &RequestContext<'_>) -> Reply {
    let page = MarkerPageRequest::read(&context.params)?;
    let source = validation::word(&context.params, "Source", &SOURCES)?;
    let name = context.params.required("CacheParameterGroupName")?;
    let group = find(context, name).await?;
    let mut rows = values(&group);
    rows.retain(|(_, _, of)| source.is_none_or(|requested| requested == *of));
    let page = page.cut(rows, |(parameter, ..)| parameter.name.to_owned());
    Ok(
        page.into_result("Parameters", |(parameter, value, source)| {
            to_element(&group.family, parameter, &value, source)
        }),
    )
}

/// `DescribeEngineDefaultParameters`.
pub(crate) async fn describe_defaults(context: &RequestContext<'_>) -> Reply {
    let page = MarkerPageRequest::read(&context.params)?;
    let family = context.params.required("CacheParameterGroupFamily")?;
    check_family(context, family).await?;
    let group = StoredOrDefaultParameterGroup::of_default((String::new(), family.to_owned()));
    let page = page.cut(values(&group), |(parameter, ..)| parameter.name.to_owned());
    let rows = page.into_result("Parameters", |(parameter, value, source)| {
        to_element(&group.family, parameter, &value, source)
    });
    let defaults = XmlElement::new("EngineDefaults").field("CacheParameterGroupFamily", family);
    Ok(vec![defaults.with_all(rows)])
}

/// `ModifyCacheParameterGroup`.
pub(crate) async fn modify(context: &RequestContext<'_>) -> Reply {
    let given = given(context)?;
    if given.is_empty() {
        return Err(QueryParseError::Missing(String::from("ParameterNameValues")).into());
    }
    change(context, |group| {
        for (name, value) in &given {
            let parameter = known(&group.family, name)?;
            let value = value.as_ref().ok_or_else(|| {
                ElastiCacheError::InvalidValue(format!("ParameterValue must be given for {name}."))
            })?;
            parameter
                .check(value)
                .map_err(ElastiCacheError::InvalidValue)?;
            group.settings.insert(name.clone(), value.clone());
        }
        Ok(())
    })
    .await
}

/// `ResetCacheParameterGroup`.
pub(crate) async fn reset(context: &RequestContext<'_>) -> Reply {
    let given = given(context)?;
    let all = context.params.flag("ResetAllParameters")?;
    if all != given.is_empty() {
        return refused(
            "Specify either ResetAllParameters=true or ParameterNameValues, but not both.",
        );
    }
    change(context, |group| {
        if all {
            group.settings.clear();
        }
        for (name, _) in &given {
            known(&group.family, name)?;
            group.settings.remove(name);
        }
        Ok(())
    })
    .await
}

/// `DeleteCacheParameterGroup`.
pub(crate) async fn delete(context: &RequestContext<'_>) -> Reply {
    let name = context.params.required("CacheParameterGroupName")?;
    retry(|| async {
        let stored = find(context, name).await?.require_stored()?;
        let caches = CacheInventory::read(context).await?;
        if let Some(user) = caches.find(|cache| cache.settings.parameter_group == stored.id) {
            return Err(ElastiCacheError::InvalidState(
                ErrorResourceKind::ParameterGroup,
                format!(
                    "One or more cache clusters are still members of this parameter group {}, so the group cannot be \
                     deleted: {} is one.",
                    stored.id, user.id
                ),
            ));
        }
        context.commit(Txn::new().remove(&stored)).await?;
        Ok(())
    })
    .await?;
    Ok(Vec::new())
}

/// The parameter group with this name.
pub(crate) async fn find(
    context: &RequestContext<'_>,
    name: &str,
) -> Result<StoredOrDefaultParameterGroup> {
    let id = name.to_ascii_lowercase();
    let mut defaults = AvailableEngines::read(context)
        .await?
        .default_groups()
        .into_iter();
    if let Some(default) = defaults.find(|(name, _)| *name == id) {
        return Ok(StoredOrDefaultParameterGroup::of_default(default));
    }
    Ok(StoredOrDefaultParameterGroup::of(
        context
            .find(ErrorResourceKind::ParameterGroup, name)
            .await?,
    ))
}

async fn check_family(context: &RequestContext<'_>, family: &str) -> Result<()> {
    let families = AvailableEngines::read(context).await?.families();
    if families.contains(family) {
        return Ok(());
    }
    let known: Vec<String> = families.into_iter().collect();
    invalid(format!(
        "CacheParameterGroupFamily {family} is not a valid parameter group family. Hosts of this region can run: {}.",
        if known.is_empty() {
            String::from("none; install redis-server, valkey-server or memcached")
        } else {
            known.join(", ")
        }
    ))
}

/// Lists each parameter of the group's family, with its value and its source: `user` or `system`.
fn values(
    group: &StoredOrDefaultParameterGroup,
) -> Vec<(&'static ParameterDefinition, String, &'static str)> {
    let settings = group.stored.as_ref().map(|stored| &stored.record.settings);
    let of = |parameter: &'static ParameterDefinition| {
        let set = settings.and_then(|settings| settings.get(parameter.name));
        let source = if set.is_some() { "user" } else { "system" };
        let default = match parameter.name {
            "cluster-enabled" if group.name.ends_with(".cluster.on") => "yes",
            _ => parameter.default,
        };
        let value = set.map_or(default, String::as_str).to_owned();
        (parameter, value, source)
    };
    parameters_of(&group.family).into_iter().map(of).collect()
}

fn to_element(
    family: &str,
    parameter: &ParameterDefinition,
    value: &str,
    source: &str,
) -> XmlElement {
    let oldest = if family.starts_with("memcached") {
        "1.4"
    } else {
        "6.0"
    };
    XmlElement::new("Parameter")
        .field("ParameterName", parameter.name)
        .field("ParameterValue", value)
        .field(
            "Description",
            match parameter.recorded {
                Some(why) => format!("Recorded, without effect: {why}. {}", parameter.description),
                None => parameter.description.to_owned(),
            },
        )
        .field("Source", source)
        .field("DataType", parameter.data_type())
        .field("AllowedValues", parameter.allowed())
        .field("IsModifiable", parameter.modifiable)
        .field(
            "MinimumEngineVersion",
            if parameter.since.is_empty() {
                oldest
            } else {
                parameter.since
            },
        )
        .field("ChangeType", parameter.change.as_str())
}

type RequestedParameterValues = Vec<(String, Option<String>)>;

fn given(context: &RequestContext<'_>) -> Result<RequestedParameterValues> {
    let structures = context
        .params
        .structures("ParameterNameValues", "ParameterNameValue");
    if structures.len() > PARAMETERS_MAX {
        return invalid(format!(
            "A maximum of {PARAMETERS_MAX} parameters can be modified in a single request."
        ));
    }
    let mut given = Vec::new();
    for structure in structures {
        let name = structure.required("ParameterName")?.to_owned();
        given.push((name, structure.raw("ParameterValue").map(str::to_owned)));
    }
    Ok(given)
}

fn known(family: &str, name: &str) -> Result<&'static ParameterDefinition> {
    find_parameter(family, name).ok_or_else(|| {
        ElastiCacheError::InvalidValue(format!(
            "The parameter {name} is not a parameter of family {family}."
        ))
    })
}

async fn change(
    context: &RequestContext<'_>,
    edit: impl Fn(&mut ParameterGroup) -> Result<()> + Sync,
) -> Reply {
    let name = context.params.required("CacheParameterGroupName")?;
    retry(|| async {
        let stored = find(context, name).await?.require_stored()?;
        let mut group = stored.record.clone();
        edit(&mut group)?;
        check_cluster_mode(context, &stored.id, &group).await?;
        let caches = CacheInventory::read(context).await?;
        for cache in caches
            .all()
            .filter(|it| it.record.settings.parameter_group == stored.id)
        {
            keep_databases(&cache.record, Some(&stored.record), Some(&group))?;
        }
        context.commit(Txn::new().replace(&stored, &group)).await?;
        Ok(vec![XmlElement::text("CacheParameterGroupName", stored.id)])
    })
    .await
}

/// Refuses parameters with fewer databases than a cache has: its engine would not start on a key in one of the others. A default
/// group has no record.
pub(crate) fn keep_databases(
    cache: &Cache,
    now: Option<&ParameterGroup>,
    next: Option<&ParameterGroup>,
) -> Result<()> {
    const DEFAULT: u64 = 16;
    let [now, next] = [now, next].map(|group| {
        let set = group.and_then(|it| it.settings.get("databases")?.parse().ok());
        set.unwrap_or(DEFAULT)
    });
    if next >= now || cache.settings.cluster_mode {
        return Ok(());
    }
    refused(format!(
        "The parameter databases cannot go from {now} to {next} for an existing cache, whose keys may be in any of them."
    ))
}

/// Refuses a group whose `cluster-enabled` contradicts a cache that uses it.
async fn check_cluster_mode(
    context: &RequestContext<'_>,
    name: &str,
    group: &ParameterGroup,
) -> Result<()> {
    let caches = CacheInventory::read(context).await?;
    let mode = cluster_mode_of(group);
    let is_of_other_mode = |Cache { settings, .. }: &Cache| {
        settings.parameter_group == name && mode == Some(!settings.cluster_mode)
    };
    match caches.find(is_of_other_mode) {
        Some(StoredRecord { id, .. }) => refused(format!(
            "The parameter cluster-enabled cannot change the cluster mode of {id}, which uses this group."
        )),
        None => Ok(()),
    }
}
