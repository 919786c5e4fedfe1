//! Logins that the front proxy checks for its engine: IAM tokens, and an AUTH token that is still optional.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use sha2::{Digest, Sha256};

use quorate_cache_front::{ClientLoginCheck, EngineCredentials};
use quorate_control::{CatalogError, StoredRecord, View};
use quorate_wire::call_permissions::RequiredPermission;
use quorate_wire::sigv4::login_token::{ELASTICACHE, ExpectedLogin};

use crate::agent::dependencies::SharedAgentContext;
use crate::agent::desired_config;
use crate::model::{Cache, ClientAuth, Tag, TokenHash, User};

/// As at AWS, a connection ends this long after its last login with an IAM token.
const IAM_LOGIN_LASTS: Duration = Duration::from_secs(12 * 3_600);

/// The logins to a cache that Redis cannot check itself, so that a proxy checks them: IAM tokens and optional AUTH tokens.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct ProxyCheckedLogins {
    /// The names of users that log in by IAM.
    by_iam: BTreeSet<String>,
    /// The AUTH tokens of a cache that does not require one yet. An engine without a password refuses `AUTH token`, but takes
    /// `AUTH default token`.
    optional_tokens: Vec<TokenHash>,
}

impl ProxyCheckedLogins {
    pub(crate) fn of(view: &View, cache: &Cache) -> Result<ProxyCheckedLogins, CatalogError> {
        let users = desired_config::users(view, cache)?.into_iter();
        Ok(ProxyCheckedLogins {
            by_iam: users.filter(|u| u.by_iam).map(|u| u.name).collect(),
            optional_tokens: match &cache.settings.auth {
                ClientAuth::Token {
                    accepted,
                    is_optional: true,
                    ..
                } => accepted.clone(),
                _ => Vec::new(),
            },
        })
    }

    pub(crate) fn is_empty(&self) -> bool {
        *self == ProxyCheckedLogins::default()
    }

    /// The check that the front proxy runs at each login.
    pub(crate) fn into_check(
        self,
        host: &SharedAgentContext,
        cache: &StoredRecord<Cache>,
    ) -> ClientLoginCheck {
        let id = [cache.id.clone()];
        let inner = cache.record.inner_password.clone();
        let region = host.config.node.zone().region();
        let check = host.login_check.clone();
        let view = host.catalog.view().clone();
        let kind = if cache.record.settings.is_serverless() {
            "serverlesscache"
        } else {
            "replicationgroup"
        };
        Arc::new(move |user, password, has_tls| {
            let Some(user) = user else {
                return self.as_default_user(password);
            };
            let user = self.by_iam.get(str::from_utf8(user).ok()?)?;
            let expected = ExpectedLogin {
                audience: ELASTICACHE,
                user,
                region: &region,
                authorities: &id,
            };
            let token = String::from_utf8_lossy(password);
            let checked = check(&token, &expected, &|account| {
                // An IAM user's name equals its user id, so the ARN can be built from the name.
                let cache = &id[0];
                let user = &user.to_ascii_lowercase();
                let arn = |kind, id| format!("arn:aws:elasticache:{region}:{account}:{kind}:{id}");
                vec![
                    connect(arn(kind, cache), view.read(cache), |it: Cache| it.tags),
                    connect(arn("user", user), view.read(user), |it: User| it.tags),
                ]
            });
            let is_valid = has_tls && checked.is_ok();
            if !is_valid {
                tracing::info!(cache = %id[0], %user, has_tls, ?checked, "a token was refused");
            }
            // Never pass an IAM user's password to the server unchanged. Otherwise a client that knew the user's internal password
            // could log in without an IAM token.
            Some(EngineCredentials {
                user: user.clone(),
                password: if is_valid {
                    iam_password(&inner, user)
                } else {
                    String::new()
                },
                lasts: is_valid.then_some(IAM_LOGIN_LASTS),
            })
        })
    }

    fn as_default_user(&self, token: &[u8]) -> Option<EngineCredentials> {
        let is_known = self.optional_tokens.contains(&TokenHash(digest(token)));
        is_known.then(|| EngineCredentials {
            user: String::from("default"),
            password: String::from_utf8_lossy(token).into_owned(),
            lasts: None,
        })
    }
}

fn connect<R>(
    arn: String,
    read: Result<Option<StoredRecord<R>>, CatalogError>,
    tags: fn(R) -> Vec<Tag>,
) -> RequiredPermission {
    let need = RequiredPermission::new("elasticache:Connect", arn);
    match read {
        Ok(Some(stored)) => need.resource_tags(
            tags(stored.record)
                .into_iter()
                .map(|tag| (tag.key, tag.value)),
        ),
        _ => need.with_unknown_keys(),
    }
}

/// The internal password with which the proxy logs an IAM-authenticated user in to the Redis server.
pub(crate) fn iam_password(inner_password: &str, user: &str) -> String {
    digest(format!("iam user {user} of {inner_password}").as_bytes())
}

/// SHA-256 in hexadecimal digits, as engines keep passwords.
pub(crate) fn digest(secret: &[u8]) -> String {
    hex::encode(Sha256::digest(secret))
}
