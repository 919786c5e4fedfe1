//! Security groups: the sources that the operator has put into each.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use quorate_control::{Catalog, CatalogError, Record, Txn, retry};

use crate::address_range::AddressRange;

/// AWS's highest quota for the rules of a group.
const SOURCES_MAX: usize = 1_000;
const NAME_BYTES_MAX: usize = 255;

/// A defined security group. Id in the catalog: the id by which resources name it.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SecurityGroup {
    /// The addresses and networks that may connect. A group without any admits only the region's own hosts.
    pub sources: BTreeSet<AddressRange>,
}

impl Record for SecurityGroup {
    const TABLE: &'static str = "network/security-group";
    const VERSION: u32 = 1;
}

/// An operator's change of a security group.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum SecurityGroupChange {
    /// Defines the group if need be, and adds these sources.
    Allow(Vec<AddressRange>),
    /// Removes these sources. The group stays defined, so that revoking the last one opens nothing.
    Revoke(Vec<AddressRange>),
    /// Makes the group undefined again.
    Delete,
}

/// The reason why a security group was not changed.
#[derive(Debug, thiserror::Error)]
pub enum SecurityGroupError {
    /// The id is malformed.
    #[error("a security group's id has 1 to {NAME_BYTES_MAX} letters, digits and any of - _ . :")]
    Name,
    /// Nobody has defined the group.
    #[error("the security group {0} is not defined")]
    Undefined(String),
    /// A source to revoke is not among the group's.
    #[error(
        "{0} is not among the group's sources, which are: {1}. Revoke a source as it was allowed"
    )]
    NoSuchSource(AddressRange, String),
    /// The group would be too large.
    #[error("a security group has at most {SOURCES_MAX} sources: use wider networks")]
    TooManySources,
    /// The catalog cannot be read or written.
    #[error(transparent)]
    Catalog(#[from] CatalogError),
}

impl quorate_control::ConflictAwareError for SecurityGroupError {
    fn is_conflict(&self) -> bool {
        matches!(
            self,
            SecurityGroupError::Catalog(CatalogError::Conflict { .. })
        )
    }
}

impl SecurityGroupChange {
    /// Applies the change to a group in the catalog. Returns the group, unless it is deleted.
    ///
    /// # Errors
    /// The change is refused, or the catalog does not answer.
    pub async fn commit(
        &self,
        catalog: &Catalog,
        id: &str,
    ) -> Result<Option<SecurityGroup>, SecurityGroupError> {
        retry(|| async {
            let stored = catalog.read::<SecurityGroup>(id).await?;
            let next = self.apply(id, stored.as_ref().map(|it| it.record.clone()))?;
            let txn = match (&stored, &next) {
                (Some(stored), Some(next)) => Txn::new().replace(stored, next),
                (None, Some(next)) => Txn::new().insert(id, next),
                (_, None) => Txn::new().discard::<SecurityGroup>(id),
            };
            catalog.commit(txn).await?;
            Ok(next)
        })
        .await
    }

    fn apply(
        &self,
        id: &str,
        present: Option<SecurityGroup>,
    ) -> Result<Option<SecurityGroup>, SecurityGroupError> {
        let is_plain = |c: char| c.is_ascii_alphanumeric() || "-_.:".contains(c);
        if !(1..=NAME_BYTES_MAX).contains(&id.len()) || !id.chars().all(is_plain) {
            return Err(SecurityGroupError::Name);
        }
        let mut group = match (self, present) {
            (_, Some(group)) => group,
            (SecurityGroupChange::Allow(_), None) => SecurityGroup::default(),
            (_, None) => return Err(SecurityGroupError::Undefined(id.to_owned())),
        };
        match self {
            SecurityGroupChange::Allow(sources) => {
                group
                    .sources
                    .extend(sources.iter().map(|it| it.canonical()));
                if group.sources.len() > SOURCES_MAX {
                    return Err(SecurityGroupError::TooManySources);
                }
            }
            SecurityGroupChange::Revoke(sources) => {
                let sources = BTreeSet::from_iter(sources.iter().map(|it| it.canonical()));
                if let Some(unknown) = sources.difference(&group.sources).next() {
                    return Err(SecurityGroupError::NoSuchSource(*unknown, group.describe()));
                }
                group.sources = &group.sources - &sources;
            }
            SecurityGroupChange::Delete => return Ok(None),
        }
        Ok(Some(group))
    }
}

impl SecurityGroup {
    /// The group's sources, for a sentence.
    #[must_use]
    pub fn describe(&self) -> String {
        match Vec::from_iter(self.sources.iter().map(ToString::to_string)) {
            all if all.is_empty() => String::from("none"),
            all => all.join(", "),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::ranges;

    #[tokio::test]
    async fn a_source_is_revoked_in_any_spelling_and_the_emptied_group_stays_defined() {
        let catalog = Catalog::in_memory();
        let change = async |change: SecurityGroupChange| change.commit(&catalog, "sg-app").await;
        let allowed = change(SecurityGroupChange::Allow(ranges(
            "10.0.1.7/24 ::ffff:10.0.2.1",
        )))
        .await;
        assert_eq!(
            allowed.unwrap().unwrap().describe(),
            "10.0.1.0/24, 10.0.2.1/32"
        );
        let inside = change(SecurityGroupChange::Revoke(ranges("10.0.2.1 10.0.1.7"))).await;
        assert!(matches!(inside, Err(SecurityGroupError::NoSuchSource(..))));
        let revoked = change(SecurityGroupChange::Revoke(ranges("10.0.1.0/24 10.0.2.1"))).await;
        assert_eq!(revoked.unwrap(), Some(SecurityGroup::default()));
        assert_eq!(change(SecurityGroupChange::Delete).await.unwrap(), None);
        let again = change(SecurityGroupChange::Delete).await;
        assert!(matches!(again, Err(SecurityGroupError::Undefined(_))));
    }

    #[test]
    fn malformed_names_and_oversized_groups_are_refused() {
        let allow = SecurityGroupChange::Allow(Vec::new());
        for name in ["", "a/b", "a b", "<b>", &"a".repeat(256)] {
            assert!(
                matches!(allow.apply(name, None), Err(SecurityGroupError::Name)),
                "{name}"
            );
        }
        let many = (0..=SOURCES_MAX).map(|n| format!("fd00::{n:x}").parse().unwrap());
        let refused = SecurityGroupChange::Allow(many.collect()).apply("sg-1", None);
        assert!(matches!(refused, Err(SecurityGroupError::TooManySources)));
    }
}
