//! Creates, lists, finds and deletes parameter groups.
//!
//! The group `default.FAMILY` is there for every family that a host can run. It is not stored and cannot be
//! changed.

use std::collections::BTreeMap;

use quorate_control::{StoredRecord, Txn, retry};
use quorate_rds::model::ParameterGroup;
use quorate_rds::offerings::family_of;
use quorate_wire::marker_pagination::MarkerPageRequest;
use quorate_wire::xml::XmlElement;

use crate::engines::AvailableEngines;
use crate::filter::DescribeFilters;
use crate::parameter_group::kind::ParameterGroupKind;
use crate::{HandlerResult, RdsError, RequestContext, Result, identifier, invalid, refused};

const DEFAULT_PREFIX: &str = "default.";

/// A parameter group that was looked up by name: a stored one or a default one.
pub(crate) struct ResolvedParameterGroup<G> {
    pub(crate) name: String,
    pub(crate) family: String,
    pub(crate) description: String,
    /// The parameter group's catalog record; none for a default group, which is not stored.
    pub(crate) stored: Option<StoredRecord<G>>,
}

impl<G: ParameterGroupKind> ResolvedParameterGroup<G> {
    fn default_of(family: &str) -> ResolvedParameterGroup<G> {
        ResolvedParameterGroup {
            name: format!("{DEFAULT_PREFIX}{family}"),
            family: family.to_owned(),
            description: format!("Default {} for {family}", G::WORDS),
            stored: None,
        }
    }

    /// Refuses this parameter group if its family does not fit the engine version.
    pub(crate) async fn for_version(
        self,
        context: &RequestContext<'_>,
        engine: &str,
        version: &str,
    ) -> Result<ResolvedParameterGroup<G>> {
        let family = family_of(engine, version);
        if self.family == family
            || AvailableEngines::read(context)
                .await?
                .running_family(&self.family)
                == family
        {
            return Ok(self);
        }
        refused(format!(
            "The Parameter Group {} with DBParameterGroupFamily {} cannot be used for this instance. Please use a \
             Parameter Group with DBParameterGroupFamily {family}",
            self.name, self.family
        ))
    }

    fn of(stored: StoredRecord<G>) -> ResolvedParameterGroup<G> {
        let group = stored.record.group();
        ResolvedParameterGroup {
            name: stored.id.clone(),
            family: group.family.clone(),
            description: group.description.clone(),
            stored: Some(stored),
        }
    }
}

/// `CreateDBParameterGroup` and `CreateDBClusterParameterGroup`.
pub(crate) async fn create<G: ParameterGroupKind>(context: &RequestContext<'_>) -> HandlerResult {
    let params = &context.params;
    let name = identifier::group_name(params, G::NAME)?;
    let family = params.required("DBParameterGroupFamily")?;
    let engines = AvailableEngines::read(context).await?;
    check_family::<G>(&engines, family)?;
    let group = ParameterGroup {
        family: family.to_owned(),
        description: params.required("Description")?.to_owned(),
        settings: BTreeMap::new(),
        tags: context.tags()?,
    };
    insert::<G>(context, name, group).await
}

async fn insert<G: ParameterGroupKind>(
    context: &RequestContext<'_>,
    name: String,
    group: ParameterGroup,
) -> HandlerResult {
    let view = element::<G>(context, &name, &group.family, &group.description);
    let taken = RdsError::ParameterGroupAlreadyExists;
    context.insert(&name, &G::new(group), taken).await?;
    Ok(vec![view])
}

/// `CopyDBParameterGroup` and `CopyDBClusterParameterGroup`.
pub(crate) async fn copy<G: ParameterGroupKind>(context: &RequestContext<'_>) -> HandlerResult {
    let params = &context.params;
    let kind = G::ELEMENT;
    let source = params.required(&format!("Source{kind}Identifier"))?;
    let source = source
        .strip_prefix(&context.arn(G::IN_ARN, ""))
        .unwrap_or(source);
    let name = identifier::group_name(params, &format!("Target{kind}Identifier"))?;
    let description = params.required(&format!("Target{kind}Description"))?;
    let tags = context.tags()?;
    let Some(stored) = find::<G>(context, source).await?.stored else {
        return invalid(format!(
            "The default parameter group {source} cannot be copied: create a group of its family."
        ));
    };
    let group = ParameterGroup {
        description: description.to_owned(),
        tags,
        ..stored.record.group().clone()
    };
    insert::<G>(context, name, group).await
}

