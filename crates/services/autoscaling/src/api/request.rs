//! One call, its members, and the target that it names.

use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use quorate_control::{Stored, Txn};

use crate::dimension::Scalable;
use crate::model::Target;
use crate::refusal::{Refusal, require};
use crate::region::ScalingRegion;

/// Every process of a region holds a copy of the catalog.
const TARGET_BYTES_MAX: usize = 64 << 10;

pub(super) struct Request<'a> {
    pub(super) region: &'a ScalingRegion,
    pub(super) body: Value,
}

impl Request<'_> {
    pub(super) fn optional<T: DeserializeOwned>(&self, name: &str) -> Result<Option<T>, Refusal> {
        Option::deserialize(&self.body[name])
            .map_err(|error| Refusal::Invalid(format!("{name} cannot be read: {error}.")))
    }

    pub(super) fn required<T: DeserializeOwned>(&self, name: &str) -> Result<T, Refusal> {
        self.optional(name)?
            .ok_or_else(|| Refusal::Invalid(format!("The request needs {name}.")))
    }

    pub(super) fn name(&self, member: &str) -> Result<String, Refusal> {
        let name: String = self.required(member)?;
        require(
            (1..=256).contains(&name.len()) && !name.contains(char::is_control),
            "A name has 1 to 256 printable characters.",
        )?;
        Ok(name)
    }

    pub(super) fn scalable(&self) -> Result<Scalable, Refusal> {
        let member = |name| self.required::<String>(name);
        Scalable::new(
            &member("ServiceNamespace")?,
            &member("ResourceId")?,
            &member("ScalableDimension")?,
        )
    }

    pub(super) async fn target(&self) -> Result<Stored<Target>, Refusal> {
        let of = self.scalable()?;
        self.region.catalog.read(&of.id()).await?.ok_or_else(|| {
            Refusal::NoObject(format!(
                "No scalable target registered for service namespace: {}, resource ID: {}, scalable dimension: {}",
                of.namespace(), of.resource, of.dimension
            ))
        })
    }

    pub(super) async fn tagged(&self) -> Result<Stored<Target>, Refusal> {
        let (arn, all): (String, _) = (
            self.required("ResourceARN")?,
            self.region.catalog.list::<Target>().await?,
        );
        let found = all
            .into_iter()
            .find(|stored| self.region.target_arn(&stored.record) == arn);
        found.ok_or_else(|| {
            Refusal::NoResource(format!("No scalable target found with the ARN {arn}"))
        })
    }

    pub(super) async fn write(
        &self,
        read: Option<&Stored<Target>>,
        target: &Target,
    ) -> Result<Value, Refusal> {
        quorate_wire::tags::check_tag_map(&target.tags).map_err(Refusal::Invalid)?;
        if json!([target.policies, target.schedules]).to_string().len() > TARGET_BYTES_MAX {
            return Err(Refusal::Quota(format!(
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
