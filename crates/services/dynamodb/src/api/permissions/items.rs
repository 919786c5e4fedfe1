//! The permissions that operations on items need. A batch has its own IAM action. Each part of a transaction needs the action of
//! its single-item operation.

use quorate_wire::call_permissions::condition_keys;
use quorate_wire::model::OperationEnum;
use serde::Deserialize;

use quorate_dynamo_lang::{
    Condition, ConditionParameterKind, ParsedUpdate, Placeholders, Projection,
};
use quorate_wire::call_permissions::{RequiredContextLevel, RequiredPermission};

use crate::api::context::RequestContext;
use crate::api::error::ApiError;
use crate::api::items::get::projection;
use crate::api::items::query_and_scan::key_condition;
use crate::api::items::read_source::QueryOrScanSource;
use crate::api::items::request_bodies::{
    BatchGetInput, BatchWriteInput, GetItemInput, QueryOrScanInput, SingleItemWriteInput,
    TransactGetInput, TransactWriteInput, read,
};
use crate::api::model::Op;
use crate::api::partiql;
use crate::api::permissions::{IamConditionInputs, IamTableAccess, tables};

/// The most tables in a batch, or actions in a transaction.
const PARTS_MAX: usize = 100;

/// The few request parameters that suffice to evaluate most IAM policies. Parsing only these skips the item.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct AuthorizationParams {
    table_name: Option<String>,
    index_name: Option<String>,
    return_consumed_capacity: Option<String>,
}

pub(crate) fn needs(
    context: &RequestContext<'_>,
    body: &[u8],
    depth: RequiredContextLevel,
) -> Result<Vec<RequiredPermission>, ApiError> {
    let Some(operation) = Op::parse(context.operation) else {
        return Ok(Vec::new());
    };
    if operation == Op::GetItem
        && depth < RequiredContextLevel::Keys
        && let Some(need) = get_item(context, body, depth)?
    {
        return Ok(vec![need]);
    }
    let action = context.operation;
    let head = read::<AuthorizationParams>(body)?;
    let table = IamTableAccess {
        action,
        table: head.table_name.as_deref(),
        index: None,
    };
    let of_parts = match operation {
        Op::GetItem => vec![table.needs(context, depth, |_, touched| get(read(body)?, touched))?],
        Op::PutItem | Op::UpdateItem | Op::DeleteItem => {
            vec![table.needs(context, depth, |_, touched| write(read(body)?, touched))?]
        }
        Op::Query | Op::Scan => {
            let subject = IamTableAccess {
                index: head.index_name.as_deref(),
                ..table
            };
            vec![subject.needs(context, depth, |source, touched| {
                search(read(body)?, operation == Op::Query, source, touched)
            })?]
        }
        Op::BatchGetItem => batch_get(context, read(body)?, depth)?,
        Op::BatchWriteItem => batch_write(context, read(body)?, depth)?,
        Op::TransactGetItems => transact_get(context, read(body)?, depth)?,
        Op::TransactWriteItems => transact_write(context, read(body)?, depth)?,
        Op::ExecuteStatement | Op::BatchExecuteStatement | Op::ExecuteTransaction => {
            partiql::permissions::needs(context, body, depth)?
        }
        _ => return tables::needs(context, operation, body),
    };
    if !(1..=PARTS_MAX).contains(&of_parts.len()) {
        return Err(ApiError::validation(format!(
            "{action} must have from 1 to {PARTS_MAX} valid parts"
        )));
    }
    let mut needs = Vec::from_iter(of_parts.into_iter().flatten());
    for need in needs.iter_mut().filter(|need| !need.keys.is_empty()) {
        let requested = head.return_consumed_capacity.as_deref().unwrap_or("NONE");
        *need = std::mem::take(need).key(
            condition_keys::dynamodb::ReturnConsumedCapacity,
            [format!("{requested:.16}")],
        );
    }
    super::kms::with_item_needs(context, needs)
}

/// The permissions that GetItem needs. Authorization overhead matters most for the cheapest operation, so its body is parsed only
/// once.
fn get_item(
    context: &RequestContext<'_>,
    body: &[u8],
    depth: RequiredContextLevel,
) -> Result<Option<RequiredPermission>, ApiError> {
    let input: Box<GetItemInput> = Box::new(read(body)?);
    let Some(key) = &input.key else {
        return Ok(None);
    };
    let need =
        on(context.operation, input.table_name.as_deref()).need_of_item(context, depth, &key.0)?;
    context.call.decoded.put(input);
    Ok(need)
}

fn on<'a>(action: &'a str, table: Option<&'a str>) -> IamTableAccess<'a> {
    IamTableAccess {
        action,
        table,
        index: None,
    }
}

/// Yields a batch's tables or items, or a transaction's actions, but at most one more than the limit. So an oversized request is refused
/// without reading it all.
fn parts<T>(all: Option<impl IntoIterator<Item = T>>) -> impl Iterator<Item = T> {
    all.into_iter().flatten().take(PARTS_MAX + 1)
}

fn project(projection: Option<Projection>, touched: &mut IamConditionInputs) {
    touched.select(projection.is_some(), None);
    touched.paths(projection.iter().flat_map(Projection::paths));
}

fn get(input: GetItemInput, touched: &mut IamConditionInputs) -> Result<(), ApiError> {
    project(
        projection(
            input.projection_expression.as_deref(),
            input.attributes_to_get.as_deref(),
            &input.expression_attribute_names,
        )?,
        touched,
    );
    touched.items.extend(input.key.map(|key| key.0));
    Ok(())
}

