//! Inline policies, attachments, boundaries, and the versions of managed policies. The quotas are AWS's highest.

use quorate_policy::PolicyDocumentKind as PolicyKind;
use quorate_wire::xml::XmlElement;

use crate::account_snapshot::{AccountSnapshot, check_name};
use crate::api::request_context::{IamRequest, XmlActionResult, encoded, size_of_policy};
use crate::api::request_context::{read_policy, truncation};
use crate::error::{IamError, Result, within};
use crate::model::{EntityKind, IamEntity};

pub(super) const MANAGED_SIZE_MAX: usize = 6_144;
pub(super) const TRUST_SIZE_MAX: usize = 4_096;
/// The total size limit of all inline policies of an entity. This is AWS's quota for roles.
const INLINE_SIZE_MAX: usize = 10_240;

fn missing(name: &str) -> IamError {
    IamError::NotFound("policy", name.to_owned())
}

pub(super) fn put_trust(
    request: &IamRequest<'_>,
    account: &mut AccountSnapshot,
) -> XmlActionResult {
    request.edit(account, |role| {
        role.trust = read_policy(
            &request.input.policy_document,
            PolicyKind::Trust,
            TRUST_SIZE_MAX,
        )?;
        Ok(())
    })
}

pub(super) fn put_inline(
    request: &IamRequest<'_>,
    account: &mut AccountSnapshot,
) -> XmlActionResult {
    let name = request.input.policy_name.required_text()?;
    check_name(name, 128)?;
    let document = read_policy(
        &request.input.policy_document,
        PolicyKind::Identity,
        INLINE_SIZE_MAX,
    )?;
    request.edit(account, |entity| {
        entity.inline.insert(name.to_owned(), document);
        within(
            entity
                .inline
                .values()
                .map(|text| size_of_policy(text))
                .sum(),
            "PolicySize",
            INLINE_SIZE_MAX,
        )
    })
}

pub(super) fn get_inline(
    request: &IamRequest<'_>,
    account: &mut AccountSnapshot,
) -> XmlActionResult {
    let entity = request.entity(account)?;
    let name = request.input.policy_name.required_text()?;
    let document = entity.inline.get(name).ok_or_else(|| missing(name))?;
    Ok(vec![
        XmlElement::text(entity.kind.words().name, &entity.name),
        XmlElement::text("PolicyName", name),
        XmlElement::text("PolicyDocument", encoded(document)),
    ])
}

pub(super) fn delete_inline(
    request: &IamRequest<'_>,
    account: &mut AccountSnapshot,
) -> XmlActionResult {
    let name = request.input.policy_name.required_text()?;
    request.edit(account, |entity| {
        entity
            .inline
            .remove(name)
            .map(drop)
            .ok_or_else(|| missing(name))
    })
}

pub(super) fn list_inline(
    request: &IamRequest<'_>,
    account: &mut AccountSnapshot,
) -> XmlActionResult {
    request.page(
        "PolicyNames",
        request
            .entity(account)?
            .inline
            .keys()
            .map(|name| (name, XmlElement::text("member", name))),
    )
}

pub(super) fn attach(request: &IamRequest<'_>, account: &mut AccountSnapshot) -> XmlActionResult {
    let arn = account
        .by_arn(
            EntityKind::Policy,
            request.input.policy_arn.required_text()?,
        )?
        .arn();
    request.edit(account, |entity| {
        entity.attached.insert(arn);
        within(entity.attached.len(), "PoliciesPerEntity", 20)
    })
}

pub(super) fn detach(request: &IamRequest<'_>, account: &mut AccountSnapshot) -> XmlActionResult {
    let arn = request.input.policy_arn.required_text()?;
    request.edit(account, |entity| {
        entity
            .attached
            .take(arn)
            .map(drop)
            .ok_or_else(|| missing(arn))
    })
}

pub(super) fn list_attached(
    request: &IamRequest<'_>,
    account: &mut AccountSnapshot,
) -> XmlActionResult {
    let prefix = format!(
        ":policy{}",
        request.input.path_prefix.non_empty().unwrap_or("/")
    );
    let arns = request
        .entity(account)?
        .attached
        .iter()
        .filter(|arn| arn.contains(&prefix));
    let member = |arn: &str| {
        XmlElement::new("member")
            .field("PolicyArn", arn)
            .field_if("PolicyName", arn.rsplit('/').next())
    };
    request.page("AttachedPolicies", arns.map(|arn| (arn, member(arn))))
}

