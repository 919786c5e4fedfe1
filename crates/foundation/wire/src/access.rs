//! How a service tells the front door what a call is, and which rights it needs.

use std::collections::BTreeMap;

use http::StatusCode;

use quorate_base::Boxed;
pub use quorate_policy::{Kind as PolicyKind, Malformed, Need, Policy};

use crate::error::{FrontDoorError, UNAVAILABLE};
use crate::service::Call;

/// An extension of each HTTP request that came over TLS. It makes `aws:SecureTransport` true.
#[derive(Debug, Clone, Copy)]
pub struct SecureTransport;

/// The kinds of call that the audit trail tells apart.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Effect {
    /// Recorded only if it is refused.
    Read,
    /// Always recorded.
    Change,
    /// As `Read`. Its parameters are users' data, and are never recorded.
    DataRead,
    /// Recorded if it is refused or the operator asks for it, without parameters.
    DataChange,
}

/// The operation that a call asks for.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Operation {
    /// As in `CreateTable`.
    pub name: String,
    /// Its kind.
    pub effect: Effect,
}

impl Operation {
    /// An operation whose verb says whether it only reads.
    #[must_use]
    pub fn named(name: &str) -> Operation {
        let verbs = ["Describe", "Download", "Get", "List", "Lookup", "Simulate"];
        let reads = verbs.iter().any(|verb| name.starts_with(verb));
        Operation::new(name, if reads { Effect::Read } else { Effect::Change })
    }

    /// An operation of a given kind.
    #[must_use]
    pub fn new(name: &str, effect: Effect) -> Operation {
        Operation {
            name: name.to_owned(),
            effect,
        }
    }
}

/// How much the front door wants to know. A service may always tell more.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Depth {
    /// Actions, resources, their policies, and the keys that those read.
    Resources,
    /// Also all condition keys.
    Keys,
}

/// The rights that a call needs, all of them; or the error that its caller gets in place of an answer.
pub type Needs<'a> = Boxed<'a, Result<Vec<Need>, FrontDoorError>>;

/// The part of `x-amz-target` after its last dot.
#[must_use]
pub fn target_operation(call: &Call) -> Option<&str> {
    call.headers
        .get("x-amz-target")?
        .to_str()
        .ok()?
        .rsplit('.')
        .next()
}

/// The error for a call whose needs cannot be told, because it is malformed.
pub fn unreadable(code: &'static str, why: impl ToString) -> FrontDoorError {
    FrontDoorError {
        status: StatusCode::BAD_REQUEST,
        code,
        message: why.to_string(),
    }
}

/// The error for a call whose needs cannot be told at the moment.
pub fn unavailable(why: impl ToString) -> FrontDoorError {
    FrontDoorError {
        status: UNAVAILABLE.0,
        code: UNAVAILABLE.1,
        message: why.to_string(),
    }
}

/// The right to hand a role to a service, such as `rds`.
#[must_use]
pub fn pass_role(role: &str, service: &str) -> Need {
    Need::new("iam:PassRole", role).key("iam:PassedToService", [format!("{service}.amazonaws.com")])
}

/// The needs of a call that also sets or removes tags, in a service that has `TagResource` and `UntagResource`.
#[must_use]
pub fn with_tagging(need: Need, added: &BTreeMap<String, String>, removed: &[String]) -> Vec<Need> {
    let need = need.request_tags(added).key("aws:TagKeys", removed);
    let (service, _) = need.action.split_once(':').unwrap_or_default();
    let mut needs = vec![need.clone()];
    needs.extend((!added.is_empty()).then(|| need.for_action(format!("{service}:TagResource"))));
    needs
        .extend((!removed.is_empty()).then(|| need.for_action(format!("{service}:UntagResource"))));
    needs
}

/// Whether a list of names, with white space between them, has this one.
#[must_use]
pub fn is_among(name: &str, names: &str) -> bool {
    names.split_ascii_whitespace().any(|known| known == name)
}
