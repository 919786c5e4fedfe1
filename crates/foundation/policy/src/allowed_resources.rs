//! The set of resources on which IAM lets one caller take one action. A background job keeps this set, to authorize objects that it
//! finds only later.

use serde::{Deserialize, Serialize};

use crate::document::NegatableElement;
use crate::pattern::glob;

/// A statement's `Resource` or `NotResource`, with its variables resolved.
pub(crate) type ResourcePatterns = NegatableElement<Vec<u8>>;

/// The resource patterns on which one caller may take one action, after the policies' actions and conditions are evaluated. The
/// default allows everything.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AllowedResources {
    pub(crate) denied: Vec<ResourcePatterns>,
    /// The allowed resource patterns of each kind of policy that must allow the action: identity, permissions boundary and session.
    pub(crate) allowed: Vec<Vec<ResourcePatterns>>,
}

impl AllowedResources {
    /// Whether the action is allowed on this resource.
    #[must_use]
    pub fn admits(&self, arn: &str) -> bool {
        let names = |listed: &ResourcePatterns| {
            listed.items.iter().any(|pattern| glob(pattern, arn)) != listed.is_negated
        };
        !self.denied.iter().any(names) && self.allowed.iter().all(|layer| layer.iter().any(names))
    }
}
