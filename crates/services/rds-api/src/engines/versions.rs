//! `DescribeDBEngineVersions`.

use quorate_rds::offerings::{
    ApiEngine, is_major_upgrade, is_minor_upgrade, lacks_modules, major_of, matches_version,
    requested_major, split_family, version_key,
};
use quorate_wire::marker_pagination::MarkerPageRequest;
use quorate_wire::xml::XmlElement;

use crate::engines::AvailableEngines;
use crate::filter::DescribeFilters;
use crate::{HandlerResult, RequestContext};

/// `DescribeDBEngineVersions`.
pub(crate) async fn describe(context: &RequestContext<'_>) -> HandlerResult {
    let params = &context.params;
    let page = MarkerPageRequest::read(params)?;
    let filters = DescribeFilters::read(
        params,
        &[
            "db-parameter-group-family",
            "engine",
            "engine-mode",
            "engine-version",
            "status",
        ],
    )?;
    let default_only = params.flag("DefaultOnly")?;
    let engines = AvailableEngines::read(context).await?;
    let families = params.text("DBParameterGroupFamily").into_iter();
    let family = families
        .chain(filters.values("db-parameter-group-family"))
        .find_map(split_family);
    let of_engine = |engine| {
        // A stand-in serves a family as it serves that family's major version.
        let major = family.filter(|it| it.0 == engine).map(|it| it.1);
        engines
            .offered(engine, params.text("EngineVersion").or(major))
            .map(move |version| (engine, version))
    };
    let mut listed: Vec<(ApiEngine, &str)> =
        ApiEngine::ALL.into_iter().flat_map(of_engine).collect();
    listed.retain(|(engine, version)| {
        let family = format!("{}{}", engine.name(), major(*engine, version));
        params.admits("Engine", engine.name())
            && params
                .text("EngineVersion")
                .is_none_or(|requested| matches_version(version, requested))
            && params.admits("DBParameterGroupFamily", &family)
            && filters.pass(|name, value| match name {
                "db-parameter-group-family" => value == family,
                "engine" => value == engine.name(),
                "engine-mode" => value == "provisioned",
                "engine-version" => matches_version(version, value),
                _ => value == "available",
            })
    });
    if default_only {
        // Keep only each engine's default version: the newest for which Quorate has server extensions. The list is already sorted
        // newest first. Aurora MySQL's default is an 8.0 version, as for a request without a version.
        let is_later =
            |engine, version| engine == ApiEngine::AuroraMysql && major_of(version) != "8.0";
        listed.sort_by_key(|&(engine, version)| {
            (engine, lacks_modules(version), is_later(engine, version))
        });
        listed.dedup_by_key(|(engine, _)| *engine);
    }
    let key = |(engine, version): &(ApiEngine, &str)| {
        let numbers = version_key(version).into_iter();
        let numbers = numbers.map(|n| format!("{n:06}.")).collect::<String>();
        format!("{}/{numbers}", engine.name())
    };
    let page = page.cut(listed, key);
    Ok(page.into_result("DBEngineVersions", |(engine, version)| {
        let all: Vec<&str> = engines.versions(engine).collect();
        version_element(context, engine, version, &all)
    }))
}

fn major(engine: ApiEngine, version: &str) -> String {
    requested_major(engine, version).unwrap_or_else(|| major_of(version).to_owned())
}

fn version_element(
    context: &RequestContext<'_>,
    engine: ApiEngine,
    version: &str,
    all: &[&str],
) -> XmlElement {
    let is_major = |other: &str| is_major_upgrade(engine.name(), version, other);
    let newer = |other: &&&str| is_minor_upgrade(version, other) || is_major(other);
    let modes = engine.is_clusters().then_some("provisioned");
    let empty = ["SupportedFeatureNames"];
    let no = [
        "SupportsParallelQuery",
        "SupportsBabelfish",
        "SupportsLimitlessDatabase",
        "SupportsLocalWriteForwarding",
        "SupportsIntegrations",
    ];
    XmlElement::new("DBEngineVersion")
        .field("Engine", engine.name())
        .field("MajorEngineVersion", major(engine, version))
        .field("EngineVersion", version)
        .field("SupportsLogExportsToCloudwatchLogs", true)
        .with(XmlElement::texts(
            "ExportableLogTypes",
            "member",
            crate::stored_option_checks::logs_of(engine.name())
                .iter()
                .filter(|name| quorate_rds::monitored_instances::is_exportable(name)),
        ))
        .field("SupportsGlobalDatabases", engine.is_clusters())
        .field(
            "DBParameterGroupFamily",
            format!("{}{}", engine.name(), major(engine, version)),
        )
        .with_all(
            engine
                .is_clusters()
                .then(crate::clusters::serverless::support),
        )
        .field("DBEngineDescription", engine.described())
        .field(
            "DBEngineVersionDescription",
            engine.describe_version(version),
        )
        .with(XmlElement::list(
            "ValidUpgradeTarget",
            all.iter().rev().filter(newer),
            |target| {
                XmlElement::new("UpgradeTarget")
                    .field("Engine", engine.name())
                    .field("EngineVersion", target)
                    .field("Description", engine.describe_version(target))
                    .field("AutoUpgrade", false)
                    .field("IsMajorVersionUpgrade", is_major(target))
            },
        ))
        .with(XmlElement::texts("SupportedEngineModes", "member", modes))
        .with_all(empty.map(XmlElement::new))
        .field("SupportsReadReplica", true)
        .with_all(no.map(|name| XmlElement::text(name, false)))
        .field("SupportsCertificateRotationWithoutRestart", true)
        .with(XmlElement::texts(
            "SupportedCACertificateIdentifiers",
            "member",
            [&context.region.ca_identifier],
        ))
        .field("Status", "available")
        .with(XmlElement::new("TagList"))
}
