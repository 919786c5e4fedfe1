//! A proxy's database users, from its secrets.

use std::collections::BTreeMap;
use std::time::Duration;

use quorate_proxy::{ClientAuthMethod, UserCredentials};
use quorate_rds::proxies::{Proxy, ProxyAuth};
use quorate_sdk::{DelegatedIdentity, RegionApiClient};
use serde_json::{Value, json};

const READ_WITHIN: Duration = Duration::from_secs(5);

/// The outcome of reading each secret, by its ARN: a user and a password, or the reason.
#[derive(Clone, Default, PartialEq, Eq)]
pub(crate) struct FetchedProxyCredentials(
    pub(crate) BTreeMap<String, Result<(String, String), String>>,
);

impl FetchedProxyCredentials {
    /// Rereads all of a proxy's secrets. While Secrets Manager does not answer, the last values stay.
    pub(crate) async fn reread(
        &self,
        client: &RegionApiClient,
        proxy: &Proxy,
    ) -> FetchedProxyCredentials {
        let source = client.arn("rds", format!("db-proxy:{}", proxy.resource_id));
        let client = client.acting_as(DelegatedIdentity::of_role(&proxy.role_arn, "rds", source));
        let mut secrets = BTreeMap::new();
        for ProxyAuth { secret_arn, .. } in &proxy.auth {
            let input = json!({ "SecretId": secret_arn });
            let read = match tokio::time::timeout(
                READ_WITHIN,
                client.call("secretsmanager", "GetSecretValue", &input),
            )
            .await
            {
                Ok(Ok(answer)) => credentials(&answer)
                    .ok_or_else(|| String::from("it must be JSON with a username and a password")),
                Ok(Err(error)) if !error.is_transient() => Err(error.to_string()),
                _ => self
                    .0
                    .get(secret_arn)
                    .cloned()
                    .unwrap_or_else(|| Err(String::from("Secrets Manager does not answer"))),
            };
            secrets.insert(secret_arn.clone(), read);
        }
        FetchedProxyCredentials(secrets)
    }

    /// The account of the first of the proxy's secrets that has this user.
    pub(crate) fn account(&self, proxy: &Proxy, user: &str) -> Option<UserCredentials> {
        proxy.auth.iter().find_map(|auth| {
            let (_, password) = self
                .0
                .get(&auth.secret_arn)?
                .as_ref()
                .ok()
                .filter(|(name, _)| name == user)?;
            let method = match auth.client_password_type.as_str() {
                _ if auth.requires_iam => ClientAuthMethod::Token,
                "POSTGRES_MD5" => ClientAuthMethod::Md5,
                _ => ClientAuthMethod::Default,
            };
            Some(UserCredentials {
                password: password.clone(),
                method,
            })
        })
    }
}

fn credentials(answer: &Value) -> Option<(String, String)> {
    let secret: Value = serde_json::from_str(answer["SecretString"].as_str()?).ok()?;
    let field = |name: &str| {
        secret[name]
            .as_str()
            .filter(|it| !it.is_empty() && !it.contains('\0'))
            .map(str::to_owned)
    };
    field("username").zip(field("password"))
}
