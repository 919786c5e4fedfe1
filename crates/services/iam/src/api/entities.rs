//! The lifecycle operations of users, groups, roles and managed policies.

use quorate_base::UnixMillis;
use quorate_policy::PolicyDocumentKind as PolicyKind;
use quorate_wire::xml::XmlElement;

use crate::account_snapshot::AccountSnapshot;
use crate::api::model::Op;
use crate::api::policies::{MANAGED_SIZE_MAX, TRUST_SIZE_MAX};
use crate::api::request_context::{IamRequest, XmlActionResult, encoded};
use crate::api::request_context::{read_policy, read_tags};
use crate::error::{IamError, Result, require, within};
use crate::model::{EntityKind, IamEntity};

fn tag_member((key, value): (&String, &String)) -> XmlElement {
    XmlElement::new("member")
        .field("Key", key)
        .field("Value", value)
}

fn shape(element: &'static str, entity: &IamEntity, account: &AccountSnapshot) -> XmlElement {
    let words = entity.kind.words();
    let arn = entity.arn();
    let boundary = |arn| {
        XmlElement::new("PermissionsBoundary")
            .field("PermissionsBoundaryType", "Policy")
            .field("PermissionsBoundaryArn", arn)
    };
    let shared = XmlElement::new(element)
        .field(words.name, &entity.name)
        .field(words.id, &entity.id)
        .field("Arn", &arn)
        .field("Path", &entity.path)
        .field("CreateDate", entity.created_at)
        .field_if("Description", entity.description.as_ref())
        .with_all(entity.boundary.as_ref().map(boundary))
        .with_all(
            (!entity.tags.is_empty()).then(|| XmlElement::list("Tags", &entity.tags, tag_member)),
        );
    match entity.kind {
        EntityKind::User | EntityKind::Group => shared,
        EntityKind::Role => shared
            .field("AssumeRolePolicyDocument", encoded(&entity.trust))
            .field("MaxSessionDuration", entity.session_s_max),
        EntityKind::Policy => shared
            .field("DefaultVersionId", format!("v{}", entity.default_version))
            .field("IsAttachable", true)
            .field(
                "AttachmentCount",
                account
                    .all()
                    .filter(|it| it.attached.contains(&arn))
                    .count(),
            )
            .field(
                "PermissionsBoundaryUsageCount",
                account
                    .all()
                    .filter(|it| it.boundary.as_ref() == Some(&arn))
                    .count(),
            )
            .field_if(
                "UpdateDate",
                entity.versions.values().next_back().map(|(at, _)| at),
            ),
    }
}

fn page_of(
    request: &IamRequest<'_>,
    account: &AccountSnapshot,
    kind: EntityKind,
    is_wanted: impl Fn(&IamEntity) -> bool,
) -> XmlActionResult {
    let wanted = account.all().filter(|it| it.kind == kind && is_wanted(it));
    request.page(
        kind.words().plural,
        wanted.map(|it| (it.arn(), shape("member", it, account))),
    )
}

fn read_settings(request: &IamRequest<'_>, entity: &mut IamEntity) -> Result<()> {
    if let Some(text) = request.input.description.text() {
        require(
            text.chars().count() <= 1_000,
            "A description has at most 1000 characters.",
        )?;
        entity.description = Some(text.to_owned());
    }
    if let Some(seconds) = request.input.max_session_duration.cloned() {
        require(
            (3_600..=43_200).contains(&seconds),
            "MaxSessionDuration must be from 3600 to 43200.",
        )?;
        entity.session_s_max = seconds.unsigned_abs();
    }
    Ok(())
}

pub(super) fn create(request: &IamRequest<'_>, account: &mut AccountSnapshot) -> XmlActionResult {
    let kind = request.kind;
    let input = request.input;
    let mut entity = IamEntity::new(
        kind,
        request.caller.account.as_str(),
        input.path.non_empty().unwrap_or("/"),
        request.name()?,
    );
    entity.tags = read_tags(&request.input.tags)?;
    read_settings(request, &mut entity)?;
    if let (EntityKind::User | EntityKind::Role, Some(arn)) =
        (kind, input.permissions_boundary.non_empty())
    {
        entity.boundary = Some(account.by_arn(EntityKind::Policy, arn)?.arn());
    }
    match kind {
        EntityKind::Role => {
            entity.trust = read_policy(
                &request.input.assume_role_policy_document,
                PolicyKind::Trust,
                TRUST_SIZE_MAX,
            )?
        }
        EntityKind::Policy => entity.add_version(
            read_policy(
                &request.input.policy_document,
                PolicyKind::Identity,
                MANAGED_SIZE_MAX,
            )?,
            true,
        ),
        EntityKind::User | EntityKind::Group => {}
    }
    within(account.entities.len() + 1, "EntitiesPerAccount", 5_000)?;
    let answer = shape(kind.words().noun, &entity, account);
    account.insert(entity)?;
    Ok(vec![answer])
}

