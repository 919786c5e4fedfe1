//! A serverless cache and its snapshots as answers show them.

use quorate_control::{EndpointAddress, StoredRecord};
use quorate_wire::parameter_tables::ParameterBackedRecord;
use quorate_wire::xml::XmlElement;

use crate::api::RequestContext;
use crate::api::request_param_tables::SERVERLESS;
use crate::api::snapshot::{source_word, status_word};
use crate::decide::endpoints::main_endpoint_id;
use crate::model::{
    Cache, CacheEngine, CacheSettings, ClientAuth, ServerlessSettings, ServerlessUsageLimit,
    Snapshot, SnapshotStatus,
};

/// `ServerlessCache`, as an element of this name.
pub(super) fn cache(
    name: &'static str,
    context: &RequestContext<'_>,
    stored: &StoredRecord<Cache>,
) -> XmlElement {
    let cache = &stored.record;
    let settings = &stored.record.settings;
    let host = context.host(&main_endpoint_id(&stored.id), cache.endpoint);
    let endpoint = |name, at: EndpointAddress| {
        XmlElement::new(name)
            .field("Address", &host)
            .field("Port", at.port)
    };
    let user_group = match &settings.auth {
        ClientAuth::Users(groups) => groups.first(),
        ClientAuth::None | ClientAuth::Token { .. } => None,
    };
    XmlElement::new(name)
        .field("ServerlessCacheName", &stored.id)
        .field("Description", &settings.description)
        .field("CreateTime", cache.created_at)
        .field("Status", cache.status.of_serverless())
        .field("Engine", settings.engine)
        .field("MajorEngineVersion", major_version(settings))
        .field("FullEngineVersion", settings.reported_version())
        .with_all(settings.serverless.as_ref().and_then(usage_limits))
        .with_all(SERVERLESS.fields(settings))
        .field("StorageEncryptionType", "none")
        .with(XmlElement::texts(
            "SecurityGroupIds",
            "SecurityGroupId",
            &settings.security_groups,
        ))
        .with(XmlElement::texts(
            "SubnetIds",
            "SubnetId",
            settings.member("SubnetIds"),
        ))
        .with(endpoint("Endpoint", cache.endpoint))
        .with_all(cache.reader.map(|at| endpoint("ReaderEndpoint", at)))
        .field("ARN", context.arn("serverlesscache", &stored.id))
        .field_if("UserGroupId", user_group)
        .field_if(
            "DailySnapshotTime",
            settings.snapshot_window.split('-').next(),
        )
}

/// The `CacheUsageLimits` element. Limits that nobody asked for are left out: Terraform would take them for a change.
fn usage_limits(settings: &ServerlessSettings) -> Option<XmlElement> {
    let describe = |name, limit: ServerlessUsageLimit| {
        let element = XmlElement::new(name)
            .field_if("Minimum", limit.minimum)
            .field_if("Maximum", limit.maximum);
        (limit != ServerlessUsageLimit::default()).then_some(element)
    };
    let storage = describe("DataStorage", settings.storage_gb).map(|it| it.field("Unit", "GB"));
    let ecpus = describe("ECPUPerSecond", settings.ecpus_per_second);
    (storage.is_some() || ecpus.is_some()).then(|| {
        XmlElement::new("CacheUsageLimits")
            .with_all(storage)
            .with_all(ecpus)
    })
}

/// `MajorEngineVersion`: `7`, or `1.6` of Memcached.
pub(super) fn major_version(settings: &CacheSettings) -> String {
    let numbers = if settings.engine == CacheEngine::Memcached {
        2
    } else {
        1
    };
    Vec::from_iter(settings.reported_version().split('.').take(numbers)).join(".")
}

/// `ServerlessCacheSnapshot`.
pub(super) fn snapshot(context: &RequestContext<'_>, id: &str, snapshot: &Snapshot) -> XmlElement {
    let settings = &snapshot.settings;
    let status = match snapshot.status {
        _ if snapshot.export_to.is_some() => "exporting",
        SnapshotStatus::Copying => "creating",
        other => status_word(other),
    };
    let configuration = XmlElement::new("ServerlessCacheConfiguration")
        .field("ServerlessCacheName", &snapshot.cache)
        .field("Engine", settings.engine)
        .field("MajorEngineVersion", major_version(settings));
    XmlElement::new("ServerlessCacheSnapshot")
        .field("ServerlessCacheSnapshotName", id)
        .field("ARN", context.arn("serverlesscachesnapshot", id))
        .field_if("KmsKeyId", settings.kms_key.as_ref())
        .field("SnapshotType", source_word(snapshot.source))
        .field("Status", status)
        .field("CreateTime", snapshot.created_at)
        .field_if(
            "BytesUsedForCache",
            snapshot.shards.first().map(|(.., bytes)| bytes),
        )
        .with(configuration)
}
