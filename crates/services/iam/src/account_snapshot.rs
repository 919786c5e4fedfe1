//! A snapshot of all IAM entities, and the permissions that follow from them.

use std::collections::BTreeMap;
use std::sync::Arc;

use quorate_policy::{
    CallerPermissions, NamedPolicy, Policy, PolicyDocumentKind as PolicyKind, Principal,
};

use crate::error::{IamError, Result, require};
use crate::managed_policies::MANAGED;
use crate::model::{EntityKind, IamEntity};

/// A copy of the account's users, groups, roles and policies. A change is made on such a copy.
#[derive(Clone, Default)]
pub struct AccountSnapshot {
    pub(crate) entities: BTreeMap<String, Arc<IamEntity>>,
}

pub(crate) fn check_name(name: &str, length_max: usize) -> Result<()> {
    let fits = (1..=length_max).contains(&name.len())
        && name
            .chars()
            .all(|c| c.is_ascii_alphanumeric() || "+=,.@_-".contains(c));
    require(
        fits,
        &format!("A name has up to {length_max} letters, digits and +=,.@_- characters."),
    )
}

pub(crate) fn named(name: String, document: &str) -> NamedPolicy {
    (
        name,
        Arc::new(Policy::stored(document, PolicyKind::Identity)),
    )
}

impl AccountSnapshot {
    /// All of the account's IAM users, groups, roles and policies, and the AWS managed policies.
    pub(crate) fn all(&self) -> impl Iterator<Item = &IamEntity> {
        self.entities
            .values()
            .map(Arc::as_ref)
            .chain(MANAGED.iter())
    }

    pub(crate) fn get(&self, kind: EntityKind, name: &str) -> Result<&IamEntity> {
        let found = self.entities.get(&kind.key(name)).map(Arc::as_ref);
        found.ok_or_else(|| IamError::NotFound(kind.words().in_arn, name.to_owned()))
    }

    pub(crate) fn by_arn(&self, kind: EntityKind, arn: &str) -> Result<&IamEntity> {
        let found = self
            .all()
            .find(|it| it.kind == kind && arn.ends_with(&it.name) && it.arn() == arn);
        found.ok_or_else(|| match kind {
            EntityKind::Policy => IamError::NoPolicy(arn.to_owned()),
            _ => IamError::NotFound(kind.words().in_arn, arn.to_owned()),
        })
    }

    pub(crate) fn holder_of(&self, access_key: &str) -> Option<&IamEntity> {
        self.all().find(|user| user.keys.contains_key(access_key))
    }

    pub(crate) fn insert(&mut self, entity: IamEntity) -> Result<()> {
        let kind = entity.kind;
        let path = &entity.path;
        check_name(
            &entity.name,
            if matches!(kind, EntityKind::User | EntityKind::Role) {
                64
            } else {
                128
            },
        )?;
        let is_path = path.len() <= 512
            && path.starts_with('/')
            && path.ends_with('/')
            && path.chars().all(|c| c.is_ascii_graphic());
        require(
            is_path,
            "A path begins and ends with / and has up to 512 printable ASCII characters.",
        )?;
        if self.get(kind, &entity.name).is_ok() {
            return Err(IamError::Exists(kind.words().noun, entity.name));
        }
        self.put(entity);
        Ok(())
    }

    pub(crate) fn put(&mut self, entity: IamEntity) {
        self.entities
            .insert(entity.kind.key(&entity.name), Arc::new(entity));
    }

    pub(crate) fn remove(&mut self, entity: &IamEntity) {
        self.entities.remove(&entity.kind.key(&entity.name));
    }

    /// A managed policy's default version. One that is gone denies everything, so that its loss widens nobody's permissions.
    pub(crate) fn managed(&self, arn: &str) -> NamedPolicy {
        let version = self
            .by_arn(EntityKind::Policy, arn)
            .ok()
            .and_then(|policy| policy.versions.get(&policy.default_version));
        named(
            arn.to_owned(),
            version.map_or("{}", |(_, document)| document),
        )
    }

    pub(crate) fn permissions_of(&self, entity: &IamEntity) -> CallerPermissions {
        let mut policies = Vec::new();
        for holder in self
            .all()
            .filter(|group| entity.groups.contains(&group.id))
            .chain([entity])
        {
            let owner = format!("{} {}", holder.kind.words().in_arn, holder.name);
            policies.extend(
                holder
                    .inline
                    .iter()
                    .map(|(name, document)| named(format!("{name} of {owner}"), document)),
            );
            policies.extend(holder.attached.iter().map(|arn| self.managed(arn)));
        }
        CallerPermissions {
            principal: match entity.kind {
                EntityKind::Role => Principal::Role(entity.arn()),
                _ => Principal::User(entity.name.clone()),
            },
            account: entity.account.clone(),
            arn: entity.arn(),
            id: entity.id.clone(),
            policies,
            boundary: entity.boundary.as_ref().map(|arn| self.managed(arn)),
            session: Vec::new(),
            keys: entity
                .tags
                .iter()
                .map(|(name, value)| (format!("aws:PrincipalTag/{name}"), value.clone()))
                .collect(),
        }
    }
}
