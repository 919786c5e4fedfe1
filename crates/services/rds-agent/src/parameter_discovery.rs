//! Describes an engine's parameters for the API. The node starts a temporary server of that version, queries it, and discards it.

use std::time::Duration;

use quorate_base::UnixMillis;
use quorate_control::{CatalogError, ConflictAwareError, StoredRecord, Txn, key_of};
use quorate_engines::smoke_test::SmokeTestEnvironment;
use quorate_engines::{EngineParameterInfo, EngineParameterType, ParameterApplyTime};
use quorate_mysql::REPLICATION_USER;
use quorate_rds::model::{
    InstalledEngineVersion, ParameterApplyTiming, ParameterDiscoveryRequest, ParameterSpec,
    SupportedEngineParameters,
};
use quorate_region::EngineCertificateIssuer;

use crate::agent_context::NodeAgentContext;
use crate::certificates::pem;
use crate::engine_traits::engine_of;

/// After this long, another node takes over a request to describe an engine's parameters: the first may be gone.
const TAKEN_FOR_MS: u64 = 45_000;
const RETRY: Duration = Duration::from_secs(1);
/// The length limit of a parameter's description. The catalog holds some 700 descriptions for each version.
const DESCRIPTION_CHARS_MAX: usize = 240;

/// Keeps serving the API's requests to describe the parameters of this host's engines.
pub(crate) async fn answer_inquiries(host: &NodeAgentContext) {
    let mut wakeup = host
        .catalog
        .view()
        .watch(&[key_of::<ParameterDiscoveryRequest>("")]);
    loop {
        wakeup.mark_unchanged();
        match answer_one(host).await {
            Ok(()) => {}
            // Another node has claimed the request.
            Err(error) if error.is_conflict() => {}
            Err(error) => {
                tracing::warn!(%error, "an inquiry about an engine's parameters was not answered")
            }
        }
        if let Ok(Err(_)) = tokio::time::timeout(RETRY, wakeup.changed()).await {
            return std::future::pending().await;
        }
    }
}

async fn answer_one(host: &NodeAgentContext) -> Result<(), CatalogError> {
    let now = UnixMillis::now();
    let is_for_this_node =
        |StoredRecord { record, .. }: &StoredRecord<ParameterDiscoveryRequest>| {
            let is_free = record
                .taken_at
                .is_none_or(|at| at.0.abs_diff(now.0) > TAKEN_FOR_MS);
            is_free && record.failure.is_none() && host.installs().versions().contains(&record.of)
        };
    let Some(stored) = host
        .catalog
        .view()
        .list()?
        .into_iter()
        .find(is_for_this_node)
    else {
        return Ok(());
    };
    let mut inquiry = ParameterDiscoveryRequest {
        taken_at: Some(now),
        ..stored.record.clone()
    };
    host.catalog
        .commit(Txn::new().replace(&stored, &inquiry))
        .await?;
    let txn = match describe(host, &inquiry.of).await {
        Ok(settings) => {
            let parameters = settings.into_iter().map(spec).collect();
            let txn = Txn::new().put(&stored.id, &SupportedEngineParameters { parameters });
            txn.discard::<ParameterDiscoveryRequest>(&stored.id)
        }
        Err(why) => {
            inquiry.failure = Some(format!("On node {}, {why}", host.config.node));
            Txn::new().put(&stored.id, &inquiry)
        }
    };
    host.catalog.commit(txn).await.map(drop)
}

async fn describe(
    host: &NodeAgentContext,
    of: &InstalledEngineVersion,
) -> Result<Vec<EngineParameterInfo>, String> {
    let issued = |certificate: Result<_, _>| {
        certificate
            .map(pem)
            .map_err(|error| format!("no certificate is issued: {error}"))
    };
    let bench = SmokeTestEnvironment {
        folder: host.config.folder.with_file_name("inquiry"),
        account: host.account.clone(),
        guard: host.guard.clone(),
        server_tls: issued(host.issuer.server(vec![String::from("127.0.0.1")]))?,
        follower_tls: issued(host.issuer.client(REPLICATION_USER))?,
        follower_subject: EngineCertificateIssuer::client_subject(REPLICATION_USER),
    };
    engine_of(&of.version)
        .describe(host, &bench, &of.version)
        .await
}

fn spec(setting: EngineParameterInfo) -> ParameterSpec {
    ParameterSpec {
        name: setting.name,
        context: match setting.context {
            ParameterApplyTime::Fixed => ParameterApplyTiming::Internal,
            ParameterApplyTime::Start => ParameterApplyTiming::Start,
            ParameterApplyTime::Reload => ParameterApplyTiming::Reload,
        },
        data_type: String::from(match setting.kind {
            EngineParameterType::Bool => "bool",
            EngineParameterType::Enum => "enum",
            EngineParameterType::Set => "words",
            EngineParameterType::Integer => "integer",
            EngineParameterType::Real => "real",
            EngineParameterType::String => "string",
        }),
        range: setting.range,
        allowed: setting.words,
        default: String::new(),
        description: setting
            .description
            .chars()
            .take(DESCRIPTION_CHARS_MAX)
            .collect(),
    }
}
