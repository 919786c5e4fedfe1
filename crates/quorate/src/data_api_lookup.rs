//! Gives the Data API access to clusters and secrets.

use std::net::IpAddr;
use std::sync::Arc;

use async_trait::async_trait;
use http::header::CONTENT_TYPE;
use http::{HeaderMap, HeaderValue};
use serde_json::{Value, json};

use quorate_data_api::{DataApiError, DataApiLookups, Dialect, WriterConnectionInfo};
use quorate_gateway::aws_forwarding::AwsCallForwarder;
use quorate_installation::region_rpc_clients::GatewayInternalRpcClients;
use quorate_rds::clusters::model::Cluster;
use quorate_wire::call_permissions::{RequiredContextLevel, RequiredPermission, unavailable};
use quorate_wire::error::ApiRequestRejection;
use quorate_wire::service::{AuthenticatedApiCall, AwsService, LocalOrUpstreamHandling};

#[derive(Clone)]
pub(crate) struct GatewayDataApiLookup {
    pub(crate) regions: Vec<GatewayInternalRpcClients>,
    pub(crate) endpoint_address: IpAddr,
    pub(crate) secrets: Arc<dyn AwsService>,
    pub(crate) forwarder: Arc<AwsCallForwarder>,
}

impl GatewayDataApiLookup {
    pub(crate) async fn secret_needs(
        &self,
        call: &AuthenticatedApiCall,
        secret: &str,
    ) -> Result<Vec<RequiredPermission>, ApiRequestRejection> {
        let reading = value_call(call, secret);
        if self.is_forwarded(&reading) {
            return Ok(vec![RequiredPermission::anywhere(
                "secretsmanager:GetSecretValue",
            )]);
        }
        let mut needs = self
            .secrets
            .needs(&reading, RequiredContextLevel::Keys)
            .await?;
        // Mark only the first permission, to read the secret, as used via the Data API. The other permissions are for calls that
        // Secrets Manager itself makes.
        if let Some(own) = needs.first_mut() {
            *own = own.clone().via("rds-data");
        }
        Ok(needs)
    }

    fn is_forwarded(&self, call: &AuthenticatedApiCall) -> bool {
        self.forwarder.serves(self.secrets.signing_name())
            && self.secrets.side(call) == LocalOrUpstreamHandling::There
    }
}

#[async_trait]
impl DataApiLookups for GatewayDataApiLookup {
    fn is_for_console(&self) -> bool {
        false
    }

    async fn writer(
        &self,
        call: &AuthenticatedApiCall,
        arn: &str,
    ) -> Result<WriterConnectionInfo, DataApiError> {
        let off = || DataApiError::NotEnabled(arn.to_owned());
        let region = self
            .regions
            .iter()
            .find(|it| *it.name() == call.region)
            .ok_or_else(off)?;
        let prefix = format!("arn:aws:rds:{}:{}:cluster:", call.region, call.account);
        let id = arn
            .strip_prefix(&prefix)
            .ok_or_else(off)?
            .to_ascii_lowercase();
        let stored = region.remote.catalog().read::<Cluster>(&id).await;
        let stored = stored.map_err(|error| DataApiError::Unavailable(error.to_string()))?;
        let cluster = stored
            .map(|it| it.record)
            .filter(|it| it.settings.http_endpoint)
            .ok_or_else(off)?;
        if cluster.members.is_empty() {
            return Err(DataApiError::NoInstance);
        }
        Ok(WriterConnectionInfo {
            address: cluster.endpoints.writer.on(self.endpoint_address),
            dialect: match cluster.settings.engine.as_str() {
                "aurora-postgresql" => Dialect::Postgres,
                _ => Dialect::Mysql,
            },
            authority: region.identity.root_pem().into(),
        })
    }

    async fn needs(
        &self,
        call: &AuthenticatedApiCall,
        action: String,
        cluster: &str,
        secret: &str,
    ) -> Result<Vec<RequiredPermission>, ApiRequestRejection> {
        let arn = cluster.to_ascii_lowercase();
        let mut needs = self.secret_needs(call, secret).await?;
        let region = self.regions.iter().find(|it| *it.name() == call.region);
        let stored = region
            .zip(arn.rsplit(':').next())
            .map(|(region, id)| region.remote.catalog().view().read::<Cluster>(id));
        let tags = stored
            .transpose()
            .map_err(unavailable)?
            .flatten()
            .into_iter()
            .flat_map(|it| it.record.tags);
        needs.insert(
            0,
            RequiredPermission::new(action, arn)
                .resource_tags(tags.map(|tag| (tag.key, tag.value))),
        );
        Ok(needs)
    }

    async fn secret(&self, call: &AuthenticatedApiCall, arn: &str) -> Result<String, DataApiError> {
        let call = value_call(call, arn);
        let service = self.secrets.signing_name();
        let answer = if self.is_forwarded(&call) {
            self.forwarder
                .call(service, call)
                .await
                .map_err(|error| DataApiError::NoSecret(error.message))?
        } else {
            self.secrets.call(call).await
        };
        if !answer.status().is_success() {
            let why = String::from_utf8_lossy(answer.body());
            return Err(DataApiError::NoSecret(format!(
                "Error fetching secret {arn:.200}: {why:.300}"
            )));
        }
        let members: Value =
            serde_json::from_slice(answer.body()).map_err(|_| DataApiError::InvalidSecret)?;
        members["SecretString"]
            .as_str()
            .map(str::to_owned)
            .ok_or(DataApiError::InvalidSecret)
    }
}

/// Builds a `GetSecretValue` call for a secret, on behalf of the caller of `call`.
pub(crate) fn value_call(call: &AuthenticatedApiCall, arn: &str) -> AuthenticatedApiCall {
    let mut headers = HeaderMap::new();
    headers.insert(
        "x-amz-target",
        HeaderValue::from_static("secretsmanager.GetSecretValue"),
    );
    headers.insert(
        CONTENT_TYPE,
        HeaderValue::from_static("application/x-amz-json-1.1"),
    );
    let body = json!({ "SecretId": arn }).to_string().into();
    AuthenticatedApiCall {
        target: String::from("/"),
        headers,
        body,
        ..call.clone()
    }
}
