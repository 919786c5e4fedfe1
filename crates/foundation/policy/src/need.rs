//! One right that a call needs.

use std::sync::Arc;

use crate::document::Policy;

/// An action on a resource, with the condition keys that the service knows.
#[derive(Debug, Clone)]
pub struct Need {
    /// As in `dynamodb:GetItem`.
    pub action: String,
    /// An ARN, or `*` for an action that has no resource.
    pub resource: String,
    /// Condition keys with their values. A key with several values is repeated.
    pub keys: Vec<(String, String)>,
    /// The resource's own policy.
    pub policy: Option<Arc<Policy>>,
    pub(crate) is_anywhere: bool,
    pub(crate) has_unknown_keys: bool,
}

impl Need {
    /// The right to an action on one resource.
    pub fn new(action: impl Into<String>, resource: impl Into<String>) -> Need {
        Need {
            action: action.into(),
            resource: resource.into(),
            keys: Vec::new(),
            policy: None,
            is_anywhere: false,
            has_unknown_keys: false,
        }
    }

    /// The right to an action whose resource and parameters are not known. Only an Allow on `*` grants it, and any Deny that
    /// could apply refuses it. `SERVICE:*` stands for an unknown action.
    pub fn anywhere(action: impl Into<String>) -> Need {
        Need {
            is_anywhere: true,
            ..Need::new(action, "*").with_unknown_keys()
        }
    }

    /// Says that the service cannot tell its condition keys. A condition on one of them then holds in a Deny, and not in an Allow.
    #[must_use]
    pub fn with_unknown_keys(self) -> Need {
        Need {
            has_unknown_keys: true,
            ..self
        }
    }

    /// Adds a condition key. It is absent if it has no values.
    #[must_use]
    pub fn key(mut self, name: &str, values: impl IntoIterator<Item: ToString>) -> Need {
        self.keys.extend(
            values
                .into_iter()
                .map(|value| (name.to_owned(), value.to_string())),
        );
        self
    }

    /// Adds a key `PREFIX/NAME` for each tag.
    #[must_use]
    pub fn tags(
        self,
        prefix: &str,
        tags: impl IntoIterator<Item = (impl AsRef<str>, impl AsRef<str>)>,
    ) -> Need {
        tags.into_iter().fold(self, |need, (name, value)| {
            need.key(&format!("{prefix}/{}", name.as_ref()), [value.as_ref()])
        })
    }

    /// Adds `aws:ResourceTag`.
    #[must_use]
    pub fn resource_tags(
        self,
        tags: impl IntoIterator<Item = (impl AsRef<str>, impl AsRef<str>)>,
    ) -> Need {
        self.tags("aws:ResourceTag", tags)
    }

    /// Adds `aws:RequestTag` and `aws:TagKeys`.
    #[must_use]
    pub fn request_tags(
        self,
        tags: impl IntoIterator<Item = (impl AsRef<str>, impl AsRef<str>)>,
    ) -> Need {
        tags.into_iter().fold(self, |need, tag| {
            need.key("aws:TagKeys", [tag.0.as_ref()])
                .tags("aws:RequestTag", [tag])
        })
    }

    /// Sets the resource's own policy.
    #[must_use]
    pub fn under(self, policy: Option<Arc<Policy>>) -> Need {
        Need { policy, ..self }
    }

    /// Another action with the same resource, keys and policy.
    #[must_use]
    pub fn for_action(&self, action: impl Into<String>) -> Need {
        Need {
            action: action.into(),
            ..self.clone()
        }
    }
}
