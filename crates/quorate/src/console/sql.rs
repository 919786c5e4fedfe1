//! The databases of the console's query page. It uses the Data API's sessions, under a permission of its own.

use std::sync::Arc;

use async_trait::async_trait;
use quorate_control::CatalogError;
use quorate_data_api::{
    DataApiError, DataApiLookups, DataApiService, Dialect, WriterConnectionInfo,
};
use quorate_rds::clusters::model::Cluster;
use quorate_rds::model::{Instance, id_of_cluster};
use quorate_rds::offerings::EngineProgram;
use quorate_wire::call_permissions::RequiredPermission;
use quorate_wire::error::ApiRequestRejection;
use quorate_wire::service::{AuthenticatedApiCall, AwsService};

use crate::data_api_lookup::GatewayDataApiLookup;

/// The services that the console may call: the gateway's, plus an SQL query service that the public API does not expose.
pub(crate) fn with_query_service(
    services: &[Arc<dyn AwsService>],
    directory: GatewayDataApiLookup,
) -> Vec<Arc<dyn AwsService>> {
    let mut all = services.to_vec();
    all.push(Arc::new(DataApiService::start(Box::new(
        ConsoleDatabaseLookup(directory),
    ))));
    all
}

struct ConsoleDatabaseLookup(GatewayDataApiLookup);

impl ConsoleDatabaseLookup {
    fn find(
        &self,
        call: &AuthenticatedApiCall,
        arn: &str,
    ) -> Result<Option<(WriterConnectionInfo, RequiredPermission)>, CatalogError> {
        let region = self.0.regions.iter().find(|it| *it.name() == call.region);
        let name = arn
            .strip_prefix(&format!("arn:aws:rds:{}:{}:", call.region, call.account))
            .and_then(|rest| rest.split_once(':'));
        // Allow only letters, digits and hyphens in the ARN's identifier. With other characters, a DB instance's ARN could name the
        // catalog record of a Multi-AZ DB cluster.
        let Some((region, (kind, id))) = region
            .zip(name.filter(|(_, id)| id.chars().all(|c| c.is_ascii_alphanumeric() || c == '-')))
        else {
            return Ok(None);
        };
        let catalog = region.remote.catalog();
        let instance = |id: &str| {
            Ok::<_, CatalogError>(
                catalog
                    .view()
                    .read::<Instance>(id)?
                    .map(|it| (it.record.endpoint, it.record.program(), it.record.tags)),
            )
        };
        let found = match kind {
            "db" => instance(id)?,
            "cluster" => catalog
                .view()
                .read::<Cluster>(id)?
                .map(|it| {
                    (
                        it.record.endpoints.writer,
                        EngineProgram::of_version(&it.record.settings.engine_version),
                        it.record.tags,
                    )
                })
                .or(instance(&id_of_cluster(id))?),
            _ => None,
        };
        Ok(found.map(|(endpoint, program, tags)| {
            let writer = WriterConnectionInfo {
                address: endpoint.on(self.0.endpoint_address),
                dialect: if program.traits().greets_first {
                    Dialect::Mysql
                } else {
                    Dialect::Postgres
                },
                authority: region.identity.root_pem().into(),
            };
            (
                writer,
                RequiredPermission::new("quorate:RunQuery", arn)
                    .resource_tags(tags.into_iter().map(|tag| (tag.key, tag.value))),
            )
        }))
    }

    fn database(
        &self,
        call: &AuthenticatedApiCall,
        arn: &str,
    ) -> Result<(WriterConnectionInfo, RequiredPermission), DataApiError> {
        self.find(call, arn)
            .map_err(|error| DataApiError::Unavailable(error.to_string()))?
            .ok_or_else(|| {
                DataApiError::BadRequest(format!("{arn:.200} is no database of this region."))
            })
    }
}

#[async_trait]
impl DataApiLookups for ConsoleDatabaseLookup {
    fn is_for_console(&self) -> bool {
        true
    }

    async fn writer(
        &self,
        call: &AuthenticatedApiCall,
        arn: &str,
    ) -> Result<WriterConnectionInfo, DataApiError> {
        Ok(self.database(call, arn)?.0)
    }

    async fn needs(
        &self,
        call: &AuthenticatedApiCall,
        _action: String,
        arn: &str,
        secret: &str,
    ) -> Result<Vec<RequiredPermission>, ApiRequestRejection> {
        let mut needs = vec![self.database(call, arn)?.1];
        if !secret.is_empty() {
            needs.extend(self.0.secret_needs(call, secret).await?);
        }
        Ok(needs)
    }

    async fn secret(&self, call: &AuthenticatedApiCall, arn: &str) -> Result<String, DataApiError> {
        self.0.secret(call, arn).await
    }
}
