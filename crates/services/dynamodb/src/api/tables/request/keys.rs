//! Parses and validates the `AttributeDefinitions` and `KeySchema` parameters of DynamoDB's table operations.

use quorate_dynamo_lang::ScalarType;

use crate::api::constraints::{ConstraintViolations, JsonFields, ParameterPath};
use crate::api::error::ApiError;
use crate::model::{AttributeDefinition, KeyRole, KeySchemaEntry};

const NAME_LENGTH_MAX: usize = 255;
const TYPES: [&str; 3] = ["B", "N", "S"];
const ROLES: [&str; 2] = ["HASH", "RANGE"];

/// One element of a table request's `AttributeDefinitions`, before validation.
#[derive(Debug, Clone, Copy)]
pub(in crate::api::tables) struct AttributeDefinitionRequest<'j> {
    name: Option<&'j str>,
    kind: Option<&'j str>,
}

impl AttributeDefinitionRequest<'_> {
    /// The attribute definition. Call it only after the request was validated against AWS's API model.
    pub(in crate::api::tables) fn definition(&self) -> AttributeDefinition {
        AttributeDefinition {
            name: self.name.unwrap_or_default().to_owned(),
            scalar: match self.kind {
                Some("N") => ScalarType::N,
                Some("B") => ScalarType::B,
                _ => ScalarType::S,
            },
        }
    }
}

/// One element of a `KeySchema`.
#[derive(Debug, Clone, Copy)]
pub(in crate::api::tables) struct KeySchemaElementRequest<'j> {
    name: Option<&'j str>,
    role: Option<&'j str>,
}

impl KeySchemaElementRequest<'_> {
    /// The key schema element. Call it only after the request was validated against AWS's API model.
    pub(in crate::api::tables) fn element(&self) -> KeySchemaEntry {
        KeySchemaEntry {
            name: self.name.unwrap_or_default().to_owned(),
            role: match self.role {
                Some("RANGE") => KeyRole::Range,
                _ => KeyRole::Hash,
            },
        }
    }

    fn display(&self) -> String {
        let name = self.name.unwrap_or("null");
        let role = self.role.unwrap_or("null");
        format!("KeySchemaElement(attributeName={name}, keyType={role})")
    }
}

/// Reads `AttributeDefinitions`.
pub(in crate::api::tables) fn read_attributes<'j>(
    fields: &JsonFields<'j>,
) -> Result<Option<Vec<AttributeDefinitionRequest<'j>>>, ApiError> {
    let Some(list) = fields.structures("AttributeDefinitions", "AttributeDefinition")? else {
        return Ok(None);
    };
    let one = |fields: &JsonFields<'j>| {
        Ok(AttributeDefinitionRequest {
            name: fields.string("AttributeName")?,
            kind: fields.string("AttributeType")?,
        })
    };
    list.iter().map(one).collect::<Result<_, _>>().map(Some)
}

/// Validates `AttributeDefinitions` against AWS's API model.
pub(in crate::api::tables) fn check_attributes(
    attributes: &[AttributeDefinitionRequest<'_>],
    violations: &mut ConstraintViolations,
) {
    let list = ParameterPath::of("AttributeDefinitions");
    for (index, attribute) in attributes.iter().enumerate() {
        let here = list.element(index);
        check_attribute_name(&here.member("AttributeName"), attribute.name, violations);
        let place = here.member("AttributeType");
        violations.required(&place, attribute.kind.as_ref());
        if let Some(kind) = attribute.kind {
            violations.one_of(&place, kind, &TYPES);
        }
    }
}

/// Reads a `KeySchema`.
pub(in crate::api::tables) fn read_keys<'j>(
    fields: &JsonFields<'j>,
) -> Result<Option<Vec<KeySchemaElementRequest<'j>>>, ApiError> {
    let Some(list) = fields.structures("KeySchema", "KeySchemaElement")? else {
        return Ok(None);
    };
    let one = |fields: &JsonFields<'j>| {
        Ok(KeySchemaElementRequest {
            name: fields.string("AttributeName")?,
            role: fields.string("KeyType")?,
        })
    };
    list.iter().map(one).collect::<Result<_, _>>().map(Some)
}

/// Validates a `KeySchema` of up to `count_max` elements against AWS's API model.
pub(in crate::api::tables) fn check_keys(
    list: &ParameterPath<'_>,
    keys: Option<&Vec<KeySchemaElementRequest<'_>>>,
    count_max: usize,
    violations: &mut ConstraintViolations,
) {
    let Some(keys) = keys else {
        violations.required(list, keys);
        return;
    };
    violations.size(list, keys.len(), 1, count_max, || {
        let all: Vec<String> = keys.iter().map(KeySchemaElementRequest::display).collect();
        format!("[{}]", all.join(", "))
    });
    for (index, key) in keys.iter().enumerate() {
        let here = list.element(index);
        check_attribute_name(&here.member("AttributeName"), key.name, violations);
        let place = here.member("KeyType");
        violations.required(&place, key.role.as_ref());
        if let Some(role) = key.role {
            violations.one_of(&place, role, &ROLES);
        }
    }
}

fn check_attribute_name(
    place: &ParameterPath<'_>,
    name: Option<&str>,
    violations: &mut ConstraintViolations,
) {
    violations.required(place, name.as_ref());
    if let Some(name) = name {
        violations.length(place, name, 1, NAME_LENGTH_MAX);
    }
}
