//! The context of one Application Auto Scaling request: its parameters, and the scalable target that it names.

use quorate_wire::framework::{ApiHandlerError, TagChange, TrackedParameter, require};
use serde_json::{Value, json};

use quorate_control::{StoredRecord, Txn};

use crate::api::model::Input;
use crate::dimension::ScalableResourceDimension;
use crate::model::ScalableTarget;
use crate::region::AutoScalingRegionContext;

/// The size limit of a scalable target's policies and schedules. Every process of a region holds a copy of the catalog.
const TARGET_BYTES_MAX: usize = 64 << 10;
pub(super) const NO_OBJECT: &str = "ObjectNotFoundException";

pub(super) struct AutoScalingApiRequest<'a> {
    pub(super) region: &'a AutoScalingRegionContext,
    pub(super) input: &'a Input,
}

impl AutoScalingApiRequest<'_> {
    pub(super) fn tag_change(&self) -> Result<TagChange<'_>, ApiHandlerError> {
        TagChange::read(&self.input.tags, &self.input.tag_keys)
    }

    pub(super) fn name(
        &self,
        member: &TrackedParameter<String>,
    ) -> Result<String, ApiHandlerError> {
        let name = member.required()?.clone();
        require(
            (1..=256).contains(&name.len()) && !name.contains(char::is_control),
            || "A name has 1 to 256 printable characters.".into(),
        )?;
        Ok(name)
    }

    pub(super) fn scalable(&self) -> Result<ScalableResourceDimension, ApiHandlerError> {
        ScalableResourceDimension::new(
            self.input.service_namespace.required()?,
            self.input.resource_id.required()?,
            self.input.scalable_dimension.required()?,
        )
    }

    pub(super) async fn target(&self) -> Result<StoredRecord<ScalableTarget>, ApiHandlerError> {
        let of = self.scalable()?;
        self.region.catalog.read(&of.id()).await?.ok_or_else(|| {
            ApiHandlerError::coded(NO_OBJECT, format!(
                "No scalable target registered for service namespace: {}, resource ID: {}, scalable dimension: {}",
                of.namespace(), of.resource, of.dimension
            ))
        })
    }

    pub(super) async fn tagged(&self) -> Result<StoredRecord<ScalableTarget>, ApiHandlerError> {
        let arn = self.input.resource_arn.required()?;
        let all = self.region.catalog.list::<ScalableTarget>().await?;
        let found = all
            .into_iter()
            .find(|stored| self.region.target_arn(&stored.record) == *arn);
        found.ok_or_else(|| {
            ApiHandlerError::NotFound(format!("No scalable target found with the ARN {arn}"))
        })
    }

    pub(super) async fn write(
        &self,
        read: Option<&StoredRecord<ScalableTarget>>,
        target: &ScalableTarget,
    ) -> Result<Value, ApiHandlerError> {
        if json!([target.policies, target.schedules]).to_string().len() > TARGET_BYTES_MAX {
            return Err(ApiHandlerError::Quota(format!(
                "The policies and schedules of a target have at most {TARGET_BYTES_MAX} bytes."
            )));
        }
        let txn = match read {
            Some(read) => Txn::new().replace(read, target),
            None => Txn::new().insert(&target.of.id(), target),
        };
        self.region.catalog.commit(txn).await?;
        Ok(json!({}))
    }
}