fn write(input: SingleItemWriteInput, touched: &mut IamConditionInputs) -> Result<(), ApiError> {
    let mut placeholders = Placeholders::new(
        input.expression_attribute_names,
        input.expression_attribute_values.map(|values| values.0),
    )?;
    if let Some(text) = &input.update_expression {
        touched.paths(ParsedUpdate::parse(text, &mut placeholders)?.attributes());
    }
    if let Some(text) = &input.condition_expression {
        touched.paths(
            Condition::parse(ConditionParameterKind::Condition, text, &mut placeholders)?
                .attributes(),
        );
    }
    touched
        .attributes
        .extend(input.attribute_updates.unwrap_or_default().into_keys());
    touched
        .attributes
        .extend(input.expected.unwrap_or_default().into_keys());
    touched
        .items
        .extend(input.item.into_iter().chain(input.key).map(|item| item.0));
    touched.returns(
        input.return_values.as_deref(),
        input.return_values_on_condition_check_failure.as_deref(),
    );
    Ok(())
}

fn search(
    mut input: QueryOrScanInput,
    is_query: bool,
    source: &QueryOrScanSource<'_>,
    touched: &mut IamConditionInputs,
) -> Result<(), ApiError> {
    let values = input
        .expression_attribute_values
        .take()
        .map(|values| values.0);
    let mut placeholders = Placeholders::new(input.expression_attribute_names.take(), values)?;
    match is_query.then(|| key_condition(&mut input, source, &mut placeholders)) {
        Some(Ok(condition)) => {
            touched
                .attributes
                .extend(condition.range.map(|(name, _)| name));
            touched.items.push(
                condition
                    .hash
                    .into_iter()
                    .chain(condition.range_equals)
                    .collect(),
            );
        }
        Some(Err(_)) => touched.is_unknown = true,
        None => {}
    }
    if let Some(text) = &input.filter_expression {
        touched.paths(
            Condition::parse(ConditionParameterKind::Filter, text, &mut placeholders)?.attributes(),
        );
    }
    if let Some(text) = &input.projection_expression {
        touched.paths(Projection::parse(text, &mut placeholders)?.paths());
    }
    let is_projected = input.projection_expression.is_some() || input.attributes_to_get.is_some();
    match input.select {
        Some(select) => touched.key(condition_keys::dynamodb::Select, select),
        None => touched.select(is_projected, input.index_name.as_deref()),
    }
    touched
        .attributes
        .extend(input.attributes_to_get.unwrap_or_default());
    touched.attributes.extend(
        input
            .query_filter
            .into_iter()
            .chain(input.scan_filter)
            .flatten()
            .map(|(name, _)| name),
    );
    Ok(())
}

fn batch_get(
    context: &RequestContext<'_>,
    input: BatchGetInput,
    depth: RequiredContextLevel,
) -> Result<Vec<Vec<RequiredPermission>>, ApiError> {
    let needs = parts(input.request_items).map(|(table, part)| {
        on("BatchGetItem", Some(&table)).needs(context, depth, |_, touched| {
            project(
                projection(
                    part.projection_expression.as_deref(),
                    part.attributes_to_get.as_deref(),
                    &part.expression_attribute_names,
                )?,
                touched,
            );
            touched.items.extend(parts(part.keys).map(|key| key.0));
            Ok(())
        })
    });
    needs.collect()
}

fn batch_write(
    context: &RequestContext<'_>,
    input: BatchWriteInput,
    depth: RequiredContextLevel,
) -> Result<Vec<Vec<RequiredPermission>>, ApiError> {
    let needs = parts(input.request_items).map(|(table, requests)| {
        on("BatchWriteItem", Some(&table)).needs(context, depth, |_, touched| {
            let items = parts(Some(requests)).flat_map(|it| {
                [
                    it.put_request.and_then(|put| put.item),
                    it.delete_request.and_then(|delete| delete.key),
                ]
            });
            touched.items.extend(items.flatten().map(|item| item.0));
            Ok(())
        })
    });
    needs.collect()
}

fn transact_get(
    context: &RequestContext<'_>,
    input: TransactGetInput,
    depth: RequiredContextLevel,
) -> Result<Vec<Vec<RequiredPermission>>, ApiError> {
    let gets = parts(input.transact_items).map(|part| part.get.unwrap_or_default());
    gets.map(|mut input| {
        on("GetItem", input.table_name.take().as_deref())
            .needs(context, depth, |_, touched| get(input, touched))
    })
    .collect()
}

fn transact_write(
    context: &RequestContext<'_>,
    input: TransactWriteInput,
    depth: RequiredContextLevel,
) -> Result<Vec<Vec<RequiredPermission>>, ApiError> {
    let all = input.transact_items.into_iter().flatten();
    let all = all.flat_map(|it| {
        [
            ("ConditionCheckItem", it.condition_check),
            ("PutItem", it.put),
            ("DeleteItem", it.delete),
            ("UpdateItem", it.update),
        ]
    });
    let writes = parts(Some(
        all.filter_map(|(action, input)| Some((action, input?))),
    ));
    writes
        .map(|(action, mut input)| {
            on(action, input.table_name.take().as_deref())
                .needs(context, depth, |_, touched| write(input, touched))
        })
        .collect()
}
