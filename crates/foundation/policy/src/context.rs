//! A policy's condition keys, and their values in one call.

use std::borrow::Cow;

use crate::document::Malformed;
use crate::keys::OF_SERVICES;
use crate::missing_keys::MISSING;
use crate::need::{Depth, Need, Unknown};
use crate::permissions::{Circumstances, Permissions, Principal};

/// The source of an IAM condition key's values.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Source {
    /// The called service supplies the condition key's values, in [`Need::keys`].
    Request,
    /// The condition key's values describe the caller, and are in [`Permissions::keys`].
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
const GLOBAL: &[(Source, &[&str])] = &[
    (Source::Account, &["PrincipalAccount", "ResourceAccount"]),
    (Source::CalledVia, &["CalledVia"]),
    (Source::CalledViaFirst, &["CalledViaFirst"]),
    (Source::CalledViaLast, &["CalledViaLast"]),
    (Source::CurrentTime, &["CurrentTime"]),
    (Source::EpochTime, &["EpochTime"]),
    (Source::PrincipalArn, &["PrincipalArn"]),
    (Source::PrincipalIsService, &["PrincipalIsAWSService"]),
    (Source::PrincipalType, &["PrincipalType"]),
    (Source::Region, &["RequestedRegion"]),
    (Source::SecureTransport, &["SecureTransport"]),
    (Source::Address, &["SourceIp"]),
    (Source::UserAgent, &["UserAgent"]),
    (Source::UserId, &["userid"]),
    (Source::UserName, &["username"]),
    (Source::ViaService, &["ViaAWSService"]),
    (Source::Caller, &["MultiFactorAuthPresent", "PrincipalTag/", "SourceIdentity", "TokenIssueTime"]),
    // These have values when a service assumes a role.
    (Source::Caller, &["PrincipalServiceName", "PrincipalServiceNamesList", "SourceAccount", "SourceArn"]),
];

/// A condition key of a policy.
#[derive(Debug, Clone)]
pub(crate) struct Key {
    /// The IAM condition key's name, in lower case.
    name: String,
    source: Source,
    /// Whether it never has a value, other than in a policy simulation.
    is_missing: bool,
}

impl Key {
    /// Parses a condition key. Rejects a key that AWS does not document for one of Quorate's services, since a Deny with a
    /// misspelled key would never apply. Keys of other services are accepted.
    pub(crate) fn parse(text: &str) -> Result<Key, Malformed> {
        let name = text.to_ascii_lowercase();
        let unknown = || {
            Malformed(format!(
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
            None if name == "kms:calleraccount" => Source::Account,
            None if is_listed && service == "aws" && !rest.contains('/') => Source::Caller,
            None if is_listed => Source::Request,
            None if OF_SERVICES
                .iter()
                .any(|(own, keys)| *own == service && !is_among(keys)) =>
            {
                return Err(unknown());
            }
            None => Source::Request,
        };
        Ok(Key {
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
        self.source == Source::Request
    }

    pub(crate) fn depth(&self) -> Depth {
        if !self.is_of_request() {
            Depth::Resources
        } else if self
            .name
            .eq_ignore_ascii_case(crate::keys::dynamodb::LeadingKeys.0)
        {
            Depth::LeadingKeys
        } else {
            Depth::Keys
        }
    }

    pub(crate) fn is_unknown_in(&self, need: &Need) -> bool {
        self.is_of_request()
            && match need.unknown {
                Unknown::Nothing => false,
                Unknown::ServiceKeys => {
                    self.name.split(':').next() == need.action.split(':').next()
                }
                Unknown::Keys | Unknown::Resource => true,
            }
    }
}

/// The context for evaluating one required permission of one call.
pub(crate) struct Facts<'a> {
    pub(crate) permissions: &'a Permissions,
    pub(crate) need: &'a Need,
    pub(crate) circumstances: &'a Circumstances<'a>,
}

impl Facts<'_> {
    /// The values of a condition key in this request; empty if the key is absent.
    pub(crate) fn values(&self, key: &Key) -> Vec<Cow<'_, str>> {
        let Facts {
            permissions,
            need,
            circumstances: call,
        } = *self;
        let one: Option<Cow<'_, str>> = match (key.source, &permissions.principal) {
            (Source::Request, _) => return listed(&need.keys, key),
            // The caller may itself be a service, such as a stack, that acts for a user.
            (Source::CalledVia, _) => {
                let mut chain = listed(&permissions.keys, key);
                chain.extend(need.via.as_ref().map(Cow::from));
                return chain;
            }
            (Source::CalledViaFirst, _) => listed(&permissions.keys, key)
                .pop()
                .or(need.via.as_ref().map(Cow::from)),
            (Source::CalledViaLast, _) if need.via.is_some() => need.via.as_ref().map(Cow::from),
            (Source::ViaService, _) => listed(&permissions.keys, key)
                .pop()
                .or_else(|| Some(need.via.is_some().to_string().into())),
            (Source::EpochTime, _) => Some(call.now_s.to_string().into()),
            (Source::CurrentTime, _) => jiff::Timestamp::from_second(call.now_s.cast_signed())
                .ok()
                .map(|at| at.to_string().into()),
            (Source::Region, _) => Some(need.region.as_deref().unwrap_or(call.region).into()),
            (Source::SecureTransport, _) => {
                Some((call.is_secure || need.via.is_some()).to_string().into())
            }
            (Source::Address, _) => call.source.map(|ip| ip.to_canonical().to_string().into()),
            (Source::UserAgent, _) => call.user_agent.map(Cow::from),
            (Source::Account, _) => Some(Cow::from(&permissions.account)),
            (Source::PrincipalArn, Principal::Role(text))
            | (Source::UserName, Principal::User(text)) => Some(text.into()),
            (Source::PrincipalArn, _) => Some(Cow::from(&permissions.arn)),
            (Source::PrincipalType, Principal::Role(_)) => Some("AssumedRole".into()),
            (Source::PrincipalType, _) => Some("User".into()),
            (Source::PrincipalIsService, _) => Some("false".into()),
            (Source::UserId, _) => Some(Cow::from(&permissions.id)),
            (Source::Caller | Source::CalledViaLast | Source::UserName, _) => {
                return listed(&permissions.keys, key);
            }
        };
        one.into_iter().collect()
    }
}

fn listed<'a>(all: &'a [(impl AsRef<str>, String)], key: &Key) -> Vec<Cow<'a, str>> {
    let own = all
        .iter()
        .filter(|(name, _)| name.as_ref().eq_ignore_ascii_case(&key.name));
    own.map(|(_, value)| value.into()).collect()
}
