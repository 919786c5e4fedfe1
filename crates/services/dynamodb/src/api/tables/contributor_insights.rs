//! The three operations of Contributor Insights. CloudWatch has its reports.

use quorate_base::UnixMillis;
use quorate_control::{Txn, retry};
use serde_json::{Value, json};

use crate::api::constraints::{JsonFields, required, table_of};
use crate::api::context::{CatalogUpdateError, RequestContext};
use crate::api::error::ApiError;
use crate::model::{ContributorInsightsSetting, IndexNumber, TableRecord};

const MODE: &str = "ContributorInsightsMode";
const MODES: [&str; 2] = ["ACCESSED_AND_THROTTLED_KEYS", "THROTTLED_KEYS"];
const STATUS: &str = "ContributorInsightsStatus";
const PAGE_MAX: usize = 100;

fn index_of(table: &TableRecord, name: Option<&str>) -> Result<IndexNumber, ApiError> {
    table
        .key_spaces()
        .find(|(_, own, _)| *own == name)
        .map(|(number, ..)| number)
        .ok_or_else(|| {
            ApiError::dynamodb(
                "ResourceNotFoundException",
                format!(
                    "Requested resource not found: Index: {:.255} not found",
                    name.unwrap_or_default()
                ),
            )
        })
}

fn summary(
    table: &str,
    index: Option<&str>,
    setting: Option<&ContributorInsightsSetting>,
) -> Value {
    let fields = [
        ("TableName", Some(table)),
        ("IndexName", index),
        (STATUS, Some(setting.map_or("DISABLED", |_| "ENABLED"))),
        (
            MODE,
            setting.map(|it| MODES[usize::from(it.only_throttled)]),
        ),
    ];
    fields
        .into_iter()
        .filter_map(|(name, value)| Some((name, value?)))
        .collect()
}

pub(super) async fn update(
    context: &RequestContext<'_>,
    fields: &JsonFields<'_>,
) -> Result<Value, ApiError> {
    const ACTION: &str = "ContributorInsightsAction";
    let table = table_of(context, fields.text("TableName")?)?;
    let name = fields.string("IndexName")?;
    let enables = required(ACTION, fields.choice(ACTION, &["ENABLE", "DISABLE"])?)? == "ENABLE";
    let only_throttled = fields.choice(MODE, &MODES)? == Some(MODES[1]);
    fields.all_known()?;
    let mut answer = retry(|| async {
        let read = context.table(table).await?;
        let index = index_of(&read.record, name)?;
        let since = read
            .record
            .insights_of(index)
            .map_or_else(UnixMillis::now, |it| it.since);
        let others = read
            .record
            .key_spaces()
            .filter_map(|(number, ..)| read.record.insights_of(number))
            .filter(|it| it.index != index);
        let contributor_insights = others
            .cloned()
            .chain(enables.then_some(ContributorInsightsSetting {
                index,
                only_throttled,
                since,
            }))
            .collect();
        let record = TableRecord {
            contributor_insights,
            ..read.record.clone()
        };
        context
            .catalog()
            .commit(Txn::new().replace(&read, &record))
            .await?;
        Ok::<_, CatalogUpdateError>(summary(table, name, record.insights_of(index)))
    })
    .await?;
    answer[STATUS] = json!(if enables { "ENABLING" } else { "DISABLING" });
    Ok(answer)
}

pub(super) async fn describe(
    context: &RequestContext<'_>,
    fields: &JsonFields<'_>,
) -> Result<Value, ApiError> {
    let table = table_of(context, fields.text("TableName")?)?;
    let name = fields.string("IndexName")?;
    fields.all_known()?;
    let record = context.table(table).await?.record;
    let index = index_of(&record, name)?;
    let mut answer = summary(table, name, record.insights_of(index));
    if let Some(setting) = record.insights_of(index) {
        answer["ContributorInsightsRuleList"] = record
            .contributor_rules(table)
            .into_iter()
            .filter(|it| it.index == index)
            .map(|it| it.name)
            .collect();
        answer["LastUpdateDateTime"] = json!(setting.since.seconds());
    }
    Ok(answer)
}

pub(super) async fn list(
    context: &RequestContext<'_>,
    fields: &JsonFields<'_>,
) -> Result<Value, ApiError> {
    let table = fields.string("TableName")?;
    let limit = fields.count("MaxResults", PAGE_MAX)?;
    let skipped = fields
        .string("NextToken")?
        .map_or(Ok(0), str::parse)
        .map_err(|_| ApiError::validation("Invalid NextToken"))?;
    fields.all_known()?;
    let tables = match table {
        Some(name) => vec![context.table(table_of(context, name)?).await?],
        None => context.catalog().list::<TableRecord>().await?,
    };
    // Skip deleted tables and the witnesses of global tables. Their internal names are not valid table names.
    let mut all = tables
        .iter()
        .filter(|it| !it.id.contains(':'))
        .flat_map(|it| {
            it.record.key_spaces().filter_map(|(index, name, _)| {
                Some(summary(&it.id, name, Some(it.record.insights_of(index)?)))
            })
        })
        .skip(skipped);
    let mut answer =
        json!({ "ContributorInsightsSummaries": Value::from_iter(all.by_ref().take(limit)) });
    if all.next().is_some() {
        answer["NextToken"] = json!((skipped + limit).to_string());
    }
    Ok(answer)
}