pub(super) fn get(request: &IamRequest<'_>, account: &mut AccountSnapshot) -> XmlActionResult {
    let caller = &request.caller.permissions;
    if request.kind == EntityKind::User && request.name().is_err() && caller.is_root() {
        return Ok(vec![
            XmlElement::new("User")
                .field("UserId", &caller.id)
                .field("Arn", &caller.arn)
                .field("CreateDate", UnixMillis(0)),
        ]);
    }
    let entity = request.entity(account)?;
    let mut answer = vec![shape(entity.kind.words().noun, entity, account)];
    if entity.kind == EntityKind::Group {
        answer.extend(page_of(request, account, EntityKind::User, |user| {
            user.groups.contains(&entity.id)
        })?);
    }
    Ok(answer)
}

fn is_attached(policy: &IamEntity, account: &AccountSnapshot) -> bool {
    let arn = policy.arn();
    account
        .all()
        .any(|it| it.attached.contains(&arn) || it.boundary.as_ref() == Some(&arn))
}

pub(super) fn list(request: &IamRequest<'_>, account: &mut AccountSnapshot) -> XmlActionResult {
    let input = request.input;
    let scope = input.scope.non_empty().unwrap_or("All");
    let only_attached =
        input.only_attached.is_true() || input.policy_usage_filter.non_empty().is_some();
    page_of(request, account, request.kind, |it| {
        it.path
            .starts_with(input.path_prefix.non_empty().unwrap_or("/"))
            && (scope == "All" || (scope == "AWS") == (it.account == "aws"))
            && (!only_attached || {
                let arn = it.arn();
                account.all().any(|holder| request.is_holder(holder, &arn))
            })
    })
}

pub(super) fn delete(request: &IamRequest<'_>, account: &mut AccountSnapshot) -> XmlActionResult {
    let entity = request.own_entity(account)?;
    let steps = [
        (!entity.keys.is_empty(), "delete access keys"),
        (!entity.inline.is_empty(), "delete policies"),
        (!entity.attached.is_empty(), "detach all policies"),
        (
            account
                .all()
                .any(|it| it.groups.contains(&entity.id) || entity.groups.contains(&it.id)),
            "remove users from group",
        ),
        (is_attached(&entity, account), "detach it from all entities"),
        (entity.versions.len() > 1, "delete its non-default versions"),
    ];
    if let Some((_, step)) = steps.into_iter().find(|(is_left, _)| *is_left) {
        return Err(IamError::InUse(step));
    }
    account.remove(&entity);
    Ok(Vec::new())
}

pub(super) fn renamed(request: &IamRequest<'_>, entity: &IamEntity) -> IamEntity {
    let name = request
        .input
        .new_user_name
        .non_empty()
        .or(request.input.new_group_name.non_empty())
        .unwrap_or(&entity.name)
        .to_owned();
    IamEntity {
        name,
        path: request
            .input
            .new_path
            .non_empty()
            .unwrap_or(&entity.path)
            .to_owned(),
        ..entity.clone()
    }
}

pub(super) fn rename(request: &IamRequest<'_>, account: &mut AccountSnapshot) -> XmlActionResult {
    let entity = request.own_entity(account)?;
    account.remove(&entity);
    account.insert(renamed(request, &entity))?;
    Ok(Vec::new())
}

pub(super) fn update_role(
    request: &IamRequest<'_>,
    account: &mut AccountSnapshot,
) -> XmlActionResult {
    request.edit(account, |role| read_settings(request, role))?;
    get(request, account)
}

pub(super) fn tag(request: &IamRequest<'_>, account: &mut AccountSnapshot) -> XmlActionResult {
    let tags = read_tags(&request.input.tags)?;
    request.edit(account, |entity| {
        entity
            .tags
            .retain(|own, _| !tags.keys().any(|key| key.eq_ignore_ascii_case(own)));
        entity.tags.extend(tags);
        within(entity.tags.len(), "TagsPerEntity", 50)
    })
}

pub(super) fn untag(request: &IamRequest<'_>, account: &mut AccountSnapshot) -> XmlActionResult {
    let keys = request.input.tag_keys.items();
    request.edit(account, |entity| {
        entity
            .tags
            .retain(|own, _| !keys.iter().any(|key| key.eq_ignore_ascii_case(own)));
        Ok(())
    })
}

pub(super) fn list_tags(
    request: &IamRequest<'_>,
    account: &mut AccountSnapshot,
) -> XmlActionResult {
    request.page(
        "Tags",
        request
            .entity(account)?
            .tags
            .iter()
            .map(|tag| (tag.0, tag_member(tag))),
    )
}

pub(super) fn change_membership(
    request: &IamRequest<'_>,
    account: &mut AccountSnapshot,
) -> XmlActionResult {
    let group = request.entity(account)?.id.clone();
    let mut user = account
        .get(EntityKind::User, request.input.user_name.required_text()?)?
        .clone();
    if request.action == Op::AddUserToGroup {
        user.groups.insert(group);
    } else {
        user.groups.remove(&group);
    }
    within(user.groups.len(), "GroupsPerUser", 10)?;
    account.put(user);
    Ok(Vec::new())
}

pub(super) fn list_groups_of(
    request: &IamRequest<'_>,
    account: &mut AccountSnapshot,
) -> XmlActionResult {
    let user = request.entity(account)?;
    page_of(request, account, EntityKind::Group, |group| {
        user.groups.contains(&group.id)
    })
}
