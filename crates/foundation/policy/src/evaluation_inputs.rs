//! The inputs of IAM policy evaluation: the caller, its policies, and the request context.

use std::net::IpAddr;
use std::sync::Arc;

use crate::document::Policy;
use crate::required_permission::RequiredContextLevel;

/// The IAM principal that an access key belongs to.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Principal {
    /// The account itself. No policy limits it.
    Root,
    /// A user, by its name.
    User(String),
    /// A session of a role, by the role's ARN.
    Role(String),
}

/// A policy, with the name by which denial messages refer to it.
pub type NamedPolicy = (String, Arc<Policy>);

/// Everything about a caller that decides what it may do.
#[derive(Debug, Clone)]
pub struct CallerPermissions {
    /// The kind of caller: the account's root, a user or a role session.
    pub principal: Principal,
    /// The caller's 12-digit account id.
    pub account: String,
    /// The caller's ARN, as `GetCallerIdentity` reports it.
    pub arn: String,
    /// `aws:userid`.
    pub id: String,
    /// The caller's identity policies, including those of its groups.
    pub policies: Vec<NamedPolicy>,
    /// The caller's permissions boundary.
    pub boundary: Option<NamedPolicy>,
    /// The session policies that were passed to `AssumeRole`.
    pub session: Vec<NamedPolicy>,
    /// Further condition keys that describe the caller, such as its tags.
    pub keys: Vec<(String, String)>,
}

impl CallerPermissions {
    /// All permissions in an account.
    #[must_use]
    pub fn root(account: &str) -> CallerPermissions {
        CallerPermissions {
            principal: Principal::Root,
            account: account.to_owned(),
            arn: format!("arn:aws:iam::{account}:root"),
            id: account.to_owned(),
            policies: Vec::new(),
            boundary: None,
            session: Vec::new(),
            keys: Vec::new(),
        }
    }

    /// Whether the caller is the account's root, which no policy limits.
    #[must_use]
    pub fn is_root(&self) -> bool {
        self.principal == Principal::Root
    }

    /// How much request context, such as condition keys, the caller's policies need.
    #[must_use]
    pub fn depth(&self) -> RequiredContextLevel {
        let all = self
            .policies
            .iter()
            .chain(&self.boundary)
            .chain(&self.session);
        all.map(|(_, policy)| policy.depth())
            .max()
            .unwrap_or_default()
    }
}

/// The request context of an API call, which supplies IAM's global condition keys such as the time and source IP.
#[derive(Debug, Clone, Copy, Default)]
pub struct GlobalConditionContext<'a> {
    /// Seconds since the Unix epoch.
    pub now_s: u64,
    /// The value of the IAM condition key `aws:RequestedRegion`.
    pub region: &'a str,
    /// `aws:SourceIp`.
    pub source: Option<IpAddr>,
    /// `aws:SecureTransport`.
    pub is_secure: bool,
    /// The value of the IAM condition key `aws:UserAgent`.
    pub user_agent: Option<&'a str>,
}
