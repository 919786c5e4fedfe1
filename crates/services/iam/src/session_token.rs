//! STS's temporary access keys. Nothing is stored: the session token carries the session, and is signed with its issuer's secret.

use std::collections::{BTreeMap, BTreeSet};

use base64::Engine;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use hmac::{Hmac, KeyInit, Mac};
use serde::{Deserialize, Serialize};
use sha2::Sha256;
use subtle::ConstantTimeEq;

use quorate_base::UnixMillis;
use quorate_policy::CallerPermissions;

use crate::account_snapshot::{AccountSnapshot, named};
use crate::model::{IamEntity, generate_id};

const PREFIX: &str = "q1.";
pub(crate) const TOKEN_BYTES_MAX: usize = 6_144;

/// The claims of an STS session token. A release refuses a token with an unknown claim, because that claim may restrict the
/// session.
#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct SessionTokenClaims {
    pub(crate) key: String,
    /// The session's issuer: the name of the assumed role, or else the id of the access key that called `GetSessionToken`.
    pub(crate) issuer: String,
    /// `RoleSessionName`. None for `GetSessionToken`.
    pub(crate) name: Option<String>,
    pub(crate) from: UnixMillis,
    pub(crate) until: UnixMillis,
    pub(crate) policy: Option<String>,
    pub(crate) arns: Vec<String>,
    pub(crate) tags: BTreeMap<String, String>,
    /// The keys of the transitive session tags, in lower case.
    pub(crate) transitive: BTreeSet<String>,
    pub(crate) source: Option<String>,
}

fn mac(secret: &str, purpose: &str, text: &str) -> Vec<u8> {
    let mac =
        Hmac::<Sha256>::new_from_slice(secret.as_bytes()).expect("HMAC takes keys of any length");
    mac.chain_update(purpose)
        .chain_update(text)
        .finalize()
        .into_bytes()
        .to_vec()
}

impl SessionTokenClaims {
    pub(crate) fn begin(issuer: &str, seconds: u64) -> SessionTokenClaims {
        let from = UnixMillis::now();
        SessionTokenClaims {
            key: generate_id("ASIA", 16),
            issuer: issuer.to_owned(),
            from,
            until: UnixMillis(from.0 + seconds * 1_000),
            ..SessionTokenClaims::default()
        }
    }

    pub(crate) fn token(&self, secret: &str) -> String {
        let claims = URL_SAFE_NO_PAD.encode(serde_json::to_vec(self).expect("plain data"));
        format!(
            "{PREFIX}{claims}.{}",
            URL_SAFE_NO_PAD.encode(mac(secret, "token ", &claims))
        )
    }

    pub(crate) fn secret_key(&self, secret: &str) -> String {
        STANDARD.encode(&mac(secret, "secret ", &self.key)[..30])
    }

    /// Verifies a token's signature against its issuer, and returns the session with its secret key.
    pub(crate) fn open<'a>(
        token: &str,
        secret_of: impl FnOnce(&SessionTokenClaims) -> Option<&'a str>,
    ) -> Option<(SessionTokenClaims, String)> {
        let (claims, signature) = token
            .strip_prefix(PREFIX)
            .filter(|_| token.len() <= TOKEN_BYTES_MAX)?
            .split_once('.')?;
        let session: SessionTokenClaims =
            serde_json::from_slice(&URL_SAFE_NO_PAD.decode(claims).ok()?).ok()?;
        let secret = secret_of(&session)?;
        let is_signed =
            mac(secret, "token ", claims).ct_eq(&URL_SAFE_NO_PAD.decode(signature).ok()?);
        let key = session.secret_key(secret);
        bool::from(is_signed).then_some((session, key))
    }

    /// The permissions of this session of a user or a role, by that entity's present policies.
    pub(crate) fn permissions(
        &self,
        account: &AccountSnapshot,
        entity: &IamEntity,
    ) -> CallerPermissions {
        let mut entity = entity.clone();
        entity.tags.retain(|own, _| {
            !self
                .tags
                .keys()
                .any(|given| given.eq_ignore_ascii_case(own))
        });
        entity.tags.extend(self.tags.clone());
        let mut permissions = account.permissions_of(&entity);
        if let Some(name) = &self.name {
            permissions.arn = format!(
                "arn:aws:sts::{}:assumed-role/{}/{name}",
                entity.account, entity.name
            );
            permissions.id = format!("{}:{name}", entity.id);
        }
        permissions.session.extend(
            self.policy
                .iter()
                .map(|document| named("given to AssumeRole".into(), document)),
        );
        permissions
            .session
            .extend(self.arns.iter().map(|arn| account.managed(arn)));
        permissions
            .keys
            .push(("aws:TokenIssueTime".into(), self.from.to_iso8601()));
        permissions
            .keys
            .push(("aws:MultiFactorAuthPresent".into(), "false".into()));
        permissions.keys.extend(
            self.source
                .clone()
                .map(|source| ("aws:SourceIdentity".into(), source)),
        );
        permissions
    }
}

#[cfg(test)]
mod tests;
