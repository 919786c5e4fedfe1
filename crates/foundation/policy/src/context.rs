//! A policy's condition keys, and their values in one call.

use std::borrow::Cow;

use crate::condition_keys::OF_SERVICES;
use crate::document::MalformedPolicy;
use crate::evaluation_inputs::{CallerPermissions, GlobalConditionContext, Principal};
use crate::required_permission::{RequiredContextLevel, RequiredPermission, UnknownContextParts};
use crate::valueless_keys::MISSING;

/// The source of an IAM condition key's values.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum ConditionKeyOrigin {
    /// The called service supplies the condition key's values, in [`RequiredPermission::keys`].
    Request,
    /// The condition key's values describe the caller, and are in [`CallerPermissions::keys`].
    Caller,
    Account,
    CalledVia,
    CalledViaFirst,
    CalledViaLast,
    CurrentTime,
    EpochTime,
    PrincipalArn,
    PrincipalIsService,
    PrincipalType,
    Region,
    SecureTransport,
    Address,
    UserAgent,
    UserId,
    UserName,
    ViaService,
}

/// IAM's global condition keys, grouped by the source of their values. A name that ends with `/` is a prefix.
#[rustfmt::skip]
const GLOBAL: &[(ConditionKeyOrigin, &[&str])] = &[
    (ConditionKeyOrigin::Account, &["PrincipalAccount", "ResourceAccount"]),
    (ConditionKeyOrigin::CalledVia, &["CalledVia"]),
    (ConditionKeyOrigin::CalledViaFirst, &["CalledViaFirst"]),
    (ConditionKeyOrigin::CalledViaLast, &["CalledViaLast"]),
    (ConditionKeyOrigin::CurrentTime, &["CurrentTime"]),
    (ConditionKeyOrigin::EpochTime, &["EpochTime"]),
    (ConditionKeyOrigin::PrincipalArn, &["PrincipalArn"]),
    (ConditionKeyOrigin::PrincipalIsService, &["PrincipalIsAWSService"]),
    (ConditionKeyOrigin::PrincipalType, &["PrincipalType"]),
    (ConditionKeyOrigin::Region, &["RequestedRegion"]),
    (ConditionKeyOrigin::SecureTransport, &["SecureTransport"]),
    (ConditionKeyOrigin::Address, &["SourceIp"]),
    (ConditionKeyOrigin::UserAgent, &["UserAgent"]),
    (ConditionKeyOrigin::UserId, &["userid"]),
    (ConditionKeyOrigin::UserName, &["username"]),
    (ConditionKeyOrigin::ViaService, &["ViaAWSService"]),
    (ConditionKeyOrigin::Caller, &["MultiFactorAuthPresent", "PrincipalTag/", "SourceIdentity", "TokenIssueTime"]),
    // These have values when a service assumes a role.
    (ConditionKeyOrigin::Caller, &["PrincipalServiceName", "PrincipalServiceNamesList", "SourceAccount", "SourceArn"]),
];

/// A condition key of a policy.
#[derive(Debug, Clone)]
pub(crate) struct ParsedConditionKey {
    /// The IAM condition key's name, in lower case.
    name: String,
    source: ConditionKeyOrigin,
    /// Whether it never has a value, other than in a policy simulation.
    is_missing: bool,
}

impl ParsedConditionKey {
    /// Parses a condition key. Rejects a key that AWS does not document for one of Quorate's services, since a Deny with a
    /// misspelled key would never apply. Keys of other services are accepted.
    pub(crate) fn parse(text: &str) -> Result<ParsedConditionKey, MalformedPolicy> {
        let name = text.to_ascii_lowercase();
        let unknown = || {
            MalformedPolicy(format!(
                "Quorate cannot evaluate the condition key {text:.128}."
            ))
        };
        let (service, rest) = name.split_once(':').ok_or_else(unknown)?;
        let is_among = |list: &[&str]| {
            list.iter()
                .map(|known| known.to_ascii_lowercase())
                .any(|known| {
                    rest == known || (known.ends_with(['/', ':']) && rest.starts_with(&known))
                })
        };
        let is_listed = MISSING
            .iter()
            .any(|(own, keys)| *own == service && is_among(keys));
        // Services have further keys for a resource's tags.
        let is_missing = is_listed || rest.contains("/aws:cloudformation:");
        let source = match GLOBAL
            .iter()
            .find(|(_, names)| service == "aws" && is_among(names))
        {
            Some((source, _)) => *source,
            None if name == "kms:calleraccount" => ConditionKeyOrigin::Account,
            None if is_listed && service == "aws" && !rest.contains('/') => {
                ConditionKeyOrigin::Caller
            }
            None if is_listed => ConditionKeyOrigin::Request,
            None if OF_SERVICES
                .iter()
                .any(|(own, keys)| *own == service && !is_among(keys)) =>
            {
                return Err(unknown());
            }
            None => ConditionKeyOrigin::Request,
        };
        Ok(ParsedConditionKey {
            name,
            source,
            is_missing,
        })
    }

