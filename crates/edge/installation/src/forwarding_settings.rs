//! The setting `forward`: the endpoints that serve the rest of AWS.

use std::path::PathBuf;

use anyhow::{Context, anyhow, ensure};
use http::Uri;
use serde::{Deserialize, Serialize};

use quorate_archive::{AwsSigningCredentials, UserBucketServer};
use quorate_base::{AccountId, RegionName};
use quorate_gateway::aws_forwarding::{
    AwsCallForwarder, DEFAULT, UpstreamAccessKey, UpstreamAwsEndpoint, parse_url,
};
use quorate_wire::sigv4::SecretAccessKey;

use crate::config::InstallationConfig;

const OWN_SERVICES: [&str; 5] = ["dynamodb", "elasticache", "fis", "rds", "rds-data"];

/// An upstream endpoint to which AWS calls are forwarded.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ForwardedServiceEndpoint {
    /// The upstream endpoint's URL, as in `http://127.0.0.1:5000`.
    pub url: String,
    /// A file in the form of `~/.aws/credentials` with the key that the endpoint takes. Emulators need none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub credentials_file: Option<PathBuf>,
}

impl ForwardedServiceEndpoint {
    pub(crate) fn url_for(&self, service: &str) -> anyhow::Result<Uri> {
        ensure!(
            !OWN_SERVICES.contains(&service),
            "forward.{service}: Quorate serves {service} itself"
        );
        parse_url(service, &self.url).map_err(|why| anyhow!("forward.{service}: {why}"))
    }

    fn key(&self, account: &AccountId) -> anyhow::Result<AwsSigningCredentials> {
        match &self.credentials_file {
            Some(file) => AwsSigningCredentials::load_file(file)
                .with_context(|| format!("cannot read the key for {}", self.url)),
            // Emulators take an access key id of twelve digits for the account.
            None => Ok(AwsSigningCredentials {
                access_key_id: account.to_string(),
                secret_access_key: String::from("unchecked"),
                session_token: None,
            }),
        }
    }
}

impl InstallationConfig {
    /// Adds a forwarding rule, given as `URL` or `SERVICE=URL`. It does not inherit the credentials of a rule that it replaces.
    pub fn add_forward(&mut self, option: &str) {
        let (service, url) = option.split_once('=').unwrap_or((DEFAULT, option));
        self.forward.insert(
            service.to_owned(),
            ForwardedServiceEndpoint {
                url: url.to_owned(),
                credentials_file: None,
            },
        );
    }

    /// Builds the forwarder, reading the credentials of each upstream endpoint.
    pub fn forwarder(&self) -> anyhow::Result<AwsCallForwarder> {
        let upstream = |(service, to): (&String, &ForwardedServiceEndpoint)| {
            let key = to.key(&self.account_id)?;
            let key = UpstreamAccessKey {
                id: key.access_key_id,
                secret: SecretAccessKey::new(key.secret_access_key),
                token: key.session_token.map(TryInto::try_into).transpose()?,
            };
            Ok((
                service.clone(),
                UpstreamAwsEndpoint {
                    url: to.url_for(service)?,
                    key,
                },
            ))
        };
        let upstreams = self
            .forward
            .iter()
            .map(upstream)
            .collect::<anyhow::Result<_>>()?;
        Ok(AwsCallForwarder::new(upstreams, &self.account_id))
    }

    /// The server of the buckets for exports and imports, where S3 is forwarded.
    pub fn bucket_server(&self, region: &RegionName) -> anyhow::Result<Option<UserBucketServer>> {
        let Some(to) = self.forward.get("s3").or(self.forward.get(DEFAULT)) else {
            return Ok(None);
        };
        Ok(Some(UserBucketServer {
            endpoint: to.url.clone(),
            region: region.to_string(),
            key: to.key(&self.account_id)?,
        }))
    }
}
