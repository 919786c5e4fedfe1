//! A serverless cache and its snapshots as answers show them.

use quorate_control::{EndpointAddress, Stored};
use quorate_wire::members::Holder;
use quorate_wire::xml::Element;

use crate::api::Context;
use crate::api::members::SERVERLESS;
use crate::api::snapshot::{source_word, status_word};
use crate::decide::endpoints::main_endpoint_id;
use crate::model::{
    Auth, Cache, Engine, Serverless, Settings, Snapshot, SnapshotStatus, UsageLimit,
};

/// `ServerlessCache`, as an element of this name.
pub(super) fn cache(name: &'static str, context: &Context<'_>, stored: &Stored<Cache>) -> Element {
    let cache = &stored.record;
    let settings = &stored.record.settings;
    let host = context.host(&main_endpoint_id(&stored.id), cache.endpoint);
    let endpoint = |name, at: EndpointAddress| {
        Element::new(name)
            .field("Address", &host)
            .field("Port", at.port)
    };
    let user_group = match &settings.auth {
        Auth::Users(groups) => groups.first(),
        Auth::None | Auth::Token { .. } => None,
    };
    Element::new(name)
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
        .with(Element::texts(
            "SecurityGroupIds",
            "SecurityGroupId",
            &settings.security_groups,
        ))
        .with(Element::texts(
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
fn usage_limits(settings: &Serverless) -> Option<Element> {
    let describe = |name, limit: UsageLimit| {
        let element = Element::new(name)
            .field_if("Minimum", limit.minimum)
            .field_if("Maximum", limit.maximum);
        (limit != UsageLimit::default()).then_some(element)
    };
    let storage = describe("DataStorage", settings.storage_gb).map(|it| it.field("Unit", "GB"));
    let ecpus = describe("ECPUPerSecond", settings.ecpus_per_second);
    (storage.is_some() || ecpus.is_some()).then(|| {
        Element::new("CacheUsageLimits")
            .with_all(storage)
            .with_all(ecpus)
    })
}

/// `MajorEngineVersion`: `7`, or `1.6` of Memcached.
pub(super) fn major_version(settings: &Settings) -> String {
    let numbers = if settings.engine == Engine::Memcached {
        2
    } else {
        1
    };
    Vec::from_iter(settings.reported_version().split('.').take(numbers)).join(".")
}

/// `ServerlessCacheSnapshot`.
pub(super) fn snapshot(context: &Context<'_>, id: &str, snapshot: &Snapshot) -> Element {
    let settings = &snapshot.settings;
    let status = match snapshot.status {
        _ if snapshot.export_to.is_some() => "exporting",
        SnapshotStatus::Copying => "creating",
        other => status_word(other),
    };
    let configuration = Element::new("ServerlessCacheConfiguration")
        .field("ServerlessCacheName", &snapshot.cache)
        .field("Engine", settings.engine)
        .field("MajorEngineVersion", major_version(settings));
    Element::new("ServerlessCacheSnapshot")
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
