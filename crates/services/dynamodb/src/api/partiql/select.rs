//! Executes a SELECT as key lookups, as queries, or as a full scan.

use quorate_dynamo_lang::partiql::{
    KeyAccessPlan, SelectStatement, SingleItemKeyOperators, SingleItemTarget, named_item, plan_keys,
};
use quorate_dynamo_lang::{
    AttributeValue, Condition, DocumentPath, Item, KeyCondition, KeySchema, Projection,
    SortKeyCondition,
};

use crate::api::context::RequestContext;
use crate::api::error::ApiError;
use crate::api::items::consumed_capacity::{CapacityUnits, ConsumedCapacity};
use crate::api::items::get::fetch;
use crate::api::items::query_and_scan::cost;
use crate::api::items::read_source::{QueryOrScanSource, ReadSourceKind};
use crate::api::items::result_page::{PAGE_BYTES_MAX, QueryOrScanPage, ResultPageReader};
use crate::api::items::selection::{AttributeSelection, holds, select_of};
use crate::api::items::{admission, get, start_key, table_lookup};
use crate::api::partiql::next_token::SelectPagePosition;
use crate::api::partiql::order_by::{OrderByDirections, arrange};
use crate::api::partiql::write::key_type_mismatch;
use crate::messages::ReadConsistency;
use crate::model::{HashRange, TableRecord};

/// The request parameters that control how a PartiQL SELECT reads: its consistency, limit and starting position.
#[derive(Debug, Clone, Default)]
pub(super) struct PartiqlSelectOptions {
    pub(super) consistent: Option<bool>,
    /// How many items are read at most.
    pub(super) limit: Option<u32>,
    /// The position at which the previous page of results ended.
    pub(super) from: SelectPagePosition,
}

/// One page of a SELECT's results.
#[derive(Debug, Default)]
pub(super) struct SelectPage {
    pub(super) items: Vec<Item>,
    /// Where the next page begins.
    pub(super) next: Option<SelectPagePosition>,
    pub(super) consumed: ConsumedCapacity,
    read: u64,
    bytes: u64,
}

impl SelectPage {
    fn is_full(&self, limit: Option<u32>) -> bool {
        self.bytes >= PAGE_BYTES_MAX || limit.is_some_and(|limit| self.read >= u64::from(limit))
    }

    fn space(&self, limit: Option<u32>) -> Option<u32> {
        let read = u32::try_from(self.read).unwrap_or(u32::MAX);
        limit.map(|limit| limit.saturating_sub(read))
    }
}

/// Executes a SELECT, and returns one page of its results.
pub(super) async fn run(
    context: &RequestContext<'_>,
    select: &SelectStatement,
    options: PartiqlSelectOptions,
) -> Result<SelectPage, ApiError> {
    let table = table_lookup::table(context, &select.table)?;
    let source = source(&table.table.record, select.index.as_deref())?;
    let freshness = freshness(&source, options.consistent)?;
    let mut plan = plan(&select.condition, &source.keys)?;
    let order = arrange(select, &source.keys, &mut plan)?;
    check_values(&plan, &source.keys)?;
    refuse_unprojected(&plan, &source)?;
    let reading = SelectExecution {
        context,
        select,
        selection: select_of(None, &source, paths(select))?,
        source: &source,
        freshness,
        order,
        limit: options.limit,
    };
    let strong = freshness == ReadConsistency::Strong;
    let only_key = |name: &str| match &plan {
        KeyAccessPlan::Items { keys, .. } if keys.len() == 1 => keys[0].get(name),
        KeyAccessPlan::Partitions { queries, .. } if queries.len() == 1 => {
            admission::partition_key(&queries[0], name)
        }
        _ => None,
    };
    let admitted =
        admission::read(context, &table, source.partitions_of(), strong, only_key).await?;
    let found = reading.carry_out(plan, options.from).await?;
    admitted.settle_read(context, found.consumed.total());
    admission::count_returned(
        context,
        &table,
        "ExecuteStatement",
        found.items.len() as u64,
    );
    Ok(found)
}

/// The single item that a SELECT in a batch or transaction reads. Its WHERE clause must be exactly the key.
///
/// # Errors
/// If IN lists name too many items. The message is `unnamed` if the WHERE clause is not exactly a key.
pub(super) fn one_item(
    select: &SelectStatement,
    keys: &KeySchema,
    unnamed: &str,
) -> Result<SingleItemTarget, ApiError> {
    plan(&select.condition, keys)?;
    let names = keys.attributes().map(|(name, _)| name);
    named_item(&select.condition, names, SingleItemKeyOperators::OneValue)
        .filter(|named| named.rest.is_empty() && select.order_by.is_empty())
        .ok_or_else(|| ApiError::validation(unnamed))
}

