//! `members`: shows whether each request parameter of RDS and ElastiCache takes effect, is only stored, or is refused.

use std::collections::BTreeSet;

use quorate_elasticache::api::request_param_tables::TABLES;
use quorate_rds_api::request_param_tables::{
    AURORA_CLUSTERS, AURORA_INSTANCES, INSTANCES, MULTI_AZ_CLUSTERS, OTHERS,
};
use quorate_wire::parameter_tables::{
    ParameterSupport, RequestParameterSupportRow, RequestParameterTable,
};

use crate::cli::ParameterSupportArgs;
use crate::output::{print_json, print_table, say};

/// Lists the request parameters of one action, or of all.
pub(crate) fn members(args: &ParameterSupportArgs) -> anyhow::Result<()> {
    let rds = [
        &INSTANCES,
        &MULTI_AZ_CLUSTERS,
        &AURORA_CLUSTERS,
        &AURORA_INSTANCES,
    ];
    let rds: Vec<&RequestParameterTable> = rds.into_iter().chain(&OTHERS).collect();
    let services = [("rds", rds), ("elasticache", TABLES.iter().collect())];
    if args.markdown {
        say(&without_effect(
            services.iter().flat_map(|(_, tables)| tables).copied(),
        ));
        return Ok(());
    }
    let is_requested = |listed: &RequestParameterSupportRow| {
        args.action
            .as_ref()
            .is_none_or(|action| action.eq_ignore_ascii_case(listed.action))
    };
    let listed = services.map(|(service, tables)| {
        let members = tables.into_iter().flat_map(RequestParameterTable::listing);
        (service, members.filter(is_requested).collect::<Vec<_>>())
    });
    anyhow::ensure!(
        listed.iter().any(|(_, members)| !members.is_empty()),
        "neither RDS nor ElastiCache offers this action; names are written as in CreateDBInstance"
    );
    if args.json {
        return print_json(&std::collections::BTreeMap::from(listed));
    }
    let rows = listed.iter().flat_map(|(_, members)| members).map(row);
    print_table(["ACTION", "OF", "MEMBER", "FATE"], rows.collect());
    Ok(())
}

fn row(listed: &RequestParameterSupportRow) -> [String; 4] {
    let mut fate = String::from(match listed.fate {
        ParameterSupport::ActedOn => "acted on",
        ParameterSupport::Recorded => "recorded, without effect",
        ParameterSupport::Refused => "refused",
    });
    if !listed.unless.is_empty() {
        fate += &format!(" (accepted: {})", listed.unless.join(", "));
    }
    if let Some(remedy) = listed.remedy {
        fate += &format!(": {remedy}");
    }
    [
        listed.action.to_owned(),
        listed.resource.to_owned(),
        listed.member.to_owned(),
        fate,
    ]
}

/// The table of request parameters that are only stored, in `docs/reference/compatibility.md`.
fn without_effect<'t>(tables: impl Iterator<Item = &'t RequestParameterTable>) -> String {
    let mut lines = vec![String::from(
        "| resource | stored, but without effect |\n| --- | --- |",
    )];
    for table in tables {
        let recorded: Vec<RequestParameterSupportRow> = table
            .listing()
            .filter(|listed| listed.fate == ParameterSupport::Recorded)
            .collect();
        let names: BTreeSet<String> = recorded
            .iter()
            .map(|listed| format!("`{}`", listed.member))
            .collect();
        let names = Vec::from_iter(names).join(", ");
        lines.extend(
            recorded
                .first()
                .map(|first| format!("| {} | {names} |", first.resource)),
        );
    }
    lines.join("\n")
}
