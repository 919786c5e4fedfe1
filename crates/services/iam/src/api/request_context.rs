//! The context of one IAM request: its parameters, the user, group, role or policy that it names, and response helpers that
//! handlers share.

use std::sync::Arc;

use quorate_wire::framework::{TagList, TagMap, TokenPageRequest, TrackedParameter};
use quorate_wire::model::OperationEnum;
use quorate_wire::tags::check_tag;

use quorate_policy::{Policy, PolicyDocumentKind as PolicyKind, Principal};
use quorate_wire::service::AuthenticatedApiCall;
use quorate_wire::sigv4::session_token;
use quorate_wire::xml::XmlElement;

use crate::account_snapshot::AccountSnapshot;
use crate::api::model::{Input, Op};
use crate::directory::{IamDirectory, ResolvedAccessKey};
use crate::error::{IamError, Result, require, within};
use crate::model::{EntityKind, IamEntity};

pub(super) type XmlActionResult = Result<Vec<XmlElement>>;

pub(super) struct IamRequest<'a> {
    pub(super) action: Op,
    pub(super) input: &'a Input,
    pub(super) caller: Arc<ResolvedAccessKey>,
    /// The kind of IAM entity (user, group, role or policy) whose ARN the action is authorized against.
    pub(super) kind: EntityKind,
}

impl<'a> IamRequest<'a> {
    pub(super) fn new(
        action: Op,
        input: &'a Input,
        caller: Arc<ResolvedAccessKey>,
    ) -> IamRequest<'a> {
        let has = |member: &TrackedParameter<String>| action.signature().has(member.name);
        let kind = match action {
            Op::ListGroups => EntityKind::Group,
            Op::ListRoles => EntityKind::Role,
            Op::ListPolicies | Op::CreatePolicy => EntityKind::Policy,
            _ if has(&input.group_name) => EntityKind::Group,
            _ if has(&input.role_name) => EntityKind::Role,
            _ if has(&input.policy_arn) && !has(&input.user_name) => EntityKind::Policy,
            _ => EntityKind::User,
        };
        IamRequest {
            action,
            input,
            caller,
            kind,
        }
    }

    /// The name of the entity, or a policy's ARN. Some actions are about the caller if they name no user.
    pub(super) fn name(&self) -> Result<&str> {
        let member = match self.kind {
            EntityKind::User => &self.input.user_name,
            EntityKind::Group => &self.input.group_name,
            EntityKind::Role => &self.input.role_name,
            EntityKind::Policy if self.action == Op::CreatePolicy => &self.input.policy_name,
            EntityKind::Policy => &self.input.policy_arn,
        };
        let given = member.required_text();
        match &self.caller.permissions.principal {
            Principal::User(own)
                if matches!(
                    self.action,
                    Op::GetUser
                        | Op::CreateAccessKey
                        | Op::ListAccessKeys
                        | Op::UpdateAccessKey
                        | Op::DeleteAccessKey
                ) =>
            {
                Ok(given.unwrap_or(own))
            }
            _ => Ok(given?),
        }
    }

    pub(super) fn entity<'e>(&self, account: &'e AccountSnapshot) -> Result<&'e IamEntity> {
        match self.kind {
            EntityKind::Policy => account.by_arn(EntityKind::Policy, self.name()?),
            kind => account.get(kind, self.name()?),
        }
    }

    /// A copy of the IAM entity that the request is to change.
    pub(super) fn own_entity(&self, account: &AccountSnapshot) -> Result<IamEntity> {
        match self.entity(account)? {
            entity if entity.account == "aws" => Err(IamError::Denied(
                "Cannot change policies outside your own account.".into(),
            )),
            entity => Ok(entity.clone()),
        }
    }

    pub(super) fn edit(
        &self,
        account: &mut AccountSnapshot,
        change: impl FnOnce(&mut IamEntity) -> Result<()>,
    ) -> XmlActionResult {
        let mut entity = self.own_entity(account)?;
        change(&mut entity)?;
        account.put(entity);
        Ok(Vec::new())
    }

    /// One page of a list.
    pub(super) fn page(
        &self,
        list: &'static str,
        items: impl IntoIterator<Item = (impl ToString, XmlElement)>,
    ) -> XmlActionResult {
        let (page, marker) = self
            .pager(100)?
            .cut(items.into_iter().map(|(key, item)| (key.to_string(), item)));
        Ok([XmlElement::list(list, page, |item| item)]
            .into_iter()
            .chain(truncation(marker))
            .collect())
    }

    pub(super) fn pager(&self, usual_size: u64) -> Result<TokenPageRequest> {
        Ok(TokenPageRequest::new(
            self.input
                .max_items
                .within(1..=1_000)?
                .unwrap_or(usual_size),
            &self.input.marker,
        )?)
    }

    /// Whether a user, group or role uses a managed policy, as an attachment or as a boundary, in the way that `PolicyUsageFilter`
    /// selects.
    pub(super) fn is_holder(&self, entity: &IamEntity, policy_arn: &str) -> bool {
        let usage = &self.input.policy_usage_filter;
        (usage.admits("PermissionsPolicy") && entity.attached.contains(policy_arn))
            || (usage.admits("PermissionsBoundary")
                && entity.boundary.as_deref() == Some(policy_arn))
    }
}

pub(super) fn truncation(marker: Option<String>) -> impl Iterator<Item = XmlElement> {
    [XmlElement::text("IsTruncated", marker.is_some())]
        .into_iter()
        .chain(marker.map(|marker| XmlElement::text("Marker", marker)))
}

/// Finds the caller's access key. With `is_for_tests`, an unknown key is an administrator's.
pub(super) fn caller_of(
    directory: &IamDirectory,
    is_for_tests: bool,
    call: &AuthenticatedApiCall,
) -> Result<Arc<ResolvedAccessKey>> {
    match directory.find(
        &call.access_key,
        session_token(&call.target, &call.headers).as_deref(),
    ) {
        Err(_) if is_for_tests => Ok(ResolvedAccessKey::unchecked(
            &call.access_key,
            &call.account,
        )),
        found => found,
    }
}

/// Parses IAM tags. Unlike in other services, their keys are case-insensitive.
pub(super) fn read_tags(member: &TrackedParameter<TagList>) -> Result<TagMap> {
    let mut tags = TagMap::new();
    for (key, value) in member.get().into_iter().flat_map(|list| &list.0) {
        check_tag(key, value)?;
        require(
            !key.is_empty() && tags.len() < 50,
            "A resource has at most 50 tags, and each has a key.",
        )?;
        require(
            !tags.keys().any(|other| other.eq_ignore_ascii_case(key)),
            "Duplicate tag keys found. Please note that Tag keys are case insensitive.",
        )?;
        tags.insert(key.clone(), value.clone());
    }
    Ok(tags)
}

/// Reads a policy document, and checks that it can be evaluated.
pub(super) fn read_policy(
    member: &TrackedParameter<String>,
    kind: PolicyKind,
    size_max: usize,
) -> Result<String> {
    let text = member.required_text()?;
    Policy::parse(text, kind)?;
    within(size_of_policy(text), "PolicySize", size_max)?;
    Ok(text.to_owned())
}

/// A policy's size for quotas. IAM does not count white space.
pub(super) fn size_of_policy(text: &str) -> usize {
    text.chars().filter(|c| !c.is_whitespace()).count()
}

/// URL-encodes a policy document, as IAM's responses do.
pub(super) fn encoded(document: &str) -> String {
    String::from_iter(form_urlencoded::byte_serialize(document.as_bytes())).replace('+', "%20")
}