pub(super) fn plan(condition: &Condition, keys: &KeySchema) -> Result<KeyAccessPlan, ApiError> {
    let names = |of: &[(String, _)]| of.iter().map(|(name, _)| name.clone()).collect::<Vec<_>>();
    Ok(plan_keys(
        condition,
        &names(&keys.hash),
        &names(&keys.range),
    )?)
}

/// The table or index that a SELECT reads. Its error messages differ from Query's.
fn source<'a>(
    record: &'a TableRecord,
    index: Option<&str>,
) -> Result<QueryOrScanSource<'a>, ApiError> {
    let known = |name: &str| {
        record.local_indexes.iter().any(|i| i.name == name)
            || record.global_indexes.iter().any(|i| i.name == name)
    };
    if index.is_some_and(|name| !known(name)) {
        return Err(ApiError::validation(
            "The table does not have the specified index",
        ));
    }
    QueryOrScanSource::find(record, index)
}

fn freshness(
    source: &QueryOrScanSource<'_>,
    consistent: Option<bool>,
) -> Result<ReadConsistency, ApiError> {
    let freshness = get::freshness(consistent);
    if freshness == ReadConsistency::Strong && matches!(source.rows, ReadSourceKind::Global { .. })
    {
        return Err(ApiError::validation(
            "Strongly consistent read is not supported on Global Secondary Indexes",
        ));
    }
    Ok(freshness)
}

/// The top-level attributes that the SELECT's columns need. Nested paths are extracted afterwards, so list indexes refer to the
/// whole list.
fn paths(select: &SelectStatement) -> Option<Projection> {
    let columns = select.columns.as_ref()?;
    let mut names: Vec<&str> = Vec::new();
    for column in columns {
        let name = column.path.attribute.as_str();
        if !names.contains(&name) {
            names.push(name);
        }
    }
    Some(Projection::of(
        names.into_iter().map(DocumentPath::top).collect(),
    ))
}

/// Checks that the values given for key attributes have those attributes' types.
fn check_values(plan: &KeyAccessPlan, keys: &KeySchema) -> Result<(), ApiError> {
    let check = |name: &str, value: &AttributeValue| {
        let kind = keys.attributes().find(|(n, _)| *n == name);
        if kind.is_none_or(|(_, kind)| kind.matches(value)) {
            return Ok(());
        }
        Err(key_type_mismatch(name))
    };
    match plan {
        KeyAccessPlan::Scan => Ok(()),
        KeyAccessPlan::Items { keys, .. } => keys
            .iter()
            .flatten()
            .try_for_each(|(name, value)| check(name, value)),
        KeyAccessPlan::Partitions { queries, .. } => queries.iter().try_for_each(|query| {
            let single = query.hash.iter().chain(&query.range_equals);
            single
                .into_iter()
                .try_for_each(|(name, value)| check(name, value))?;
            let Some((name, sort)) = &query.range else {
                return Ok(());
            };
            sort.values().try_for_each(|value| check(name, value))
        }),
    }
}

/// Refuses a keyed read of an index that filters on unprojected attributes. A scan with such a filter just finds nothing.
fn refuse_unprojected(
    plan: &KeyAccessPlan,
    source: &QueryOrScanSource<'_>,
) -> Result<(), ApiError> {
    let (KeyAccessPlan::Items { rest, .. } | KeyAccessPlan::Partitions { rest, .. }) = plan else {
        return Ok(());
    };
    let (ReadSourceKind::Local {
        name, projection, ..
    }
    | ReadSourceKind::Global {
        name, projection, ..
    }) = source.rows
    else {
        return Ok(());
    };
    let mut missing: Vec<&str> = Vec::new();
    for path in rest.attributes() {
        let attribute = path.attribute.as_str();
        if !holds(source, projection, attribute) && !missing.contains(&attribute) {
            missing.push(attribute);
        }
    }
    if missing.is_empty() {
        return Ok(());
    }
    Err(ApiError::invalid(format!(
        "Secondary index {name} does not project one or more filter attributes: [{}]",
        missing.join(", ")
    )))
}

/// The key condition that matches the index rows with exactly this key.
fn exact_key_condition(key: &Item, keys: &KeySchema) -> KeyCondition {
    let pick = |names: &[(String, _)]| -> Vec<(String, AttributeValue)> {
        let value = |(name, _): &(String, _)| Some((name.clone(), key.get(name)?.clone()));
        names.iter().filter_map(value).collect()
    };
    let mut range_equals = pick(&keys.range);
    let range = range_equals.pop();
    KeyCondition {
        hash: pick(&keys.hash),
        range_equals,
        range: range.map(|(name, value)| (name, SortKeyCondition::Eq(value))),
    }
}

