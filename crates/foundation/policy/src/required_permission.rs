//! One IAM permission that an API call requires.

use std::borrow::Cow;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::condition_keys::{ConditionKey, TagConditionKeyPrefix, aws};
use crate::document::{Policy, PolicyDocumentKind};

/// The parts of a call's IAM request context whose values are unknown, because the service cannot supply them.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) enum UnknownContextParts {
    #[default]
    Nothing,
    /// The condition keys of the action's own service are unknown.
    ServiceKeys,
    /// The service's condition keys and the tags are unknown.
    Keys,
    /// The condition keys, the tags and the resource itself are all unknown.
    Resource,
}

/// Whether a permission needs an explicit Allow in the caller's policies. A Deny always refuses, and so does a key policy that
/// omits the caller.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum CallerAllowRequirement {
    /// An explicit Allow is required.
    #[default]
    Allow,
    /// An Allow is required only with `policies = "strict"`. AWS requires one, but earlier Quorate releases did not.
    AllowIfStrict,
    /// No Allow is required, as at AWS. Only a Deny refuses.
    NoDeny,
    /// As `NoDeny`, but only with `policies = "strict"`. Otherwise a broad Deny would stop work that earlier releases allowed.
    NoDenyIfStrict,
    /// As `NoDeny`, and an Allow spares those of the same action on the call's other resources. AWS asks for this resource, where
    /// earlier Quorate releases asked for another.
    Sufficient,
}

/// The data that must be fetched from the service and region that own a resource, before IAM can evaluate a permission on it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum OwnerDataToFetch {
    /// Fetch the resource's tags, resource policy and condition keys.
    Resource,
    /// Fetch the same as for `Resource`, and also the permissions needed on the KMS key that encrypts the resource's data.
    Data,
}

/// How much request context a service must supply to evaluate some policies. It may always supply more.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum RequiredContextLevel {
    /// Evaluation needs only actions, resources, their resource policies, and the condition keys that those policies use.
    #[default]
    Resources,
    /// Evaluation also needs `dynamodb:LeadingKeys`. Multi-tenant policies test it for every item, and often nothing else.
    LeadingKeys,
    /// Evaluating the policies needs all condition keys of the request.
    Keys,
}

/// An IAM role under which a service will work for one of its resources.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ServiceRole {
    /// The role's ARN.
    pub role: String,
    /// The service that assumes it, such as `rds`.
    pub service: String,
    /// The value of `aws:SourceArn` in the role's trust policy.
    pub source: String,
}

/// How a service's role can spare the caller a permission. Either way the role must exist, and trust the service.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum PermissionViaServiceRole {
    /// The role must have the permission.
    IfAllowed(ServiceRole),
    /// The service itself has the permission.
    Always(ServiceRole),
}

/// An IAM permission that a call requires: an action on a resource, with the condition keys that the service knows. Regions
/// exchange it as JSON.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct RequiredPermission {
    /// The IAM action, as in `dynamodb:GetItem`.
    pub action: String,
    /// An ARN, or `*` for an action that has no resource.
    pub resource: String,
    /// Condition keys with their values. A key with several values is repeated.
    pub keys: Vec<(Cow<'static, str>, String)>,
    /// The resource's own policy.
    pub policy: Option<Arc<Policy>>,
    /// Whether the permission needs an explicit Allow.
    pub demand: CallerAllowRequirement,
    /// The context, such as the resource's tags and policy, that must still be fetched before this permission is evaluated.
    pub lookup: Option<OwnerDataToFetch>,
    /// Whether `resource` is a prefix that ends in `*` and stands for many objects. The service then checks each object against a
    /// [`AllowedResources`](crate::AllowedResources).
    pub is_prefix: bool,
    /// The value of `aws:RequestedRegion`, if it differs from the called region.
    pub region: Option<String>,
    /// The role that uses this permission in place of the caller, as at AWS.
    #[serde(skip)]
    pub delegation: Option<Arc<PermissionViaServiceRole>>,
    /// A warning about the policy document that the call brings.
    #[serde(skip)]
    pub warning: Option<String>,
    /// The service that makes the call on the caller's behalf, if any: the value of `aws:CalledVia`.
    pub(crate) via: Option<String>,
    pub(crate) unknown: UnknownContextParts,
}

impl RequiredPermission {
    /// The permission for an action on one resource.
    pub fn new(action: impl Into<String>, resource: impl Into<String>) -> RequiredPermission {
        RequiredPermission {
            action: action.into(),
            resource: resource.into(),
            ..RequiredPermission::default()
        }
    }

    /// The permission for an action whose resource and parameters are not known. Only an Allow on `*` grants it, and any Deny
    /// that could apply refuses it. `SERVICE:*` stands for an unknown action.
    pub fn anywhere(action: impl Into<String>) -> RequiredPermission {
        RequiredPermission {
            unknown: UnknownContextParts::Resource,
            ..RequiredPermission::new(action, "*")
        }
    }

    /// Marks the request's condition keys as unknown. A condition on one of them then holds in a Deny, and not in an Allow.
    #[must_use]
    pub fn with_unknown_keys(self) -> RequiredPermission {
        RequiredPermission {
            unknown: UnknownContextParts::Keys,
            ..self
        }
    }

