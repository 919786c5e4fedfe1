//! The logs of databases and caches, wired to their delivery: nodes read them, and one gateway polls the nodes.

use std::sync::Arc;
use std::time::Duration;

use quorate_base::NodeId;
use quorate_cloudwatch::MetricHistoryClient;
use quorate_control::{CatalogError, NodeRecord, View};
use quorate_delivery::{
    ExportedLogReader, LogEntryBatch, LogExport, LogExportDestination, LogExportScheduler,
};
use quorate_elasticache::agent::{CacheLogReader, MemberLogSource};
use quorate_elasticache::model::LogDestination;
use quorate_engines::logs::{EngineLogKind, LogExportChunk, LogFolder};
use quorate_installation::region_rpc_clients::GatewayInternalRpcClients;
use quorate_rds::monitored_instances::InsightsOrLogExportInstance;
use quorate_rds_agent::NodeAgentContext;
use quorate_region::transport::RpcRouter;
use quorate_sdk::{RegionApiClient, run_jobs};
use serde::{Deserialize, Serialize};

const METHOD: &str = "logs.export";
const TIMEOUT: Duration = Duration::from_secs(10);

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
enum ExportableLogSource {
    Database {
        server: String,
        is_aurora: bool,
        kind: EngineLogKind,
    },
    Cache(MemberLogSource),
}

pub(crate) fn route(
    databases: Arc<NodeAgentContext>,
    caches: CacheLogReader,
    router: &mut RpcRouter,
) {
    let caches = Arc::new(caches);
    router.on(METHOD, move |_, (log, after)| {
        let databases = databases.clone();
        let caches = caches.clone();
        async move {
            match log {
                ExportableLogSource::Cache(log) => caches.read(log, after).await,
                ExportableLogSource::Database {
                    server,
                    is_aurora,
                    kind,
                } => {
                    let members = if is_aurora {
                        &databases.config.clusters
                    } else {
                        &databases.config.folder
                    };
                    LogFolder::new(members, &server)
                        .ok_or("no member has this name")?
                        .excerpt(kind, after)
                        .await
                        .map_err(|error| error.to_string())
                }
            }
        }
    });
}

pub(crate) fn start(
    regions: &[(GatewayInternalRpcClients, Arc<MetricHistoryClient>)],
    clients: &[RegionApiClient],
) {
    for ((region, history), client) in regions.iter().zip(clients) {
        let jobs = LogExportScheduler {
            catalog: region.remote.catalog(),
            client: client.clone(),
            source: RemoteEngineLogSource(region.clone()),
            recorder: history.recorder.clone(),
        };
        tokio::spawn(run_jobs(region.remote.catalog(), Arc::new(jobs)));
    }
}

struct RemoteEngineLogSource(GatewayInternalRpcClients);

impl ExportedLogReader for RemoteEngineLogSource {
    type Log = (NodeId, ExportableLogSource);

    fn exports(&self, view: &View) -> Result<Vec<LogExport<Self::Log>>, CatalogError> {
        let mut all = Vec::new();
        for instance in InsightsOrLogExportInstance::all(view)? {
            for &(name, kind) in &instance.logs {
                // Export the standbys' logs too: a former primary's last lines tell why it failed.
                let nodes = instance
                    .node
                    .iter()
                    .map(|node| (node, ""))
                    .chain(instance.standbys.iter().map(|node| (node, ".standby")));
                all.extend(nodes.map(|(node, suffix)| LogExport {
                    id: format!("{node}/{}/{name}", instance.server),
                    log: (
                        node.clone(),
                        ExportableLogSource::Database {
                            server: instance.server.clone(),
                            is_aurora: instance.is_aurora,
                            kind,
                        },
                    ),
                    target: LogExportDestination::Stream(
                        instance.log_group(name),
                        format!("{}{suffix}", instance.name),
                    ),
                }));
            }
        }
        for (log, node, destination) in MemberLogSource::all(view)? {
            let target = match destination {
                LogDestination::CloudWatchLogs(group) => {
                    LogExportDestination::Stream(group, log.stream())
                }
                LogDestination::KinesisFirehose(stream) => LogExportDestination::Firehose(stream),
            };
            all.push(LogExport {
                id: format!("{node}/{}", log.id()),
                log: (node, ExportableLogSource::Cache(log)),
                target,
            });
        }
        Ok(all)
    }

    async fn read(
        &self,
        (node, log): &Self::Log,
        after: (u64, u64),
    ) -> Result<LogEntryBatch, String> {
        let known = self
            .0
            .remote
            .catalog()
            .view()
            .read::<NodeRecord>(node.as_str())
            .map_err(|error| error.to_string())?;
        let address = known.ok_or("its node is not registered")?.record.address;
        let LogExportChunk { text, end, dropped } = self
            .0
            .caller
            .call(node, address, METHOD, &(log, after), TIMEOUT)
            .await
            .map_err(|error| error.to_string())?;
        let kind = match log {
            ExportableLogSource::Database { kind, .. } => *kind,
            ExportableLogSource::Cache(_) => EngineLogKind::Cache,
        };
        Ok(LogEntryBatch {
            entries: kind.entries(&text),
            end,
            dropped,
        })
    }
}