/// A SELECT under way.
struct SelectExecution<'a> {
    context: &'a RequestContext<'a>,
    select: &'a SelectStatement,
    source: &'a QueryOrScanSource<'a>,
    selection: AttributeSelection,
    freshness: ReadConsistency,
    order: OrderByDirections,
    limit: Option<u32>,
}

impl SelectExecution<'_> {
    async fn carry_out(
        &self,
        plan: KeyAccessPlan,
        from: SelectPagePosition,
    ) -> Result<SelectPage, ApiError> {
        match plan {
            KeyAccessPlan::Items { keys, rest } if self.source.rows == ReadSourceKind::Table => {
                self.items(keys, &rest, from).await
            }
            KeyAccessPlan::Items { keys, rest } => {
                let queries = keys
                    .iter()
                    .map(|key| exact_key_condition(key, &self.source.keys))
                    .collect();
                self.queries(queries, rest, from).await
            }
            KeyAccessPlan::Partitions { queries, rest } => self.queries(queries, rest, from).await,
            KeyAccessPlan::Scan => self.scan(from).await,
        }
    }

    /// Runs a SELECT as lookups of the items with these keys. Returns one page of those that also match `rest`, the remainder of
    /// the WHERE clause.
    async fn items(
        &self,
        keys: Vec<Item>,
        rest: &Condition,
        from: SelectPagePosition,
    ) -> Result<SelectPage, ApiError> {
        let schema = &self.source.base;
        let mut found = SelectPage::default();
        let count = keys.len();
        for (number, key) in keys.into_iter().enumerate().skip(from.done) {
            schema.check_key(&key)?;
            let to = table_lookup::of_key(&self.select.table, schema, &key)?;
            let (item, bytes) = fetch(self.context, to, key, self.freshness).await?;
            let units = CapacityUnits::read(bytes, self.freshness == ReadConsistency::Strong);
            found.consumed.add(&ConsumedCapacity::of_table(units));
            found.read += 1;
            found.bytes += bytes;
            let wanted = item.filter(|item| rest.eval(Some(item)));
            found
                .items
                .extend(wanted.map(|item| self.select.project(&item)));
            if number + 1 < count && found.is_full(self.limit) {
                found.next = Some(SelectPagePosition {
                    done: number + 1,
                    last: None,
                });
                break;
            }
        }
        Ok(found)
    }

    /// Runs these queries in order, and returns a page of results.
    async fn queries(
        &self,
        queries: Vec<KeyCondition>,
        rest: Condition,
        from: SelectPagePosition,
    ) -> Result<SelectPage, ApiError> {
        let mut found = SelectPage::default();
        let mut start = from.last;
        let count = queries.len();
        for (number, query) in queries.into_iter().enumerate().skip(from.done) {
            self.source.check_condition(&query)?;
            start_key::check(self.source, start.as_ref())?;
            start_key::check_within(self.source, &query, start.as_ref())?;
            let pages = self.pages(rest.clone(), found.space(self.limit));
            let searched = pages.query(query, self.order.forward, start.take()).await?;
            let last = searched.last.clone();
            self.take(&mut found, &searched)?;
            let place = match last {
                Some(last) => SelectPagePosition {
                    done: number,
                    last: Some(last),
                },
                None => SelectPagePosition {
                    done: number + 1,
                    last: None,
                },
            };
            let more = place.last.is_some() || place.done < count;
            if more && (place.last.is_some() || found.is_full(self.limit)) {
                found.next = Some(place);
                break;
            }
        }
        Ok(found)
    }

    /// Runs a scan, and returns a page of results.
    async fn scan(&self, from: SelectPagePosition) -> Result<SelectPage, ApiError> {
        start_key::check(self.source, from.last.as_ref())?;
        let pages = self.pages(self.select.condition.clone(), self.limit);
        let searched = pages.scan(HashRange::ALL, from.last).await?;
        let next = searched.last.clone().map(|last| SelectPagePosition {
            done: 0,
            last: Some(last),
        });
        let mut found = SelectPage {
            next,
            ..SelectPage::default()
        };
        self.take(&mut found, &searched)?;
        Ok(found)
    }

    fn pages(&self, filter: Condition, limit: Option<u32>) -> ResultPageReader<'_> {
        ResultPageReader {
            context: self.context,
            name: &self.select.table,
            source: self.source,
            filter: Some(filter).filter(|filter| !filter.is_empty()),
            selection: self.selection.clone(),
            freshness: self.freshness,
            limit,
        }
    }

    fn take(&self, found: &mut SelectPage, searched: &QueryOrScanPage) -> Result<(), ApiError> {
        let consumed = cost(self.source, self.freshness, searched);
        found.consumed.add(&consumed);
        found.read += searched.scanned;
        found.bytes += searched.bytes;
        for item in &searched.items {
            found.items.push(self.select.project(&item.decode()?));
        }
        Ok(())
    }
}
