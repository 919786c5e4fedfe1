//! The databases of the console's query page. It uses the Data API's sessions, under a permission of its own.

use std::sync::Arc;

use async_trait::async_trait;
use quorate_control::CatalogError;
use quorate_data_api::{DataService, Dialect, Directory, Refusal, Writer};
use quorate_rds::clusters::model::Cluster;
use quorate_rds::model::{Instance, id_of_cluster};
use quorate_rds::offerings::Program;
use quorate_wire::access::Need;
use quorate_wire::error::FrontDoorError;
use quorate_wire::service::{Call, Service};

use crate::data_api::LiveDirectory;

/// The services that the console may call: the gateway's, plus an SQL query service that the public API does not expose.
pub(crate) fn with_query_service(
    services: &[Arc<dyn Service>],
    directory: LiveDirectory,
) -> Vec<Arc<dyn Service>> {
    let mut all = services.to_vec();
    all.push(Arc::new(DataService::start(Box::new(AllDatabases(
        directory,
    )))));
    all
}

struct AllDatabases(LiveDirectory);

impl AllDatabases {
    fn find(&self, call: &Call, arn: &str) -> Result<Option<(Writer, Need)>, CatalogError> {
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
                        Program::of_version(&it.record.settings.engine_version),
                        it.record.tags,
                    )
                })
                .or(instance(&id_of_cluster(id))?),
            _ => None,
        };
        Ok(found.map(|(endpoint, program, tags)| {
            let writer = Writer {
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
                Need::new("quorate:RunQuery", arn)
                    .resource_tags(tags.into_iter().map(|tag| (tag.key, tag.value))),
            )
        }))
    }

    fn database(&self, call: &Call, arn: &str) -> Result<(Writer, Need), Refusal> {
        self.find(call, arn)
            .map_err(|error| Refusal::Unavailable(error.to_string()))?
            .ok_or_else(|| {
                Refusal::BadRequest(format!("{arn:.200} is no database of this region."))
            })
    }
}

#[async_trait]
impl Directory for AllDatabases {
    fn is_for_console(&self) -> bool {
        true
    }

    async fn writer(&self, call: &Call, arn: &str) -> Result<Writer, Refusal> {
        Ok(self.database(call, arn)?.0)
    }

    async fn needs(
        &self,
        call: &Call,
        _action: String,
        arn: &str,
        secret: &str,
    ) -> Result<Vec<Need>, FrontDoorError> {
        let mut needs = vec![self.database(call, arn)?.1];
        if !secret.is_empty() {
            needs.extend(self.0.secret_needs(call, secret).await?);
        }
        Ok(needs)
    }

    async fn secret(&self, call: &Call, arn: &str) -> Result<String, Refusal> {
        self.0.secret(call, arn).await
    }
}