    /// Marks the condition keys of the action's service as unknown, like [`RequiredPermission::with_unknown_keys`], but leaves tags known.
    #[must_use]
    pub fn with_unknown_service_keys(self) -> RequiredPermission {
        RequiredPermission {
            unknown: UnknownContextParts::ServiceKeys,
            ..self
        }
    }

    /// Marks the permission as used by a service, such as `rds`, on the caller's behalf.
    #[must_use]
    pub fn via(self, service: &str) -> RequiredPermission {
        RequiredPermission {
            via: Some(format!("{service}.amazonaws.com")),
            ..self
        }
    }

    /// Marks the resource as a prefix whose objects are each authorized later ([`RequiredPermission::is_prefix`]).
    #[must_use]
    pub fn for_each_object(self) -> RequiredPermission {
        RequiredPermission {
            is_prefix: true,
            ..self
        }
    }

    /// Lets a service's role spare the caller this permission.
    #[must_use]
    pub fn delegated(self, delegation: Option<PermissionViaServiceRole>) -> RequiredPermission {
        RequiredPermission {
            delegation: delegation.map(Arc::new),
            ..self
        }
    }

    /// Sets whether the permission needs an explicit Allow.
    #[must_use]
    pub fn demanding(self, demand: CallerAllowRequirement) -> RequiredPermission {
        RequiredPermission { demand, ..self }
    }

    /// Marks this permission as needing a lookup before it is evaluated. The service that owns the resource then adds the
    /// resource's tags, policy and condition keys.
    #[must_use]
    pub fn looked_up(self, lookup: OwnerDataToFetch) -> RequiredPermission {
        RequiredPermission {
            lookup: Some(lookup),
            ..self
        }
    }

    /// Makes `aws:RequestedRegion` the region in the resource's ARN, instead of the called one.
    #[must_use]
    pub fn in_resource_region(self) -> RequiredPermission {
        RequiredPermission {
            region: self.resource.split(':').nth(3).map(str::to_owned),
            ..self
        }
    }

    /// Adds a condition key. It is absent if it has no values.
    #[must_use]
    pub fn key(
        mut self,
        name: ConditionKey,
        values: impl IntoIterator<Item: ToString>,
    ) -> RequiredPermission {
        self.keys.extend(
            values
                .into_iter()
                .map(|value| (name.0.into(), value.to_string())),
        );
        self
    }

    /// Adds a key with this prefix for each tag.
    #[must_use]
    pub fn tags(
        mut self,
        prefix: TagConditionKeyPrefix,
        tags: impl IntoIterator<Item = (impl AsRef<str>, impl AsRef<str>)>,
    ) -> RequiredPermission {
        for (name, value) in tags {
            self.keys.push((
                [prefix.0, name.as_ref()].concat().into(),
                value.as_ref().to_owned(),
            ));
        }
        self
    }

    /// Adds `aws:ResourceTag`.
    #[must_use]
    pub fn resource_tags(
        self,
        tags: impl IntoIterator<Item = (impl AsRef<str>, impl AsRef<str>)>,
    ) -> RequiredPermission {
        self.tags(aws::ResourceTag, tags)
    }

    /// Adds `aws:RequestTag` and `aws:TagKeys`.
    #[must_use]
    pub fn request_tags(
        self,
        tags: impl IntoIterator<Item = (impl AsRef<str>, impl AsRef<str>)>,
    ) -> RequiredPermission {
        tags.into_iter().fold(self, |need, tag| {
            need.key(aws::TagKeys, [tag.0.as_ref()])
                .tags(aws::RequestTag, [tag])
        })
    }

    /// Gives a resource that the call creates the request's tags, under `aws:ResourceTag` or a service's own prefix, as AWS does. A
    /// resource of the same name that exists keeps its own.
    #[must_use]
    pub fn created_with_request_tags(self, prefix: TagConditionKeyPrefix) -> RequiredPermission {
        if self.keys.iter().any(|(name, _)| name.starts_with(prefix.0)) {
            return self;
        }
        let requested = self.keys.iter().filter_map(|(name, value)| {
            Some((
                name.strip_prefix(aws::RequestTag.0)?.to_owned(),
                value.clone(),
            ))
        });
        let requested = Vec::from_iter(requested);
        self.tags(prefix, requested)
    }

    /// Whether the action's verb says that it creates a resource.
    #[must_use]
    pub fn is_creation(&self) -> bool {
        let (_, name) = self.action.split_once(':').unwrap_or_default();
        ["Copy", "Create", "Import", "RestoreDB"]
            .iter()
            .any(|verb| name.starts_with(verb))
    }

    /// Sets the resource's own policy.
    #[must_use]
    pub fn under(self, policy: Option<Arc<Policy>>) -> RequiredPermission {
        RequiredPermission { policy, ..self }
    }

    /// Notes the policy document that the call brings, so that the gateway can warn about it. The call's handler refuses a
    /// malformed one.
    #[must_use]
    pub fn bringing(self, document: Option<&str>, kind: PolicyDocumentKind) -> RequiredPermission {
        let policy = document.and_then(|text| Policy::parse(text, kind).ok());
        RequiredPermission {
            warning: policy.and_then(|it| it.warning()).or(self.warning),
            ..self
        }
    }

    /// A copy of this required permission for another action, with the same resource, condition keys and resource policy.
    #[must_use]
    pub fn for_action(&self, action: impl Into<String>) -> RequiredPermission {
        RequiredPermission {
            action: action.into(),
            ..self.clone()
        }
    }
}