/// `DescribeDBParameterGroups` and `DescribeDBClusterParameterGroups`.
pub(crate) async fn describe_groups<G: ParameterGroupKind>(
    context: &RequestContext<'_>,
) -> HandlerResult {
    let page = MarkerPageRequest::read(&context.params)?;
    DescribeFilters::read(&context.params, &[])?;
    let groups = match context.params.text(G::NAME) {
        Some(name) => vec![find::<G>(context, name).await?],
        None => {
            let stored: Vec<StoredRecord<G>> = context.list().await?;
            let engines = AvailableEngines::read(context).await?;
            let families = G::families(&engines).into_iter();
            families
                .map(|family| ResolvedParameterGroup::default_of(&family))
                .chain(stored.into_iter().map(ResolvedParameterGroup::of))
                .collect()
        }
    };
    let page = page.cut(groups, |group| group.name.clone());
    Ok(page.into_result(G::LIST, |group| {
        element::<G>(context, &group.name, &group.family, &group.description)
    }))
}

/// `DeleteDBParameterGroup` and `DeleteDBClusterParameterGroup`.
pub(crate) async fn delete<G: ParameterGroupKind>(context: &RequestContext<'_>) -> HandlerResult {
    let name = context.params.required(G::NAME)?;
    retry(|| async {
        let group = find::<G>(context, name).await?;
        let Some(stored) = group.stored else {
            return Err(RdsError::InvalidParameterGroupState(format!(
                "Default {} cannot be deleted: {}",
                G::ELEMENT,
                group.name
            )));
        };
        if let Some(why) = G::in_use(context, &stored.id).await? {
            return Err(RdsError::InvalidParameterGroupState(why));
        }
        context.commit(Txn::new().remove(&stored)).await?;
        Ok(())
    })
    .await?;
    Ok(Vec::new())
}

/// Looks up a DB parameter group or cluster parameter group by name, including the default groups.
pub(crate) async fn find<G: ParameterGroupKind>(
    context: &RequestContext<'_>,
    name: &str,
) -> Result<ResolvedParameterGroup<G>> {
    let id = name.to_ascii_lowercase();
    if let Some(family) = id.strip_prefix(DEFAULT_PREFIX) {
        let engines = AvailableEngines::read(context).await?;
        if G::families(&engines).contains(&engines.running_family(family)) {
            return Ok(ResolvedParameterGroup::default_of(family));
        }
    }
    let stored = context.read::<G>(&id).await?;
    stored
        .map(ResolvedParameterGroup::of)
        .ok_or_else(|| G::not_found(name))
}

/// Refuses a parameter group family for which no host of the region has an engine.
pub(super) fn check_family<G: ParameterGroupKind>(
    engines: &AvailableEngines,
    family: &str,
) -> Result<()> {
    let known = G::families(engines);
    if known.contains(&engines.running_family(family)) {
        return Ok(());
    }
    invalid(format!(
        "ParameterGroupFamily {family} is not a valid parameter group family{}. Hosts of this region offer: {}",
        G::OF,
        if known.is_empty() {
            String::from(
                "none; install PostgreSQL (apt-get install postgresql) or MariaDB (apt-get install mariadb-server)",
            )
        } else {
            known.join(", ")
        }
    ))
}

fn element<G: ParameterGroupKind>(
    context: &RequestContext<'_>,
    name: &str,
    family: &str,
    description: &str,
) -> XmlElement {
    XmlElement::new(G::ELEMENT)
        .field(G::NAME, name)
        .field("DBParameterGroupFamily", family)
        .field("Description", description)
        .field(G::ARN, context.arn(G::IN_ARN, name))
}
