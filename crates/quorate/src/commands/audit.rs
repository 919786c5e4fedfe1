//! `audit`: the newest records of the audit trail.

use serde_json::{Value, json};

use quorate_cloudtrail::{AuditLookupFilter, user_name};
use quorate_wire::in_process_client::text;

use crate::cli::AuditArgs;
use crate::output::{print_json, print_table};

/// Prints the audit trail's records, oldest first.
pub(crate) async fn audit(args: AuditArgs) -> anyhow::Result<()> {
    let filters = [
        ("Username", args.user),
        ("AccessKeyId", args.key),
        ("EventName", args.event),
        ("ResourceName", args.resource),
    ];
    let lookup = AuditLookupFilter {
        attributes: filters
            .into_iter()
            .filter_map(|(name, value)| Some((name.to_owned(), value?)))
            .collect(),
        only_refused: args.refused,
        limit: args.limit,
        ..AuditLookupFilter::default()
    };
    let mut found = Vec::new();
    for region in args.show.follow_regions()? {
        found.extend(lookup.find(&region.remote.catalog()).await?);
    }
    found.sort_by(|a, b| a.0.cmp(&b.0));
    let events = found[found.len().saturating_sub(args.limit)..]
        .iter()
        .map(|(_, event)| event);
    if args.show.json {
        return print_json(&json!({ "Records": Vec::from_iter(events) }));
    }
    print_table(
        [
            "TIME",
            "REGION",
            "USER",
            "ACCESS KEY",
            "EVENT",
            "RESOURCE",
            "RESULT",
        ],
        events.map(row).collect(),
    );
    Ok(())
}

fn row(event: &Value) -> [String; 7] {
    let remarks = &event["additionalEventData"];
    let result = match event["errorCode"].as_str() {
        Some(code) => code,
        None if remarks["wouldBeDenied"].is_string() => "would be denied",
        None if remarks["policyWarning"].is_string() => "ok, with a warning",
        None if remarks["forwarded"].is_string() => "forwarded",
        None => "ok",
    };
    let cells = [
        text(event, "eventTime"),
        text(event, "awsRegion"),
        user_name(event).to_owned(),
        text(event, "userIdentity.accessKeyId"),
        text(event, "eventSource").replace(".amazonaws.com", ":") + &text(event, "eventName"),
        text(event, "resources.ARN")
            .splitn(6, ':')
            .last()
            .unwrap_or_default()
            .to_owned(),
        result.to_owned(),
    ];
    // Clients control these strings, so escape terminal control characters.
    cells.map(|cell| cell.escape_debug().to_string())
}