/// Lists the entities that use a managed policy. Without `MaxItems`, all come on one page.
pub(super) fn list_holders(
    request: &IamRequest<'_>,
    account: &mut AccountSnapshot,
) -> XmlActionResult {
    let arn = request.entity(account)?.arn();
    let input = request.input;
    let is_wanted = |it: &&IamEntity| {
        request.is_holder(it, &arn)
            && input.entity_filter.admits(it.kind.words().noun)
            && it
                .path
                .starts_with(input.path_prefix.non_empty().unwrap_or("/"))
    };
    let (page, marker) = request
        .pager(u64::MAX)?
        .cut(account.all().filter(is_wanted).map(|it| (it.arn(), it)));
    let list = |name, kind: EntityKind| {
        let words = kind.words();
        XmlElement::list(name, page.iter().filter(|it| it.kind == kind), |it| {
            XmlElement::new("member")
                .field(words.name, &it.name)
                .field(words.id, &it.id)
        })
    };
    let lists = [
        list("PolicyUsers", EntityKind::User),
        list("PolicyGroups", EntityKind::Group),
        list("PolicyRoles", EntityKind::Role),
    ];
    Ok(lists.into_iter().chain(truncation(marker)).collect())
}

pub(super) fn put_boundary(
    request: &IamRequest<'_>,
    account: &mut AccountSnapshot,
) -> XmlActionResult {
    let arn = account
        .by_arn(
            EntityKind::Policy,
            request.input.permissions_boundary.required_text()?,
        )?
        .arn();
    account.put(IamEntity {
        boundary: Some(arn),
        ..request.own_entity(account)?
    });
    Ok(Vec::new())
}

pub(super) fn delete_boundary(
    request: &IamRequest<'_>,
    account: &mut AccountSnapshot,
) -> XmlActionResult {
    account.put(IamEntity {
        boundary: None,
        ..request.own_entity(account)?
    });
    Ok(Vec::new())
}

fn version(element: &'static str, policy: &IamEntity, number: u32) -> XmlElement {
    XmlElement::new(element)
        .field("VersionId", format!("v{number}"))
        .field("IsDefaultVersion", number == policy.default_version)
        .field("CreateDate", policy.versions[&number].0)
}

fn named_version(request: &IamRequest<'_>, policy: &IamEntity) -> Result<u32> {
    let id = request.input.version_id.required_text()?;
    let found = policy
        .versions
        .keys()
        .find(|number| format!("v{number}") == id);
    found
        .copied()
        .ok_or_else(|| IamError::NotFound("policy version", id.to_owned()))
}

pub(super) fn create_version(
    request: &IamRequest<'_>,
    account: &mut AccountSnapshot,
) -> XmlActionResult {
    let document = read_policy(
        &request.input.policy_document,
        PolicyKind::Identity,
        MANAGED_SIZE_MAX,
    )?;
    request.edit(account, |policy| {
        policy.add_version(document, request.input.set_as_default.is_true());
        within(policy.versions.len(), "VersionsPerPolicy", 5)
    })?;
    let policy = request.entity(account)?;
    Ok(vec![version("PolicyVersion", policy, policy.last_version)])
}

pub(super) fn get_version(
    request: &IamRequest<'_>,
    account: &mut AccountSnapshot,
) -> XmlActionResult {
    let policy = request.entity(account)?;
    let number = named_version(request, policy)?;
    Ok(vec![
        version("PolicyVersion", policy, number)
            .field("Document", encoded(&policy.versions[&number].1)),
    ])
}

/// Lists a managed policy's versions, newest first.
pub(super) fn list_versions(
    request: &IamRequest<'_>,
    account: &mut AccountSnapshot,
) -> XmlActionResult {
    let policy = request.entity(account)?;
    request.page(
        "Versions",
        policy
            .versions
            .keys()
            .map(|number| (u32::MAX - number, version("member", policy, *number))),
    )
}

pub(super) fn delete_version(
    request: &IamRequest<'_>,
    account: &mut AccountSnapshot,
) -> XmlActionResult {
    request.edit(account, |policy| {
        let number = named_version(request, policy)?;
        if number == policy.default_version {
            return Err(IamError::InUse("make another version the default"));
        }
        policy.versions.remove(&number);
        Ok(())
    })
}

pub(super) fn set_default_version(
    request: &IamRequest<'_>,
    account: &mut AccountSnapshot,
) -> XmlActionResult {
    request.edit(account, |policy| {
        policy.default_version = named_version(request, policy)?;
        Ok(())
    })
}
