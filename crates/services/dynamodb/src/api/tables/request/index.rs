//! Parses and validates the index definitions in requests.

use crate::api::constraints::{ConstraintViolations, JsonFields, ParameterPath};
use crate::api::error::ApiError;
use crate::api::tables::request::keys::{KeySchemaElementRequest, check_keys, read_keys};
use crate::api::tables::request::projection::ProjectionRequest;
use crate::api::tables::request::throughput::ThroughputParams;

const NAME_LENGTH_MIN: usize = 3;
const NAME_LENGTH_MAX: usize = 255;

/// A `LocalSecondaryIndex`, a `GlobalSecondaryIndex` or the creation of one.
#[derive(Debug, Clone)]
pub(in crate::api::tables) struct IndexDefinitionRequest<'j> {
    pub(in crate::api::tables) name: Option<&'j str>,
    pub(in crate::api::tables) keys: Option<Vec<KeySchemaElementRequest<'j>>>,
    pub(in crate::api::tables) projection: Option<ProjectionRequest<'j>>,
    pub(in crate::api::tables) provisioned: Option<ThroughputParams>,
    pub(in crate::api::tables) on_demand: Option<ThroughputParams>,
    pub(in crate::api::tables) warm: Option<ThroughputParams>,
}

impl<'j> IndexDefinitionRequest<'j> {
    /// Parses one index definition. An LSI has no throughput of its own; fields that do not apply are absent.
    pub(in crate::api::tables) fn read(
        fields: &JsonFields<'j>,
    ) -> Result<IndexDefinitionRequest<'j>, ApiError> {
        Ok(IndexDefinitionRequest {
            name: fields.string("IndexName")?,
            keys: read_keys(fields)?,
            projection: ProjectionRequest::read(fields)?,
            provisioned: ThroughputParams::provisioned(fields)?,
            on_demand: ThroughputParams::on_demand(fields)?,
            warm: ThroughputParams::warm(fields)?,
        })
    }

    /// Reads a list of indexes.
    pub(in crate::api::tables) fn read_list(
        fields: &JsonFields<'j>,
        name: &str,
        shape: &str,
    ) -> Result<Option<Vec<IndexDefinitionRequest<'j>>>, ApiError> {
        let Some(list) = fields.structures(name, shape)? else {
            return Ok(None);
        };
        let read: Result<_, _> = list.iter().map(IndexDefinitionRequest::read).collect();
        read.map(Some)
    }

    /// Validates the index definition against AWS's API model.
    pub(in crate::api::tables) fn check(
        &self,
        here: &ParameterPath<'_>,
        keys_max: usize,
        violations: &mut ConstraintViolations,
    ) {
        check_index_name(&here.member("IndexName"), self.name, violations);
        let keys = here.member("KeySchema");
        check_keys(&keys, self.keys.as_ref(), keys_max, violations);
        let projection = here.member("Projection");
        violations.required(&projection, self.projection.as_ref());
        if let Some(request) = &self.projection {
            request.check(&projection, violations);
        }
        ThroughputParams::check_provisioned(self.provisioned, Some(here), violations);
    }

    /// Validates a list of index definitions against AWS's API model.
    pub(in crate::api::tables) fn check_list(
        name: &str,
        list: Option<&Vec<IndexDefinitionRequest<'j>>>,
        keys_max: usize,
        violations: &mut ConstraintViolations,
    ) {
        let place = ParameterPath::of(name);
        for (index, request) in list.into_iter().flatten().enumerate() {
            request.check(&place.element(index), keys_max, violations);
        }
    }
}

/// Validates an index's name against AWS's API model.
pub(in crate::api::tables) fn check_index_name(
    place: &ParameterPath<'_>,
    name: Option<&str>,
    violations: &mut ConstraintViolations,
) {
    violations.required(place, name.as_ref());
    if let Some(name) = name {
        violations.name(place, name);
        violations.length(place, name, NAME_LENGTH_MIN, NAME_LENGTH_MAX);
    }
}
