//! Parses the billing, encryption, stream and tag parameters of DynamoDB's table requests.

use crate::api::constraints::{ConstraintViolations, JsonFields, ParameterPath};
use crate::api::error::ApiError;
use crate::api::streams::VIEW_TYPES;

const BILLING_MODES: [&str; 2] = ["PROVISIONED", "PAY_PER_REQUEST"];
const SSE_TYPES: [&str; 2] = ["AES256", "KMS"];

/// Validates `BillingMode` against AWS's API model.
pub(in crate::api::tables) fn check_billing(
    mode: Option<&str>,
    violations: &mut ConstraintViolations,
) {
    if let Some(mode) = mode {
        violations.one_of(&ParameterPath::of("BillingMode"), mode, &BILLING_MODES);
    }
}

/// `SSESpecification`.
#[derive(Debug, Clone, Copy)]
pub(in crate::api::tables) struct SseSpecificationParam<'j> {
    pub(in crate::api::tables) enabled: Option<bool>,
    pub(in crate::api::tables) kind: Option<&'j str>,
    pub(in crate::api::tables) key: Option<&'j str>,
}

impl<'j> SseSpecificationParam<'j> {
    pub(in crate::api::tables) fn read(
        fields: &JsonFields<'j>,
        name: &str,
    ) -> Result<Option<SseSpecificationParam<'j>>, ApiError> {
        let Some(fields) = fields.structure(name, "SSESpecification")? else {
            return Ok(None);
        };
        Ok(Some(SseSpecificationParam {
            enabled: fields.boolean("Enabled")?,
            kind: fields.string("SSEType")?,
            key: fields.string("KMSMasterKeyId")?,
        }))
    }

    pub(in crate::api::tables) fn check(
        sse: Option<&SseSpecificationParam<'_>>,
        violations: &mut ConstraintViolations,
    ) {
        if let Some(kind) = sse.and_then(|sse| sse.kind) {
            let here = ParameterPath::of("SSESpecification");
            violations.one_of(&here.member("SSEType"), kind, &SSE_TYPES);
        }
    }
}

/// `StreamSpecification`.
#[derive(Debug, Clone, Copy)]
pub(in crate::api::tables) struct StreamSpecificationRequest<'j> {
    pub(in crate::api::tables) enabled: Option<bool>,
    pub(in crate::api::tables) view: Option<&'j str>,
}

impl<'j> StreamSpecificationRequest<'j> {
    pub(in crate::api::tables) fn read(
        fields: &JsonFields<'j>,
    ) -> Result<Option<StreamSpecificationRequest<'j>>, ApiError> {
        let Some(fields) = fields.structure("StreamSpecification", "StreamSpecification")? else {
            return Ok(None);
        };
        Ok(Some(StreamSpecificationRequest {
            enabled: fields.boolean("StreamEnabled")?,
            view: fields.string("StreamViewType")?,
        }))
    }

    pub(in crate::api::tables) fn check(
        stream: Option<&StreamSpecificationRequest<'_>>,
        violations: &mut ConstraintViolations,
    ) {
        let Some(stream) = stream else { return };
        let here = ParameterPath::of("StreamSpecification");
        violations.required(&here.member("StreamEnabled"), stream.enabled.as_ref());
        if let Some(view) = stream.view {
            violations.one_of(&here.member("StreamViewType"), view, &VIEW_TYPES);
        }
    }
}

/// One of `Tags`.
#[derive(Debug, Clone, Copy)]
pub(in crate::api::tables) struct TagParam<'j> {
    pub(in crate::api::tables) key: Option<&'j str>,
    pub(in crate::api::tables) value: Option<&'j str>,
}

/// Reads `Tags`.
pub(in crate::api::tables) fn read_tags<'j>(
    fields: &JsonFields<'j>,
) -> Result<Option<Vec<TagParam<'j>>>, ApiError> {
    let Some(list) = fields.structures("Tags", "Tag")? else {
        return Ok(None);
    };
    let one = |fields: &JsonFields<'j>| {
        Ok(TagParam {
            key: fields.string("Key")?,
            value: fields.string("Value")?,
        })
    };
    list.iter().map(one).collect::<Result<_, _>>().map(Some)
}
