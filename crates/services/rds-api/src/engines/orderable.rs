//! `DescribeOrderableDBInstanceOptions`.

use quorate_rds::clusters::model::CapacityInHalfAcus;
use quorate_rds::offerings::{ApiEngine, InstanceClass, all_classes, matches_version};
use quorate_wire::marker_pagination::MarkerPageRequest;
use quorate_wire::xml::XmlElement;

use crate::engines::AvailableEngines;
use crate::filter::DescribeFilters;
use crate::instance::StorageType;
use crate::{HandlerResult, RequestContext};

/// The largest page that AWS gives of orderable options.
const ORDERABLE_RECORDS_MAX: i64 = 10_000;

/// `DescribeOrderableDBInstanceOptions`.
pub(crate) async fn describe(context: &RequestContext<'_>) -> HandlerResult {
    let params = &context.params;
    let page = MarkerPageRequest::read_within(params, ORDERABLE_RECORDS_MAX)?;
    DescribeFilters::read(params, &[])?;
    let engine = ApiEngine::find(params.required("Engine")?);
    let engines = AvailableEngines::read(context).await?;
    let licensed = |it: &ApiEngine| params.admits("LicenseModel", it.packaged_program().license());
    let fits = engine.as_ref().is_none_or(licensed)
        && params.boolean("Vpc")? != Some(false)
        && params.admits("AvailabilityZoneGroup", context.region.name.as_str());
    let mut options = Vec::new();
    let mut classes = all_classes();
    classes.extend(
        engine
            .is_some_and(ApiEngine::is_clusters)
            .then(|| CapacityInHalfAcus::STEP.class()),
    );
    let versions = engine.into_iter().filter(|_| fits);
    let versions = versions.flat_map(|engine| {
        let versions = engines.offered(engine, params.text("EngineVersion"));
        versions.map(move |version| (engine, version))
    });
    for (engine, version) in versions {
        if !params
            .text("EngineVersion")
            .is_none_or(|requested| matches_version(version, requested))
        {
            continue;
        }
        for class in &classes {
            if params.admits("DBInstanceClass", &class.name) {
                let kinds = storages(engine).into_iter();
                options.extend(kinds.map(|storage| (engine, version, class, storage)));
            }
        }
    }
    let key =
        |(_, version, class, storage): &(ApiEngine, &str, &InstanceClass, Option<StorageType>)| {
            format!("{version}/{}/{}", class.name, storage_word(*storage))
        };
    let page = page.cut(options, key);
    Ok(page.into_result(
        "OrderableDBInstanceOptions",
        |(engine, version, class, storage)| {
            let takes_tokens = engines.without_tokens(version).is_none();
            let element = orderable_element(context, engine, version, class, storage);
            element.field("SupportsIAMDatabaseAuthentication", takes_tokens)
        },
    ))
}

/// The storage types of an engine's instances; members of a cluster have none of their own.
fn storages(engine: ApiEngine) -> Vec<Option<StorageType>> {
    if engine.is_clusters() {
        vec![None]
    } else {
        StorageType::ALL.map(Some).to_vec()
    }
}

fn storage_word(storage: Option<StorageType>) -> &'static str {
    storage.map_or("aurora", StorageType::as_str)
}

fn orderable_element(
    context: &RequestContext<'_>,
    engine: ApiEngine,
    version: &str,
    class: &InstanceClass,
    storage: Option<StorageType>,
) -> XmlElement {
    let cluster = storage.is_none();
    let has_clusters = storage.is_some_and(StorageType::is_for_clusters);
    let has_clusters = cluster || (engine.has_multi_az_clusters() && has_clusters);
    let size = storage.map(StorageType::size_gib);
    let iops = storage.and_then(StorageType::iops);
    let no = [
        "SupportsStorageThroughput",
        "SupportsEnhancedMonitoring",
        "SupportsStorageAutoscaling",
        "SupportsKerberosAuthentication",
        "OutpostCapable",
        "SupportsDedicatedLogVolume",
    ];
    XmlElement::new("OrderableDBInstanceOption")
        .field("Engine", engine.name())
        .field("EngineVersion", version)
        .field("SupportsPerformanceInsights", true)
        .field("SupportsGlobalDatabases", engine.is_clusters())
        .field("DBInstanceClass", &class.name)
        .field("LicenseModel", engine.packaged_program().license())
        .with(XmlElement::list(
            "AvailabilityZones",
            &context.region.zones,
            |zone| XmlElement::new("AvailabilityZone").field("Name", zone),
        ))
        .field("MultiAZCapable", !cluster)
        .field("ReadReplicaCapable", !cluster)
        .field("SupportsClusters", has_clusters)
        .field("Vpc", true)
        .field("SupportsStorageEncryption", true)
        .field("StorageType", storage_word(storage))
        .field("SupportsIops", iops.is_some())
        .field_if("MinStorageSize", size.map(|(min, _)| min))
        .field_if("MaxStorageSize", size.map(|(_, max)| max))
        .field_if("MinIopsPerDbInstance", iops.map(|(min, _)| min))
        .field_if("MaxIopsPerDbInstance", iops.map(|(_, max)| max))
        .with_all(no.map(|name| XmlElement::text(name, false)))
        .with(XmlElement::new("AvailableProcessorFeatures"))
        .with(XmlElement::texts(
            "SupportedEngineModes",
            "member",
            ["provisioned"],
        ))
        .with(XmlElement::texts(
            "SupportedNetworkTypes",
            "member",
            ["IPV4"],
        ))
}
