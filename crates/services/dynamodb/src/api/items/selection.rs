//! `Select`: what of each row a query or scan returns.

use quorate_dynamo_lang::Projection as Paths;

use crate::api::error::ApiError;
use crate::api::items::read_source::{QueryOrScanSource, ReadSourceKind};
use crate::api::items::request_bodies::QueryOrScanInput;
use crate::model::Projection;

/// The attributes that a query or scan returns.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct AttributeSelection {
    /// Whether the request returns only a count of items (`Select=COUNT`).
    pub(crate) counts_only: bool,
    /// The attribute paths to return; none for all attributes of the row.
    pub(crate) paths: Option<Paths>,
    /// Whether an LSI's rows are completed with attributes fetched from the table.
    pub(crate) fetches: bool,
}

/// Validates `Select` against the projection and the index, and resolves which attributes to return.
pub(crate) fn selection(
    input: &QueryOrScanInput,
    source: &QueryOrScanSource<'_>,
    paths: Option<Paths>,
) -> Result<AttributeSelection, ApiError> {
    let select = input.select.as_deref();
    let parameter = if input.projection_expression.is_some() {
        "ProjectionExpression"
    } else {
        "AttributesToGet"
    };
    match (select, &paths) {
        (Some(word @ ("ALL_ATTRIBUTES" | "ALL_PROJECTED_ATTRIBUTES" | "COUNT")), Some(_)) => {
            let what = if word == "COUNT" {
                "only the Count"
            } else {
                word
            };
            return Err(ApiError::validation(format!(
                "Cannot specify the {parameter} when choosing to get {what}"
            )));
        }
        (Some("SPECIFIC_ATTRIBUTES"), None) => {
            return Err(ApiError::validation(
                "Must specify the AttributesToGet or ProjectionExpression when choosing to get SPECIFIC_ATTRIBUTES",
            ));
        }
        (Some("ALL_PROJECTED_ATTRIBUTES"), None) if source.rows == ReadSourceKind::Table => {
            return Err(ApiError::validation(
                "One or more parameter values were invalid: ALL_PROJECTED_ATTRIBUTES can be used only when Querying \
                 using an IndexName",
            ));
        }
        _ => {}
    }
    select_of(select, source, paths)
}

/// Resolves a query's or scan's `Select` parameter for the table or index that it reads. An index's projection may lack some of the
/// requested `paths`.
pub(crate) fn select_of(
    select: Option<&str>,
    source: &QueryOrScanSource<'_>,
    paths: Option<Paths>,
) -> Result<AttributeSelection, ApiError> {
    let mut selection = AttributeSelection {
        counts_only: select == Some("COUNT"),
        paths,
        fetches: false,
    };
    match source.rows {
        ReadSourceKind::Table => {}
        ReadSourceKind::Local { projection, .. } => {
            selection.fetches = match &selection.paths {
                Some(paths) => first_missing(source, projection, paths).is_some(),
                None => select == Some("ALL_ATTRIBUTES") && *projection != Projection::All,
            };
        }
        ReadSourceKind::Global {
            name, projection, ..
        } => refuse_missing(source, name, projection, &selection, select)?,
    }
    Ok(selection)
}

fn refuse_missing(
    source: &QueryOrScanSource<'_>,
    name: &str,
    projection: &Projection,
    selection: &AttributeSelection,
    select: Option<&str>,
) -> Result<(), ApiError> {
    if select == Some("ALL_ATTRIBUTES") && *projection != Projection::All {
        return Err(ApiError::validation(format!(
            "One or more parameter values were invalid: Select type ALL_ATTRIBUTES is not supported for global \
             secondary index {name} because its projection type is not ALL"
        )));
    }
    let paths = selection.paths.as_ref();
    match paths.and_then(|paths| first_missing(source, projection, paths)) {
        None => Ok(()),
        Some(attribute) => Err(ApiError::validation(format!(
            "One or more parameter values were invalid: Global secondary index {name} does not project [{attribute}]"
        ))),
    }
}

/// The first requested attribute that the index does not project.
fn first_missing<'p>(
    source: &QueryOrScanSource<'_>,
    projection: &Projection,
    paths: &'p Paths,
) -> Option<&'p str> {
    paths
        .top_level()
        .find(|name| !holds(source, projection, name))
}

/// Whether the rows of an index with this projection hold the attribute.
pub(crate) fn holds(source: &QueryOrScanSource<'_>, projection: &Projection, name: &str) -> bool {
    let projected = match projection {
        Projection::All => true,
        Projection::KeysOnly => false,
        Projection::Include(names) => names.iter().any(|n| n == name),
    };
    projected || source.keys.contains(name) || source.base.contains(name)
}