    /// The key's name, if it never has a value.
    pub(crate) fn if_missing(&self) -> Option<&str> {
        self.is_missing.then_some(&self.name)
    }

    /// Whether the called service supplies this IAM condition key's values.
    pub(crate) fn is_of_request(&self) -> bool {
        self.source == ConditionKeyOrigin::Request
    }

    pub(crate) fn depth(&self) -> RequiredContextLevel {
        if !self.is_of_request() {
            RequiredContextLevel::Resources
        } else if self
            .name
            .eq_ignore_ascii_case(crate::condition_keys::dynamodb::LeadingKeys.0)
        {
            RequiredContextLevel::LeadingKeys
        } else {
            RequiredContextLevel::Keys
        }
    }

    pub(crate) fn is_unknown_in(&self, need: &RequiredPermission) -> bool {
        self.is_of_request()
            && match need.unknown {
                UnknownContextParts::Nothing => false,
                UnknownContextParts::ServiceKeys => {
                    self.name.split(':').next() == need.action.split(':').next()
                }
                UnknownContextParts::Keys | UnknownContextParts::Resource => true,
            }
    }
}

/// The context for evaluating one required permission of one call.
pub(crate) struct EvaluationContext<'a> {
    pub(crate) permissions: &'a CallerPermissions,
    pub(crate) need: &'a RequiredPermission,
    pub(crate) circumstances: &'a GlobalConditionContext<'a>,
}

impl EvaluationContext<'_> {
    /// The values of a condition key in this request; empty if the key is absent.
    pub(crate) fn values(&self, key: &ParsedConditionKey) -> Vec<Cow<'_, str>> {
        let EvaluationContext {
            permissions,
            need,
            circumstances: call,
        } = *self;
        let one: Option<Cow<'_, str>> = match (key.source, &permissions.principal) {
            (ConditionKeyOrigin::Request, _) => return listed(&need.keys, key),
            // The caller may itself be a service, such as a stack, that acts for a user.
            (ConditionKeyOrigin::CalledVia, _) => {
                let mut chain = listed(&permissions.keys, key);
                chain.extend(need.via.as_ref().map(Cow::from));
                return chain;
            }
            (ConditionKeyOrigin::CalledViaFirst, _) => listed(&permissions.keys, key)
                .pop()
                .or(need.via.as_ref().map(Cow::from)),
            (ConditionKeyOrigin::CalledViaLast, _) if need.via.is_some() => {
                need.via.as_ref().map(Cow::from)
            }
            (ConditionKeyOrigin::ViaService, _) => listed(&permissions.keys, key)
                .pop()
                .or_else(|| Some(need.via.is_some().to_string().into())),
            (ConditionKeyOrigin::EpochTime, _) => Some(call.now_s.to_string().into()),
            (ConditionKeyOrigin::CurrentTime, _) => {
                jiff::Timestamp::from_second(call.now_s.cast_signed())
                    .ok()
                    .map(|at| at.to_string().into())
            }
            (ConditionKeyOrigin::Region, _) => {
                Some(need.region.as_deref().unwrap_or(call.region).into())
            }
            (ConditionKeyOrigin::SecureTransport, _) => {
                Some((call.is_secure || need.via.is_some()).to_string().into())
            }
            (ConditionKeyOrigin::Address, _) => {
                call.source.map(|ip| ip.to_canonical().to_string().into())
            }
            (ConditionKeyOrigin::UserAgent, _) => call.user_agent.map(Cow::from),
            (ConditionKeyOrigin::Account, _) => Some(Cow::from(&permissions.account)),
            (ConditionKeyOrigin::PrincipalArn, Principal::Role(text))
            | (ConditionKeyOrigin::UserName, Principal::User(text)) => Some(text.into()),
            (ConditionKeyOrigin::PrincipalArn, _) => Some(Cow::from(&permissions.arn)),
            (ConditionKeyOrigin::PrincipalType, Principal::Role(_)) => Some("AssumedRole".into()),
            (ConditionKeyOrigin::PrincipalType, _) => Some("User".into()),
            (ConditionKeyOrigin::PrincipalIsService, _) => Some("false".into()),
            (ConditionKeyOrigin::UserId, _) => Some(Cow::from(&permissions.id)),
            (
                ConditionKeyOrigin::Caller
                | ConditionKeyOrigin::CalledViaLast
                | ConditionKeyOrigin::UserName,
                _,
            ) => {
                return listed(&permissions.keys, key);
            }
        };
        one.into_iter().collect()
    }
}

fn listed<'a>(all: &'a [(impl AsRef<str>, String)], key: &ParsedConditionKey) -> Vec<Cow<'a, str>> {
    let own = all
        .iter()
        .filter(|(name, _)| name.as_ref().eq_ignore_ascii_case(&key.name));
    own.map(|(_, value)| value.into()).collect()
}
